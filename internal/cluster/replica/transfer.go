package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// transferTimeout limits a leadership transfer, during which proposals wait.
const transferTimeout = 5 * time.Second

// ErrNobody is returned when no other node can become leader, or none did in time.
var ErrNobody = errors.New("no other node can take over")

// ErrCatchingUp wraps ErrNobody. The target node is receiving a snapshot.
var ErrCatchingUp = fmt.Errorf("%w: the target node is still catching up; wait until its lag is 0", ErrNobody)

// A targetError is an ErrNobody that concerns only the chosen node.
type targetError struct{ member, reason string }

func (e targetError) Error() string { return e.member + " cannot take over, because " + e.reason }

func (targetError) Unwrap() error { return ErrNobody }

// A leaderTransfer is a planned change of leader. The leader stops appending, and waits until it
// has applied its whole log and the target has stored that log. The leader then makes the target
// start an election at once. New proposals wait during the transfer. They are refused when the term
// ends, or are appended if the transfer fails before MsgTimeoutNow was sent.
type leaderTransfer struct {
	to       ID
	deadline time.Duration
	drain    bool // wait until the log is applied and replicated
	asked    bool // TransferLeader was called
	sent     bool // MsgTimeoutNow was sent, so the transfer cannot be cancelled
	err      error
	done     func(error)
}

// Transfer transfers leadership to the given voter. It returns nil once this node has stopped
// leading.
func (n *Node) Transfer(ctx context.Context, to ID) error {
	return n.transferLeadership(ctx, func(*loop) (ID, error) { return to, nil })
}

// HandOver transfers leadership to the most up-to-date slave. If no slave is eligible, this node
// remains leader and HandOver returns ErrNobody.
func (n *Node) HandOver(ctx context.Context) error {
	return n.transferLeadership(ctx, func(l *loop) (ID, error) {
		if to := l.plannedSuccessor(); to != 0 {
			return to, nil
		}
		return 0, ErrNobody
	})
}

// Resign transfers leadership to the most up-to-date slave. If the transfer fails, this node steps
// down anyway.
func (n *Node) Resign(ctx context.Context) error {
	err := n.HandOver(ctx)
	if err == nil || errors.Is(err, ErrNotLeader) || errors.Is(err, ErrStopped) {
		return err
	}
	n.log.Info("Stepping down as master without a successor", "reason", err)
	return n.do(func(l *loop) error { l.stepDown(); return nil })
}

// CanTransfer returns the error with which Transfer would be refused now, or with which HandOver
// would be refused if to is 0.
func (n *Node) CanTransfer(to ID) error {
	return n.do(func(l *loop) error {
		if to == 0 && l.leaderTerm != nil {
			if to = l.plannedSuccessor(); to == 0 {
				return ErrNobody
			}
		}
		return l.checkTransfer(to)
	})
}

