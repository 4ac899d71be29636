package solo

import (
	"slices"

	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/storage/store"
)

// LoseRequests discards all that the edge sends to the current master from now on.
func (e *Edge) LoseRequests() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stream.deaf.Store(true)
}

// LagLog hides new log entries from the edge until CatchUp.
func (e *Edge) LagLog() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lagging = true
}

// CatchUp shows the edge the entries that LagLog has hidden, or a snapshot instead of them.
func (e *Edge) CatchUp(snapshot bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if snapshot {
		e.unseen = []store.Observation{{Snapshot: true}}
	}
	for _, o := range e.unseen {
		e.Observe(o)
	}
	e.lagging, e.unseen = false, nil
}

func (e *Edge) observe(o store.Observation) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.lagging {
		e.Observe(o)
		return
	}
	o.Tags, o.Outcomes = slices.Clone(o.Tags), slices.Clone(o.Outcomes)
	e.unseen = append(e.unseen, o)
}

// Replace gives the detached edge another configuration.
func (e *Edge) Replace(cfg master.Config) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.Edge = edge.New(cfg.Host(), e.Name)
}

// Held returns the number of proposals that are not applied yet.
func (n *Node) Held() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.mu.waiting)
}

// CommitMarks applies the held proposals up to the marks that the first delivery of a queue needs. It reports
// whether it has found them.
func (n *Node) CommitMarks() bool {
	const firstOpAt, opMark = 3, 38 // in a batch of fewer than 128 operations
	n.mu.Lock()
	i := slices.IndexFunc(n.mu.waiting, func(p proposal) bool { return len(p.batch) > firstOpAt && p.batch[firstOpAt] == opMark })
	n.mu.Unlock()
	n.CommitHeld(i + 1)
	return i >= 0
}

// CommitHeld applies the oldest held proposals, at most count of them. The others stay held.
func (n *Node) CommitHeld(count int) {
	n.mu.Lock()
	if count = min(count, len(n.mu.waiting)); count == 0 {
		n.mu.Unlock()
		return
	}
	applied, last := make(chan struct{}), &n.mu.waiting[count-1]
	done := last.done
	last.done = func(result any, err error) {
		done(result, err)
		close(applied)
	}
	n.mu.allowed = count
	n.wake.Broadcast()
	n.mu.Unlock()
	<-applied
}
