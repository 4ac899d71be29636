package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
)

// handler is the Node as its links see it. Its methods run on the links'
// goroutines.
type handler Node

// hello is what this node says of itself on each new link.
func (n *Node) hello() link.Hello {
	id := n.self.get()
	return link.Hello{
		ID:          ID(id.ID),
		Cluster:     id.Cluster,
		Seat:        n.cfg.Seat,
		Incarnation: id.Incarnation,
		Before:      link.Starts(id.Before),
		Replicas:    n.cfg.Replicas,
		Address:     n.address,
		Empty:       id.Cluster == [16]byte{} && !n.hasOrphanedState() || n.probation.Load(),
	}
}

// Admit refuses strangers, clones and restored copies [S8].
func (h *handler) Admit(p link.Hello) error {
	n := (*Node)(h)
	self := n.self.get()
	none := [16]byte{}
	switch {
	case p.ID == 0:
		return errors.New("peer without an identity")
	case p.ID == ID(self.ID):
		return fmt.Errorf("peer at %s has this node's own identity %s: a copy of this directory", p.Address, idText(p.ID))
	case p.Cluster == none && self.Cluster == none && p.Replicas != n.cfg.Replicas:
		return fmt.Errorf("peer at %s has replicas=%d, this node %d: give all nodes the same configuration", p.Address, p.Replicas, n.cfg.Replicas)
	case n.hasOtherState(p.Cluster):
		return fmt.Errorf("the node at %s has what is left of the store of another cluster, perhaps the only copy: to have it join, stop it, move its store directory away, and start it", n.address)
	case p.Cluster != none && self.Cluster != none && p.Cluster != self.Cluster:
		n.noteForeign(p)
		if n.probation.Load() && seat.Related(self.Cluster, p.Cluster) || p.Empty && seat.Succeeds(p.Cluster, self.Cluster) {
			return fmt.Errorf("a person made a new cluster out of one store, and nodes of the former one live at %s and %s: only one of the two can serve", n.address, p.Address)
		}
		if seat.Succeeds(self.Cluster, p.Cluster) {
			return fmt.Errorf("peer at %s has the store of a cluster that a person gave up, and this node's was made out of it: move the store directory of %s away, and start it", p.Address, p.Seat)
		}
		if seat.Succeeds(p.Cluster, self.Cluster) {
			return fmt.Errorf("peer at %s is of the cluster that a person made after giving up that of %s: move the store directory of %s away, and start it", p.Address, n.cfg.Seat, n.cfg.Seat)
		}
		return fmt.Errorf("peer at %s belongs to cluster %x, this node to %x: each has a store of its own, of which a cluster can have one", p.Address, p.Cluster, self.Cluster)
	}
	if err := n.incarnations.check(p); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if q := n.mu.peers[p.ID]; q != nil && q.up && (q.hello.Incarnation != p.Incarnation || q.hello.Address != p.Address) {
		return fmt.Errorf("identity %s is held by a live node at %s, and by another at %s", idText(p.ID), q.hello.Address, p.Address)
	}
	return nil
}

func (h *handler) Up(p link.Hello) {
	n := (*Node)(h)
	n.incarnations.note(p)
	n.mu.Lock()
	q := n.peerLocked(p.ID)
	q.hello, q.up, q.since = p, true, link.Now()
	n.notifyLocked()
	n.mu.Unlock()
	n.sendConfig(p.ID)
	n.inbox.call(func(l *loop) {
		l.reportDue = true
		l.checkSeatName(p)
		l.slaves.up(l, p.ID)
	})
}

func (h *handler) Down(id ID, err error) {
	n := (*Node)(h)
	n.lease.lost(id)
	n.mu.Lock()
	q := n.peerLocked(id)
	q.up, q.since = false, link.Now()
	n.notifyLocked()
	n.mu.Unlock()
	n.log.Debug("Link is down", "peer", idText(id), "error", err)
	n.inbox.call(func(l *loop) { l.linkDown(id) })
}

func (l *loop) linkDown(id ID) {
	if l.promise.leader == id {
		l.promise.leader = 0
	}
	l.unreachable(id)
	delete(l.catchUp.near, id)
	l.slaves.down(l, id)
	if l.leaderTerm != nil {
		l.quorumLost()
	}
}