func (n *Node) transferLeadership(ctx context.Context, choose func(*loop) (ID, error)) error {
	deadline := link.Now() + timing.Timeout(transferTimeout)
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

// checkTransfer returns an error if a transfer to the given node cannot begin.
func (l *loop) checkTransfer(to ID) error {
	_, voter := l.voters()[uint64(to)]
	switch {
	case l.leaderTerm == nil:
		return ErrNotLeader
	case l.transfer != nil:
		return errors.New("a leadership transfer is already in progress")
	case to == l.id:
		return nil
	case !voter || !l.responsive(to):
		return targetError{l.memberName(to), "it is not responding"}
	case l.progress(to).State == tracker.StateSnapshot:
		return ErrCatchingUp
	}
	if wrong := l.n.wrongClockOf(to); wrong != "" {
		return targetError{l.memberName(to), "it has a " + wrong}
	}
	return nil
}

func (l *loop) beginTransfer(h *leaderTransfer) {
	if err := l.checkTransfer(h.to); err != nil || h.to == l.id {
		h.done(err)
		return
	}
	l.leaderTerm.paused = true
	l.transfer = h
}

// advanceTransfer performs the next step of the leadership transfer in progress.
func (l *loop) advanceTransfer() {
	h := l.transfer
	late := link.Now() >= h.deadline
	if !h.asked && !late {
		if h.drain && (l.n.props.inFlight(l.leaderTerm) > 0 || l.match(h.to) < l.n.wal.LastIndex()) {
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
	h.err = targetError{l.memberName(h.to), "it has not responded in time"}
	if h.sent {
		l.stepDown() // the target may still receive MsgTimeoutNow, and the others would vote for it
		return
	}
	l.leaderTerm.paused = false
	l.n.inbox.poke() // for the proposals that have waited
	l.endTransfer()
	if h.asked && !aborted {
		l.rn.TransferLeader(uint64(l.id)) // cancels the transfer
	}
}

// endTransfer reports the result to the caller of the transfer. A nil error means that this node
// has stopped leading.
func (l *loop) endTransfer() {
	if h := l.transfer; h != nil {
		l.transfer = nil
		h.done(h.err)
	}
}

// resignToFit transfers leadership to a fit slave without waiting for this node's own disk. If there is no such
// slave, it does nothing and returns false.
func (l *loop) resignToFit() bool {
	if l.leaderTerm == nil || l.transfer != nil && l.transfer.asked {
		return true
	}
	to := l.bestSlave(isFit)
	if to == 0 {
		return false
	}
	l.endTransfer()
	l.beginTransfer(&leaderTransfer{
		to:       to,
		deadline: link.Now() + electionTick*tickInterval,
		done: func(err error) {
			if err != nil {
				l.stepDown()
			}
		},
	})
	return true
}

// responsive reports whether a node is connected and has sent data recently. A node that has been
// silent for longer may be frozen.
func (l *loop) responsive(id ID) bool {
	return l.n.up()[id] && l.n.mesh.Heard(id) < timing.Timeout(maxPause/2)
}

// memberName returns the name of a member, even if it has never connected to this node.
func (l *loop) memberName(id ID) string {
	for _, m := range l.table.Members {
		if ID(m.ID) == id {
			return m.Name
		}
	}
	return cmp.Or(l.n.peerName(id), idText(id))
}

func (l *loop) match(id ID) wal.Index { return wal.Index(l.progress(id).Match) }

// progress returns raft's replication progress for a member. Only the leader has it.
func (l *loop) progress(id ID) (p tracker.Progress) {
	l.rn.WithProgress(func(v uint64, _ raft.ProgressType, pr tracker.Progress) {
		if ID(v) == id {
			p = pr
		}
	})
	return p
}

// isSlowness reports whether a reason of SetUnfit concerns only a node's speed.
func isSlowness(reason string) bool { return strings.HasPrefix(reason, wording.Slow) }

func isFit(p PeerStatus) bool { return !p.Unfit }

// plannedSuccessor returns the target of HandOver, or 0. Its last resort is a slave that was slow
// recently and keeps up now, because a stop without a successor loses the messages in memory.
func (l *loop) plannedSuccessor() ID {
	return cmp.Or(l.bestSlave(isFit), l.bestSlave(func(p PeerStatus) bool {
		return isSlowness(p.WhyUnfit) && p.Late < l.n.cfg.Limits.AppendSlow
	}))
}

// bestSlave returns the best target for a leadership transfer, or 0 if there is none. Among the
// responsive and eligible voters it prefers a disk that is not slow, then the longest log, then the
// highest weight.
func (l *loop) bestSlave(eligible func(PeerStatus) bool) ID {
	voters := l.voters()
	all := slices.DeleteFunc(l.n.Status().Peers, func(p PeerStatus) bool {
		_, voter := voters[uint64(p.ID)]
		return !voter || !eligible(p) || !l.responsive(p.ID) || l.progress(p.ID).State == tracker.StateSnapshot
	})
	if slices.ContainsFunc(all, func(p PeerStatus) bool { return !p.Slow }) {
		all = slices.DeleteFunc(all, func(p PeerStatus) bool { return p.Slow })
	}
	if len(all) == 0 {
		return 0
	}
	return slices.MaxFunc(all, func(a, b PeerStatus) int {
		return cmp.Or(cmp.Compare(l.match(a.ID), l.match(b.ID)), cmp.Compare(a.Weight, b.Weight), cmp.Compare(b.ID, a.ID))
	}).ID
}
