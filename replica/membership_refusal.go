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
const refusalLasts = 5 * time.Second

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
	strangers map[ID]refused // nodes of other clusters that called, or were called
	own       refused        // why the master does not take this node in
}

type refused struct {
	peer link.Hello
	why  string
	at   time.Duration // link.Now()
}

func (r *refused) current() bool { return r.at != 0 && link.Now()-r.at < refusalLasts }

// noteStranger remembers a node of another cluster. n.mu is not held.
func (n *Node) noteStranger(p link.Hello) {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.mu.refusals.strangers[p.ID]
	if n.mu.refusals.strangers == nil {
		n.mu.refusals.strangers = make(map[ID]refused)
	}
	n.mu.refusals.strangers[p.ID] = refused{peer: p, at: link.Now()}
	if !old.current() {
		n.notifyLocked()
		n.inbox.call(func(l *loop) { l.heed() })
	}
}

func (r *refusals) list(own [16]byte) []Stranger {
	var out []Stranger
	for id, s := range r.strangers {
		if s.current() {
			out = append(out, Stranger{ID: id, Seat: s.peer.Seat, Address: s.peer.Address, Kin: seat.Related(s.peer.Cluster, own), Waiting: s.peer.Empty})
		} else {
			delete(r.strangers, id)
		}
	}
	slices.SortFunc(out, func(a, b Stranger) int { return cmp.Or(cmp.Compare(a.Seat, b.Seat), cmp.Compare(a.ID, b.ID)) })
	return out
}

// tellRefused tells the nodes that have no seat why, in this node's log, once,
// and in theirs. Nodes of an earlier version do not listen.
func (l *loop) tellRefused(all []seat.Action) {
	said := make(map[uint64]string, len(all))
	for _, a := range all {
		said[a.Peer.ID] = a.Why
		if l.refused[a.Peer.ID] != a.Why {
			l.n.log.Warn("A node is not taken in", "seat", a.Peer.Seat, "peer", idText(ID(a.Peer.ID)), "reason", a.Why)
		}
		l.n.mesh.Send(ID(a.Peer.ID), link.Urgent, append([]byte{kindRefusal}, a.Why...))
	}
	l.refused = said
}

// refusedBy takes in that a master does not give this node a seat.
func (n *Node) refusedBy(master ID, why string) {
	n.mu.Lock()
	was := n.mu.refusals.own
	n.mu.refusals.own = refused{why: why, at: link.Now()}
	news := !was.current() || was.why != why
	if news {
		n.notifyLocked()
	}
	n.mu.Unlock()
	if news && was.why != why {
		n.log.Warn("The master does not take this node in", "master", n.addressOf(master), "reason", why)
	}
}
