package replica

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/liveness"
	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/wal"
)

// A reportedEnd is the leader's last index in one report. Reports overtake the entries on a slow link.
type reportedEnd struct {
	index wal.Index
	at    time.Duration // link.Now() at its arrival
}

func (e reportedEnd) outdated() bool { return link.Now()-e.at > liveness.Timeout(liveness.MaxLag) }

func (n *Node) recordLeaderEnd(index wal.Index) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.leaderEnds = append(slices.DeleteFunc(n.mu.leaderEnds, reportedEnd.outdated), reportedEnd{index, link.Now()})
}

// Current reports whether this node has applied all entries that were confirmed more than a second ago.
// Status.Behind cannot show that, because it covers only the first catch-up with each leader.
func (n *Node) Current() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.view.role == Leader ||
		slices.ContainsFunc(n.mu.leaderEnds, func(e reportedEnd) bool { return e.index <= n.mu.view.applied && !e.outdated() })
}
