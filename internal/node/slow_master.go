package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

const (
	// slowMasterInterval is the shortest time between two attempts of one node to hand over because of
	// its disk.
	slowMasterInterval = 10 * time.Minute
	// wrongClockInterval is the same for its clock. It is shorter, because the majority cannot find the successor wrong too.
	wrongClockInterval = 30 * time.Second
	// bytesPerFlush is the part of a handover that the master writes with each flush, at least.
	bytesPerFlush = 1 << 20
	// fixedFlushes is the number of flushes for which the export of any message may wait.
	fixedFlushes = 6
)

// A slowMasterRule decides when a master with a slow disk or a wrong clock transfers leadership. Like a preferenceRule,
// it has no clock and no side effects.
type slowMasterRule struct {
	attempted   bool
	lastAttempt time.Duration
}

// decide evaluates the rule for a serving master. The function loss describes the messages that a
// transfer would discard.
func (r *slowMasterRule) decide(st *replica.Status, loss func() string, now time.Duration) transferDecision {
	interval := slowMasterInterval
	if st.WrongClock != "" {
		interval = wrongClockInterval
	} else if st.Hindered == "" {
		return transferDecision{}
	}
	able := slices.DeleteFunc(slices.Clone(st.Peers), func(p replica.PeerStatus) bool { return !p.Up || nodeObstacle(st, &p) != "" })
	switch {
	case r.attempted && now < r.lastAttempt+interval:
		return transferDecision{delay: fmt.Sprintf("the last attempt was less than %v ago", interval)}
	case len(able) == 0:
		return transferDecision{delay: "no slave can take over"}
	}
	if why := cmp.Or(clusterObstacle(st), loss()); why != "" {
		return transferDecision{delay: why}
	}
	r.attempted, r.lastAttempt = true, now
	best := slices.MaxFunc(able, func(a, b replica.PeerStatus) int {
		return cmp.Or(cmp.Compare(a.Weight, b.Weight), cmp.Compare(b.Flush, a.Flush))
	})
	return transferDecision{transferTo: best.MemberName}
}

// transferLoss describes the messages that a planned transfer would discard now, or returns "".
func (n *Node) transferLoss(st *replica.Status) string {
	b, err := n.masterBroker()
	if err != nil {
		return ""
	}
	return describeLoss(st, b.HandoverSize)
}

func describeLoss(st *replica.Status, handoverSize func() (int64, bool)) string {
	size, complete := handoverSize()
	tooSlow := time.Duration(fixedFlushes+size/bytesPerFlush)*st.Flush > exportTimeout
	if !complete || size > 0 && tooSlow {
		return "a transfer would discard non-persistent messages, or the backlog of a temporary queue or non-durable subscription; " +
			"consume them first (see usage.handoverLimit), or accept that loss with 'quorate cluster transfer --force'"
	}
	if st.Hindered != "" && size > bytesPerFlush { // small writes do not show how much a failing disk can write
		return fmt.Sprintf("a transfer would discard %d KiB of non-persistent messages if the slow disk cannot write them in time; "+
			"consume them first, or accept that risk with 'quorate cluster transfer --force'", size>>10)
	}
	return ""
}

// passLeadership executes a decision of the slowMasterRule.
func (n *Node) passLeadership(ctx context.Context, st *replica.Status, d transferDecision) {
	trouble, reason := "is slow", st.Hindered
	if st.WrongClock != "" {
		trouble, reason = "has a wrong clock", st.WrongClock
	}
	if old := n.slowMasterDelay.Swap(&d.delay); d.delay != "" && (old == nil || *old != d.delay) {
		n.log.Warn("This master "+trouble+", but keeps leadership", "node", st.MemberName, "reason", reason, "because", d.delay)
	}
	if d.transferTo == "" {
		return
	}
	n.log.Warn("This master "+trouble+": transferring leadership", "node", st.MemberName, "reason", reason, "to", d.transferTo)
	if st.Unfit == "" { // another reason may last longer
		n.replica.SetUnfit(st.Hindered, ineligibleFor)
	}
	switch err := n.transferTo(ctx, d.transferTo, false); {
	case err == nil && st.Hindered != "":
		n.metrics.recordSlowTransfer()
	case err != nil && ctx.Err() == nil && !n.stopRequested():
		n.log.Warn("Cannot transfer leadership away from this master", "reason", reason, "error", err)
	}
}

// addSlowDisks adds a note for each member with a slow disk.
func (n *Node) addSlowDisks(s *console.Status, st *replica.Status) {
	for _, m := range s.Members {
		if m.Slow {
			s.AddNote(console.NoteSlowDisk, fmt.Sprintf("the disk of %s is much slower than the others: a log write takes %d ms", m.MemberName, m.Flush/1000))
		}
	}
	if delay := n.slowMasterDelay.Load(); delay != nil && *delay != "" {
		if st.WrongClock != "" {
			s.AddNote(console.NoteIneligible, "the master keeps leadership although its clock is wrong: "+*delay)
		} else {
			s.AddNote(console.NoteSlowMaster, "the master keeps leadership although its disk is slow: "+*delay)
		}
	}
}
