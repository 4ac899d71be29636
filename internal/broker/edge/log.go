package edge

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// A logState is the state that an edge derives from its node's log. test/models/resume.pml checks the rules.
type logState struct {
	master   uint64 // MasterID in the latest term record; 0 if it has none or is unknown
	admitted bool   // that master has admitted the session
	heldBy   uint64 // MasterID of the last master that has admitted the edge
	started  bool   // a term record or a snapshot was applied since the node started
	// resumable means that every master that has served since the session's admission has held the
	// session's connections. No other consumer has then received their deliveries.
	resumable bool
	dropped   bool          // a master has released the session's connections, which is final
	changed   chan struct{} // closed at the next change; nil if no goroutine waits
}

func (l *logState) forgetSession() {
	l.admitted, l.resumable, l.dropped = false, false, false
	l.signal()
}

func (l *logState) signal() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Observe processes a batch of the node's own log. Pass it to store.Store.SetObserver.
func (e *Edge) Observe(o store.Observation) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := &e.log
	if o.TermRecord || o.Snapshot {
		gated := len(o.Tags) > 0 && o.Tags[0].Owner == relaywire.TagGated
		l.master, l.admitted, l.resumable, l.started = 0, false, l.resumable && gated, true
	}
	if o.Snapshot {
		e.askReadmission()
	}
	for _, t := range o.Tags {
		switch own := t.Number == e.session; {
		case t.Owner == e.session && t.Number&relaywire.ExposedConn != 0:
			if ec := e.conns[t.Number&^relaywire.ExposedConn]; ec != nil {
				ec.exposed = true
			}
		case t.Owner == e.session && t.Number&relaywire.ReplacedConn != 0:
			if ec := e.conns[t.Number&^relaywire.ReplacedConn]; ec != nil {
				ec.replaced = true
			}
		case t.Owner == e.session:
			if q := e.requests[t.Number]; q != nil {
				q.logged, q.unclear = true, !q.succeeded(o.Outcomes)
			}
			return
		case t.Owner == relaywire.TagGated, t.Owner == relaywire.TagUngated:
			l.master = t.Number
		case t.Owner == relaywire.TagAdmitted && own:
			l.admitted, l.resumable, l.heldBy = true, !l.dropped, e.lastMaster
		case t.Owner == relaywire.TagOpened:
			l.resumable = l.resumable && l.admitted
		case t.Owner == relaywire.TagDropped && own:
			l.dropped, l.resumable = true, false
		}
	}
	l.signal()
}

// askReadmission makes the session resumable again after a snapshot, if its master is still in office.
// The edge assumes the worst about the tags that the snapshot may have hidden.
func (e *Edge) askReadmission() {
	if e.out == nil {
		return
	}
	for _, q := range e.requests {
		tagged := q.Has(relaywire.FlagTracked) && (q.inTx == nil || q.Kind == relaywire.RequestCommit)
		q.hidden = tagged && q.outcome == nil
	}
	for _, ec := range e.conns {
		ec.exposed = true
	}
	e.out.Add(relaywire.FrameReadmit, nil, nil)
}

// succeeded reports whether the master would have confirmed a request with these outcomes.
func (q *request) succeeded(outcomes []store.Outcome) bool {
	for i := range outcomes {
		switch outcomes[i].Code {
		case store.Done, store.NoMessage:
		case store.Duplicate:
			if q.Producer.New || q.inTx != nil && q.inTx.hasNew {
				return false
			}
		default:
			return false
		}
	}
	return true
}

// termRecordTimeout is how long an edge waits until its own log has the term record of a master.
const termRecordTimeout = relaywire.GateTimeout + time.Second

// awaitTermRecordOn is like awaitTermRecord, but also ends with the stream, so that the edge reaches
// the next master in time. A master writes nothing between its first frame and the edge's.
func (e *Edge) awaitTermRecordOn(ctx context.Context, in *relaywire.StreamReader, master uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer in.Watch(cancel)()
	return e.awaitTermRecord(ctx, master)
}

// awaitTermRecord waits until the latest term record in the node's log is that of the given master.
// No earlier request can enter the log after that record, so the tags that the edge has seen by then
// are complete. An edge that has nothing to resume does not wait.
func (e *Edge) awaitTermRecord(ctx context.Context, master uint64) error {
	timeout := time.NewTimer(timing.Timeout(termRecordTimeout))
	defer timeout.Stop()
	for {
		e.mu.Lock()
		nothingToResume := e.lastMaster == 0 || len(e.conns) == 0 || e.log.dropped
		if e.log.master == master || nothingToResume {
			e.mu.Unlock()
			return nil
		}
		if e.log.changed == nil {
			e.log.changed = make(chan struct{})
		}
		changed, unknown := e.log.changed, e.log.started && e.log.master == 0 && !e.log.resumable
		e.mu.Unlock()
		if unknown { // a snapshot may have hidden the record
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout.C:
			return errors.New("this node's log does not have the term record of the master yet")
		}
	}
}
