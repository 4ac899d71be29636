package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/wal"
)

// handOverPatience bounds a hand-over: proposals wait while it goes on.
const transferTimeout = 5 * time.Second

// ErrNobody is returned when no other node can lead, or none did in time.
var ErrNobody = errors.New("no other node can take over")

// ErrCatchingUp is an ErrNobody: the node that was named is being sent a snapshot.
var ErrCatchingUp = fmt.Errorf("%w: it is being caught up, wait until its lag is 0", ErrNobody)

// A handover is a planned change of leader: nothing more enters the log, what
// is in it is applied here and held by the slave, then the slave stands at once.
// Proposals that come meanwhile wait; they are refused when the reign ends, and
// go on when the hand-over fails before the slave was told.
type leaderTransfer struct {
	to       ID
	deadline time.Duration
	drain    bool // wait for what is in the log
	asked    bool // raft knows
	sent     bool // the slave was told to stand: there is no way back
	err      error
	done     func(error)
}

// Transfer hands the leadership on to a voter. Nil: this node leads no more.
func (n *Node) Transfer(ctx context.Context, to ID) error {
	return n.transferLeadership(ctx, func(*loop) (ID, error) { return to, nil })
}

// HandOver hands the leadership on to the slave that is furthest. If there is
// none, this node goes on leading and the error is ErrNobody.
func (n *Node) HandOver(ctx context.Context) error {
	return n.transferLeadership(ctx, func(l *loop) (ID, error) {
		if to := l.bestSlave(); to != 0 {
			return to, nil
		}
		return 0, ErrNobody
	})
}

// Resign hands the leadership on to the slave that is furthest, and steps down
// if none takes it.
func (n *Node) Resign(ctx context.Context) error {
	err := n.HandOver(ctx)
	if err == nil || errors.Is(err, ErrNotLeader) || errors.Is(err, ErrStopped) {
		return err
	}
	n.log.Info("Steps down without a successor", "reason", err)
	return n.do(func(l *loop) error { l.stepDown(); return nil })
}

func (n *Node) transferLeadership(ctx context.Context, choose func(*loop) (ID, error)) error {
	deadline := link.Now() + transferTimeout
	if t, ok := ctx.Deadline(); ok {
		deadline = min(deadline, link.Now()+time.Until(t))
	}
	done := make(chan error, 1)
	n.inbox.call(func(l *loop) {
		if l.leaderTerm == nil {
			l.reply(done, ErrNotLeader)
			return
		}
		to, err := choose(l)
		if err != nil {
			l.reply(done, err)
			return
		}
		l.beginTransfer(&leaderTransfer{to: to, deadline: deadline, drain: true, done: func(err error) { l.reply(done, err) }})
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.stopped:
		return ErrStopped
	}
}

func (l *loop) beginTransfer(h *leaderTransfer) {
	_, voter := l.voters()[uint64(h.to)]
	switch {
	case l.leaderTerm == nil:
		h.done(ErrNotLeader)
	case l.transfer != nil:
		h.done(errors.New("a hand-over is under way"))
	case h.to == l.id:
		h.done(nil)
	case !voter || !l.responsive(h.to):
		h.done(fmt.Errorf("%w: node %s does not answer", ErrNobody, idText(h.to)))
	case l.progress(h.to).State == tracker.StateSnapshot:
		h.done(ErrCatchingUp)
	default:
		l.leaderTerm.paused = true
		l.transfer = h
	}
}

// advanceHandover does what a hand-over waits for.
func (l *loop) advanceTransfer() {
	h := l.transfer
	late := link.Now() >= h.deadline
	if !h.asked && !late {
		if h.drain && (!l.n.props.idle(l.leaderTerm) || l.match(h.to) < l.n.wal.LastIndex()) {
			return
		}
		h.asked = true
		l.rn.TransferLeader(uint64(h.to))
		return
	}
	aborted := h.asked && l.rn.BasicStatus().LeadTransferee == raft.None
	if !late && !aborted {
		return
	}
	h.err = ErrNobody
	if h.sent {
		l.stepDown() // the slave may still hear that it should stand, and the others would vote for it
		return
	}
	l.leaderTerm.paused = false
	l.endTransfer()
	if h.asked && !aborted {
		l.rn.TransferLeader(uint64(l.id)) // takes it back
	}
}

// endHandover tells who waits for it. Without an error the leadership is gone.
func (l *loop) endTransfer() {
	if h := l.transfer; h != nil {
		l.transfer = nil
		h.done(h.err)
	}
}

// abdicate gives the leadership up without waiting for this node's own disk.
func (l *loop) resignNow() {
	if l.leaderTerm == nil || l.transfer != nil && l.transfer.asked {
		return
	}
	l.endTransfer()
	to := l.bestSlave()
	if to == 0 {
		l.stepDown()
		return
	}
	l.beginTransfer(&leaderTransfer{
		to:       to,
		deadline: link.Now() + electionTick*tickInterval,
		done: func(err error) {
			if err != nil {
				l.stepDown()
			}
		},
	})
}

// answers reports whether a node has a link, and has not been silent on it for so
// long that it may be frozen.
func (l *loop) responsive(id ID) bool {
	return l.n.up()[id] && l.n.mesh.Heard(id) < maxPause/2
}

func (l *loop) match(id ID) wal.Index { return wal.Index(l.progress(id).Match) }

// progress returns what raft knows of a member while this node leads.
func (l *loop) progress(id ID) (p tracker.Progress) {
	l.rn.WithProgress(func(v uint64, _ raft.ProgressType, pr tracker.Progress) {
		if ID(v) == id {
			p = pr
		}
	})
	return p
}

// bestSlave returns the voter to hand over to: answering, fit, furthest in the
// log, then of the highest weight. 0: there is none.
func (l *loop) bestSlave() ID {
	type slave struct {
		id     ID
		match  wal.Index
		weight int
	}
	var all []slave
	l.n.mu.Lock()
	for v := range l.voters() {
		q := l.n.mu.peers[ID(v)]
		if q != nil && q.up && q.report.Unfit == "" && ID(v) != l.id {
			all = append(all, slave{id: ID(v), weight: q.report.Weight})
		}
	}
	l.n.mu.Unlock()
	all = slices.DeleteFunc(all, func(s slave) bool { return !l.responsive(s.id) || l.progress(s.id).State == tracker.StateSnapshot })
	if len(all) == 0 {
		return 0
	}
	for i := range all {
		all[i].match = l.match(all[i].id)
	}
	return slices.MaxFunc(all, func(a, b slave) int {
		return cmp.Or(cmp.Compare(a.match, b.match), cmp.Compare(a.weight, b.weight), cmp.Compare(b.id, a.id))
	}).id
}
