package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// refusalTTL is how long a master's refusal stays valid unless it is repeated, and how long a node
// of another cluster counts as present after its last contact.
const refusalTTL = 5 * time.Second

// A Stranger is a node whose store belongs to another cluster. This node does not replicate with
// it.
type Stranger struct {
	ID         ID
	MemberName string
	Address    string
	Kin        bool // its store and this node's store descend from the same cluster
	Settled    bool // a recovery has replaced one of the two clusters with the other
	Waiting    bool // it was also restored or recovered, and has not served yet
}

// refusals records rejected peers, and the master's rejection of this node.
type refusals struct {
	foreign map[ID]refusal // nodes of other clusters that this node dialed or was dialed by
	own     refusal        // why the master does not add this node

	applicants map[nodekey.Public]refusal // nodes whose keys are unknown
	members    map[ID]refusal             // members of a cluster that this empty node has met without getting a link
	keyless    map[ID]refusal             // nodes of a release without keys
}

func (r *refusals) init() {
	r.foreign, r.applicants, r.members = make(map[ID]refusal), make(map[nodekey.Public]refusal), make(map[ID]refusal)
	r.keyless = make(map[ID]refusal)
}

type refusal struct {
	peer   link.Hello
	reason string
	at     time.Duration // link.Now()
}

func (r *refusal) current() bool { return r.at != 0 && link.Now()-r.at < refusalTTL }

// noteForeign records a node of another cluster. The caller must not hold n.mu.
func (n *Node) noteForeign(p link.Hello) {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.mu.refusals.foreign[p.ID]
	n.mu.refusals.foreign[p.ID] = refusal{peer: p, at: link.Now()}
	if !old.current() {
		n.inbox.poke() // a restored node may have to give way at once
		n.notifyLocked()
	}
}

func (r *refusals) list(own [16]byte) []Stranger {
	var out []Stranger
	for id, s := range r.foreign {
		if s.current() {
			settled := membership.Fences(s.peer.Cluster, own) || membership.Fences(own, s.peer.Cluster)
			out = append(out, Stranger{ID: id, MemberName: s.peer.MemberName, Address: s.peer.Address, Kin: membership.Related(s.peer.Cluster, own), Settled: settled, Waiting: s.peer.Empty})
		} else {
			delete(r.foreign, id)
		}
	}
	slices.SortFunc(out, func(a, b Stranger) int {
		return cmp.Or(cmp.Compare(a.MemberName, b.MemberName), cmp.Compare(a.ID, b.ID))
	})
	return out
}

// sendRefusals sends each rejected node the reason why it is not added, so that the node can log
// it. This node logs each reason once.
func (l *loop) sendRefusals(all []membership.Action) {
	reasons := make(map[uint64]string, len(all))
	for _, a := range all {
		reasons[a.Peer.ID] = a.Why
		if l.refused[a.Peer.ID] != a.Why {
			l.n.log.Warn("Not adding a node to the cluster", "seat", a.Peer.MemberName, "peer", idText(ID(a.Peer.ID)), "reason", a.Why)
		}
		l.n.mesh.Send(ID(a.Peer.ID), link.Urgent, append([]byte{kindRefusal}, a.Why...))
	}
	l.refused = reasons
}

// handleRefusal records why a master does not add this node to the cluster.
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
		n.log.Warn("The master refuses to add this node to the cluster", "master", n.addressOf(master), "reason", reason)
	}
}