// quorumLost makes a leader without links to a majority step down at once
// instead of at raft's next look at its timers.
func (l *loop) quorumLost() {
	up := l.n.up()
	for _, half := range [][]uint64{l.conf.GetVoters(), l.conf.GetVotersOutgoing()} {
		reach := 0
		for _, v := range half {
			if v == uint64(l.id) || up[ID(v)] {
				reach++
			}
		}
		if len(half) > 0 && reach <= len(half)/2 {
			l.n.log.Info("Links to a majority are gone", "reachable", reach, "voters", len(half))
			l.stepDown()
			return
		}
	}
}

// Receive takes a payload apart on the link's goroutine.
func (h *handler) Receive(peer ID, _ link.Class, payload []byte) {
	n := (*Node)(h)
	if len(payload) == 0 {
		return
	}
	switch payload[0] {
	case kindRaft:
		m, err := decodeMessage(payload)
		if err != nil || ID(m.GetFrom()) != peer || ID(m.GetTo()) != n.self.id() {
			n.log.Warn("Message is dropped", "peer", idText(peer), "error", err)
			return
		}
		n.inbox.step(m)
	case kindProbe:
		n.inbox.call(func(l *loop) { l.handleProbe(peer, payload) })
	case kindProbeAnswer:
		if len(payload) == 17 {
			n.lease.answered(peer, binary.LittleEndian.Uint64(payload[1:]), time.Duration(binary.LittleEndian.Uint64(payload[9:])))
		}
	case kindReport:
		r, err := decodeReport(payload)
		if err != nil {
			n.log.Warn("Report is dropped", "peer", idText(peer), "error", err)
			return
		}
		n.handleReport(peer, r)
	case kindBootstrap:
		n.handleBootstrap(peer, payload[1:])
	case kindBootstrapAck:
		n.handleBootstrapAck(peer)
	case kindDowntimes:
		n.handleDowntimes(payload[1:])
	case kindBroker:
		n.inbox.call(func(l *loop) { l.checkBrokerName(peer, string(payload[1:])) })
	case kindList:
		n.inbox.call(func(l *loop) { l.checkPeerList(peer, string(payload[1:])) })
	case kindRefusal:
		n.handleRefusal(peer, string(payload[1:]))
	}
}

func (h *handler) Stream(p link.Hello, kind string, conn net.Conn) {
	n := (*Node)(h)
	if kind != streamSnapshot || n.stopping.Err() != nil || n.failure() != nil {
		_ = conn.Close()
		return
	}
	n.receiveSnapshot(p, conn)
}

// memory remembers the last incarnation of each identity, so that a copy of a
// directory is recognised although it is not seen beside the original [S8]: it
// does not descend from the start that was seen last.
type incarnations struct {
	n *Node
}

func (m *incarnations) check(p link.Hello) error {
	m.n.self.mu.Lock()
	defer m.n.self.mu.Unlock()
	if known := m.n.self.seen[p.ID]; !descends(p, known) {
		return fmt.Errorf("peer %s at %s is a copy of a directory that has been in use since: empty it, and the node is caught up (its start %d does not follow %d)",
			idText(p.ID), p.Address, p.Incarnation, known)
	}
	return nil
}

// descends reports whether a peer is the start that was seen, or a later one of
// the same directory. Of who has been started more often since than it tells,
// only the order is known.
func descends(p link.Hello, seen uint64) bool {
	oldest := p.Before[0]
	return seen == 0 || p.Incarnation == seen || slices.Contains(p.Before[:], seen) || oldest != 0 && seen < oldest
}

// note remembers a peer. The file is written by the goroutine that owns the
// disk.
func (m *incarnations) note(p link.Hello) {
	m.n.self.mu.Lock()
	higher := p.Incarnation > m.n.self.seen[p.ID]
	if higher {
		m.n.self.seen[p.ID] = p.Incarnation
	}
	m.n.self.mu.Unlock()
	if higher {
		m.n.writer.push(writeTask{call: m.n.savePeers})
	}
}
