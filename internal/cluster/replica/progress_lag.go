package replica

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A reportedEnd is the leader's last index in one report.
type reportedEnd struct {
	index wal.Index
	at    time.Duration // a link.Now() before the report was made, because it may wait long in the buffers of a slow link
}

func (e reportedEnd) outdated() bool {
	return e.at == 0 || link.Now()-e.at > timing.Timeout(timing.MaxLag)
}

// lastSent returns the Sent of a peer's latest report on this connection, or 0.
func (n *Node) lastSent(id ID) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if q := n.mu.peers[id]; q != nil && q.reportedAt >= q.since {
		return q.report.Sent
	}
	return 0
}

func (n *Node) recordLeaderEnd(r *report) {
	end := reportedEnd{r.LastIndex, r.Echo}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.leaderEnds = append(slices.DeleteFunc(n.mu.leaderEnds, reportedEnd.outdated), end)
}

// Current reports whether this node has applied all entries that were confirmed more than a second ago.
// Status.Behind cannot show that, because it covers only the first catch-up with each leader.
func (n *Node) Current() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.view.role == Leader && !n.LeaseLapsed() ||
		slices.ContainsFunc(n.mu.leaderEnds, func(e reportedEnd) bool { return e.index <= n.mu.view.applied && !e.outdated() })
}
