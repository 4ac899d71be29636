package node

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/wal"
)

// quorumWait limits keepQuorum, counted from the stop request. The rest of the stop's time is for closing the store.
func (n *Node) quorumWait() time.Duration { return n.cfg.StopTimeout * 5 / 6 }

// keepQuorum keeps a stopping slave in the cluster while the quorum would depend on a lagging node. The master would
// otherwise step down, and lose its volatile state.
func (n *Node) keepQuorum(ctx context.Context) {
	lagging := awaitQuorum(ctx, n.replica.Status)
	now, report := n.env.Now(), console.Handover{}
	if last := n.lastTransfer.Load(); last != nil && now.Sub(last.At) <= n.cfg.StopTimeout { // it may belong to this stop
		report = *last
	}
	switch {
	case lagging != "":
		n.log.Warn("Stopping although the quorum needs a lagging node", "node", lagging)
	case (report.Messages > 0 || report.Temporary+report.Subscriptions > 0) && endsQuorum(n.replica.Status()):
		n.log.Warn("Stopping although the quorum needs this node: the next master can lose the transferred non-persistent messages", "messages", report.Messages)
		report.NoQuorum = true
	default:
		return
	}
	report.At, report.Lagging = now, lagging
	n.lastTransfer.Store(&report)
}

// endsQuorum reports whether the other working members are too few for a quorum.
func endsQuorum(st replica.Status) bool {
	working := 0
	for _, p := range st.Peers {
		if p.Up && canVote(&st, p) {
			working++
		}
	}
	return st.Table != nil && working <= st.Table.Replicas/2
}

// canVote reports whether a peer is a member that can store entries while it is connected.
func canVote(st *replica.Status, p replica.PeerStatus) bool {
	return st.Table != nil && !p.Diverged && p.Disk.Room >= 0 &&
		slices.ContainsFunc(st.Table.Members, func(s membership.Member) bool { return replica.ID(s.ID) == p.ID })
}

// awaitQuorum waits until a quorum of the other members keeps up with the log. If ctx ends first, it names a lagging one.
func awaitQuorum(ctx context.Context, status func() replica.Status) (lagging string) {
	const prompt, poll = 500 * time.Millisecond, 10 * time.Millisecond // members report every 200 ms
	for end, began := status().Commit, time.Now(); ; {
		slow := time.Since(began) > timing.Timeout(prompt)
		if !slow {
			lagging = ""
		}
		switch lagging = laggingQuorum(status(), end, lagging); {
		case lagging != "":
			if timing.Sleep(ctx, poll) != nil {
				return lagging
			}
		case !slow:
			return ""
		default: // the log may have grown meanwhile
			end, began = status().Commit, time.Now()
		}
	}
}

// laggingQuorum names a member that lacks the log up to end, and that a quorum without this slave needs. It returns ""
// if there is none, or if waiting cannot give the other members a quorum. The awaited member counts even while it is
// disconnected, because an overloaded link breaks now and then.
func laggingQuorum(st replica.Status, end wal.Index, awaited string) (name string) {
	if st.Table == nil || st.Failed != nil || st.Leader == 0 || st.Leader == st.ID {
		return ""
	}
	var working, current int
	for _, p := range st.Peers {
		if !canVote(&st, p) || !p.Up && p.MemberName != awaited {
			continue
		}
		if working++; p.LastIndex >= end || p.ID == st.Leader {
			current++
		} else {
			name = p.MemberName
		}
	}
	if quorum := st.Table.Replicas/2 + 1; current >= quorum || working < quorum {
		return ""
	}
	return name
}
