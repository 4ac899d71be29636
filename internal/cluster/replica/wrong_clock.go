package replica

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/wallclock"
)

// A clockReport is the part of a report that lets nodes compare their wall clocks.
type clockReport struct {
	wallclock.Reading
	// After is the Sent of the receiver's latest report on this connection, or 0. It bounds the age of the Reading,
	// which may have waited in a slow link or for a paused process.
	After time.Duration
}

// observeClock passes a peer's Reading to the node's clock, unless the Reading may be outdated.
func (n *Node) observeClock(id ID, r clockReport) {
	age := link.Now() - r.After
	recent := r.After != 0 && age >= 0 && age <= wallclock.MaxDelay
	if r.Millis == 0 || recent {
		n.cfg.Clock.Observe(uint64(id), r.Reading)
	}
}

// compareClocks updates the node's time and Status.WrongClock.
func (l *loop) compareClocks() {
	if l.table == nil {
		return
	}
	others := make([]uint64, 0, 8)
	for _, m := range l.table.Members {
		if ID(m.ID) != l.id {
			others = append(others, m.ID)
		}
	}
	clock := l.n.cfg.Clock
	agreed := clock.Read().Agreed
	ahead := clock.Compare(others)
	l.reportDue = l.reportDue || clock.Read().Agreed != agreed // a peer learns from this that its own clock is wrong
	switch {
	case ahead == 0 && l.clockAhead != 0:
		l.n.log.Info("The clock agrees with the majority's again")
		l.wrongClock = ""
	case ahead == 0 || (ahead-l.clockAhead).Abs() < wallclock.MaxDelay:
		return
	default:
		l.wrongClock = describeClock(ahead)
		l.n.log.Warn("The clock is wrong: this node uses the time of the majority, and is not eligible for election", "reason", l.wrongClock)
	}
	l.clockAhead, l.reportDue = ahead, true
}

func describeClock(ahead time.Duration) string {
	const day = 24 * time.Hour
	side, amount := "ahead of", ahead.Abs().Round(time.Second).String()
	if ahead < 0 {
		side = "behind"
	}
	if days := ahead.Abs().Round(day) / day; days > 2 {
		amount = fmt.Sprintf("%d days", days)
	}
	return fmt.Sprintf("%s: %s %s the majority's", wording.WrongClock, amount, side)
}

// wrongClockOf returns a peer's reason for being unfit if that is its clock, and otherwise "".
func (n *Node) wrongClockOf(id ID) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if q := n.mu.peers[id]; q != nil && strings.HasPrefix(q.report.Unfit, wording.WrongClock) {
		return q.report.Unfit
	}
	return ""
}
