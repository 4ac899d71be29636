package cluster

import (
	"slices"

	"github.com/quorate/quorate/replica"
)

// well reports whether nothing is wrong with the links of a node.
func peerReachable(st *replica.Status, id replica.ID) bool {
	return slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == id && reachable(&p) })
}

// hearsay reports whether a reachable node leads, or is followed, as it says: it
// is about to be heard of here, too. A node that has just been founded, or just
// come back, is in this state.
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

// freed counts the reachable voters that follow nobody, and tells whether that
// is all of them.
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

// reachable reports whether a peer can answer: its link is whole and not dumb.
func reachable(p *replica.PeerStatus) bool { return p.Up && p.Heard < leaderTimeout }

func isVoter(st *replica.Status, id replica.ID) bool {
	for _, s := range st.Table.Seats {
		if s.ID == uint64(id) {
			return !s.Vacant
		}
	}
	return false
}

// Quorum is the number of nodes that suffice.
func Quorum(replicas int) int { return replicas/2 + 1 }

// Linked counts the voters that this node reaches, itself among them, and names
// the seats of the others. It needs st.Table.
func Linked(st *replica.Status) (n int, missing []string) {
	for _, s := range st.Table.Seats {
		id := replica.ID(s.ID)
		i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == id })
		switch {
		case !s.Vacant && (id == st.ID || i >= 0 && reachable(&st.Peers[i])):
			n++
		default:
			missing = append(missing, seatName(s.Name, s.Vacant))
		}
	}
	return n, missing
}

func seatName(name string, vacant bool) string {
	switch {
	case vacant && name != "":
		return name + " (vacant)"
	case vacant:
		return "a vacant seat"
	}
	return name
}
