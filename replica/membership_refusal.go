package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
)

// refusalLasts is how long what a master said of a node is true without being said
// again, and how long a stranger counts as being there.
const refusalTTL = 5 * time.Second

// A Stranger is a node with a store of another cluster, which this one does not
// link to.
type Stranger struct {
	ID      ID
	Seat    string
	Address string
	Kin     bool // its store and this node's go back to the same cluster
	Waiting bool // it was restored or recovered too, and has not served yet
}

// refusals are what a node knows of who does not fit to whom.
type refusals struct {
	foreign map[ID]refusal // nodes of other clusters that called, or were called
	own     refusal        // why the master does not take this node in
}

type refusal struct {
	peer   link.Hello
	reason string
	at     time.Duration // link.Now()
}

func (r *refusal) current() bool { return r.at != 0 && link.Now()-r.at < refusalTTL }

// noteStranger remembers a node of another cluster. n.mu is not held.
func (n *Node) noteForeign(p link.Hello) {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.mu.refusals.foreign[p.ID]
	if n.mu.refusals.foreign == nil {
		n.mu.refusals.foreign = make(map[ID]refusal)
	}
	n.mu.refusals.foreign[p.ID] = refusal{peer: p, at: link.Now()}
	if !old.current() {
		n.notifyLocked()
		n.inbox.call(func(l *loop) { l.checkSuccessor() })
	}
}

func (r *refusals) list(own [16]byte) []Stranger {
	var out []Stranger
	for id, s := range r.foreign {
		if s.current() {
			out = append(out, Stranger{ID: id, Seat: s.peer.Seat, Address: s.peer.Address, Kin: seat.Related(s.peer.Cluster, own), Waiting: s.peer.Empty})
		} else {
			delete(r.foreign, id)
		}
	}
	slices.SortFunc(out, func(a, b Stranger) int { return cmp.Or(cmp.Compare(a.Seat, b.Seat), cmp.Compare(a.ID, b.ID)) })
	return out
}

// tellRefused tells the nodes that have no seat why, in this node's log, once,
// and in theirs. Nodes of an earlier version do not listen.
func (l *loop) sendRefusals(all []seat.Action) {
	reasons := make(map[uint64]string, len(all))
	for _, a := range all {
		reasons[a.Peer.ID] = a.Why
		if l.refused[a.Peer.ID] != a.Why {
			l.n.log.Warn("A node is not taken in", "seat", a.Peer.Seat, "peer", idText(ID(a.Peer.ID)), "reason", a.Why)
		}
		l.n.mesh.Send(ID(a.Peer.ID), link.Urgent, append([]byte{kindRefusal}, a.Why...))
	}
	l.refused = reasons
}

// refusedBy takes in that a master does not give this node a seat.
func (n *Node) handleRefusal(master ID, reason string) {
	n.mu.Lock()
	prev := n.mu.refusals.own
	n.mu.refusals.own = refusal{reason: reason, at: link.Now()}
	changed := !prev.current() || prev.reason != reason
	if changed {
		n.notifyLocked()
	}
	n.mu.Unlock()
	if changed && prev.reason != reason {
		n.log.Warn("The master does not take this node in", "master", n.addressOf(master), "reason", reason)
	}
}
