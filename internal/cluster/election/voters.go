package election

import (
	"slices"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
)

// peerReachable reports whether the peer with the given ID is reachable.
func peerReachable(st *replica.Status, id replica.ID) bool {
	return slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == id && reachable(&p) })
}

// leaderReported reports whether a reachable peer follows a reachable node that claims to be the
// leader. If so, this node will soon receive a heartbeat too. This happens right after a node
// bootstraps or reconnects.
func leaderReported(st *replica.Status) bool {
	leads := func(id replica.ID) bool {
		return slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool {
			return p.ID == id && reachable(&p) && p.Reported && p.Role == replica.Leader
		})
	}
	return slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool {
		return reachable(&p) && p.Reported && p.Leader != 0 && leads(p.Leader)
	})
}

// hasRival reports whether this node and a reachable peer are both candidates.
func hasRival(st *replica.Status) bool {
	return st.Role == replica.Candidate && slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool {
		return reachable(&p) && p.Reported && p.Role == replica.Candidate
	})
}

// leaderlessVoters counts the reachable voters that report no leader. all is true if every
// reachable voter does.
func leaderlessVoters(st *replica.Status) (n int, all bool) {
	all = true
	for i := range st.Peers {
		p := &st.Peers[i]
		switch {
		case !reachable(p) || !isVoter(st, p.ID):
		case p.Reported && p.Leader == 0:
			n++
		default:
			all = false
		}
	}
	return n, all
}

// reachable reports whether a peer is connected and has sent something within leaderTimeout.
func reachable(p *replica.PeerStatus) bool { return p.Up && p.Heard < timing.Timeout(leaderTimeout) }

func isVoter(st *replica.Status, id replica.ID) bool {
	for _, s := range st.Table.Members {
		if s.ID == uint64(id) {
			return !s.Vacant
		}
	}
	return false
}

// Quorum returns the number of nodes that form a majority of replicas.
func Quorum(replicas int) int { return replicas/2 + 1 }

// connectedVoters counts the voters that this node can reach, including itself, and returns the names
// of the other members. st.Table must not be nil.
func connectedVoters(st *replica.Status) (n int, missing []string) {
	for _, s := range st.Table.Members {
		id := replica.ID(s.ID)
		if !s.Vacant && (id == st.ID || peerReachable(st, id)) {
			n++
		} else {
			missing = append(missing, memberName(s.Name, s.Vacant))
		}
	}
	return n, missing
}

func memberName(name string, vacant bool) string {
	switch {
	case vacant && name != "":
		return name + " (vacant)"
	case vacant:
		return "a vacant member slot"
	}
	return name
}
