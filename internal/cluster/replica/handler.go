package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// handler implements link.Handler for a Node. Its methods run on the mesh's goroutines.
type handler Node

// hello returns the description that this node sends on each new connection.
func (n *Node) hello() link.Hello {
	id := n.self.get()
	return link.Hello{
		ID:          ID(id.ID),
		Cluster:     id.Cluster,
		MemberName:  n.cfg.MemberName,
		Incarnation: id.Incarnation,
		Before:      link.Starts(id.Before),
		Replicas:    n.cfg.Replicas,
		Address:     n.address,
		Empty:       id.Cluster == [16]byte{} && !n.hasOrphanedState() || n.probation.Load(),
	}
}

// Admit rejects nodes of other clusters, unknown keys, cloned directories and restored copies [S8], and
// nodes of an outdated release.
func (h *handler) Admit(p link.Hello) error {
	n := (*Node)(h)
	self := n.self.get()
	none := [16]byte{}
	switch {
	case p.ID == 0:
		return errors.New("peer has no identity")
	case p.ID == ID(self.ID):
		return fmt.Errorf("peer at %s has the same identity as this node (%s): one store directory is a copy of the other", p.Address, idText(p.ID))
	case p.Cluster == none && self.Cluster == none && p.Replicas != n.cfg.Replicas:
		return fmt.Errorf("peer at %s has replicas=%d, but this node has replicas=%d: give all nodes the same configuration", p.Address, p.Replicas, n.cfg.Replicas)
	case n.hasOtherState(p.Cluster):
		return fmt.Errorf("the node at %s has leftover data from another cluster, which may be the only copy: to add the node to this cluster, stop it, move its store directory away, and start it again", n.address)
	case p.Cluster != none && self.Cluster != none && p.Cluster != self.Cluster:
		n.noteForeign(p)
		if !p.Empty && n.believes(p.Proof) {
			n.Fence(p.Cluster)
		}
		if n.probation.Load() && membership.Related(self.Cluster, p.Cluster) || p.Empty && membership.Succeeds(p.Cluster, self.Cluster) {
			return fmt.Errorf("an operator recovered a new cluster from one store, but a node of the former cluster is still running (the nodes are at %s and %s): only one of the two clusters can serve", n.address, p.Address)
		}
		if membership.Fences(self.Cluster, p.Cluster) {
			return fmt.Errorf("peer at %s has a store from the former cluster, which a recovery has replaced: move the store directory of %s away, and restart the node that used that directory", p.Address, p.MemberName)
		}
		if membership.Fences(p.Cluster, self.Cluster) {
			return fmt.Errorf("peer at %s belongs to a recovered cluster, which has replaced the cluster of node %s: move the store directory of %s away, and restart the node that used that directory", p.Address, n.cfg.MemberName, n.cfg.MemberName)
		}
		return fmt.Errorf("peer at %s belongs to cluster %x, but this node belongs to cluster %x: their stores cannot be merged, so only one can be kept", p.Address, p.Cluster, self.Cluster)
	}
	if p.Proof.Key.IsZero() {
		return n.refuseKeyless(p)
	}
	if err := n.checkKey(p); err != nil {
		return err
	}
	if err := n.incarnations.check(p); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	q := n.mu.peers[p.ID]
	if unlinked := q == nil || !q.up; unlinked && self.Cluster == none && p.Cluster != none {
		n.mu.refusals.members[p.ID] = refusal{peer: p, at: link.Now()}
	}
	if q == nil {
		return nil
	}
	if q.outdated.err != nil && q.outdated.incarnation == p.Incarnation {
		return q.outdated.err
	}
	if q.up && (q.hello.Incarnation != p.Incarnation || q.hello.Address != p.Address) {
		return fmt.Errorf("identity %s is in use by a running node at %s and by another node at %s", idText(p.ID), q.hello.Address, p.Address)
	}
	return nil
}

func (h *handler) Up(p link.Hello) {
	n := (*Node)(h)
	n.incarnations.note(p)
	n.mu.Lock()
	q := n.peerLocked(p.ID)
	q.hello, q.up, q.since = p, true, link.Now()
	delete(n.mu.refusals.members, p.ID)
	n.notifyLocked()
	n.mu.Unlock()
	n.sendConfig(p.ID)
	n.sendGreeting(p.ID)
	n.inbox.call(func(l *loop) {
		l.reportDue = true
		l.sendClaim(p.ID)
		l.checkMemberName(p)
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
	n.log.Debug("Replication connection is down", "peer", idText(id), "error", err)
	n.inbox.call(func(l *loop) { l.linkDown(id) })
}

func (l *loop) linkDown(id ID) {
	if l.promise.leader == id {
		l.promise.leader = 0
	}
	l.unreachable(id)
	delete(l.catchUp.near, id)
	delete(l.agreement.differs, id)
	l.slaves.down(l, id)
	if l.leaderTerm != nil {
		l.quorumLost()
	}
}

// quorumLost makes the leader step down at once if it is not connected to a majority. Raft would
// notice only at its next quorum check.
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
			l.n.log.Info("Stepping down as master: lost the connections to a majority", "reachable", reach, "voters", len(half))
			l.stepDown()
			return
		}
	}
}

// Receive decodes and dispatches a payload on the connection's goroutine.
func (h *handler) Receive(peer ID, _ link.Class, payload []byte) {
	n := (*Node)(h)
	if len(payload) == 0 {
		return
	}
	switch payload[0] {
	case kindRaft:
		m, err := decodeMessage(payload)
		if err != nil || ID(m.GetFrom()) != peer || ID(m.GetTo()) != n.self.id() {
			n.log.Warn("Dropped an invalid raft message", "peer", idText(peer), "error", err)
			return
		}
		n.inbox.add(m)
		n.stages.loop.lend()
	case kindProbe:
		n.inbox.call(func(l *loop) { l.handleProbe(peer, payload) })
	case kindProbeAnswer:
		if len(payload) == 17 {
			n.lease.answered(peer, binary.LittleEndian.Uint64(payload[1:]), time.Duration(binary.LittleEndian.Uint64(payload[9:])))
		}
	case kindReport:
		r, err := decodeReport(payload)
		switch {
		case err != nil:
			n.log.Warn("Dropped an invalid status report", "peer", idText(peer), "error", err)
		case n.isOutdated(r.Reads):
			n.refuseOutdated(peer, r.Reads)
		default:
			n.handleReport(peer, r)
		}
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
	case kindGossip:
		n.handleGossip(peer, payload[1:])
	case kindClaim:
		if c, ok := decodeClaim(payload[1:]); ok {
			n.inbox.call(func(l *loop) { l.handleClaim(peer, c) })
		}
	case kindWantEntries:
		d := varint.Reader{B: payload[1:]}
		if after := (Position{d.Uvarint(), wal.Index(d.Uvarint())}); !d.Bad {
			n.inbox.call(func(l *loop) { l.readEntries(peer, after) })
		}
	case kindEntries:
		if m, err := decodeMessage(payload[1:]); err == nil {
			n.inbox.call(func(l *loop) { l.handleEntries(m) })
		}
	case kindRefusal:
		n.handleRefusal(peer, string(payload[1:]))
	}
}

func (h *handler) Stream(p link.Hello, kind string, conn net.Conn) {
	n := (*Node)(h)
	defer func() { _ = conn.Close() }()
	switch serve := n.cfg.Streams[kind]; {
	case n.stopping.Err() != nil || n.failure() != nil:
	case kind == streamSnapshot:
		n.receiveSnapshot(p, conn)
	case serve != nil:
		serve(p.MemberName, conn)
	}
}

// incarnations remembers the latest incarnation of each peer. An incarnation is a number that
// identifies one start of a node. A node that runs on a copied store directory does not descend
// from the latest incarnation, so the copy is detected even if the original is not connected [S8].
type incarnations struct {
	n *Node
}

func (m *incarnations) check(p link.Hello) error {
	m.n.self.mu.Lock()
	defer m.n.self.mu.Unlock()
	if known := m.n.self.seen[p.ID]; !descends(p, known) {
		return fmt.Errorf("peer %s at %s runs on an outdated copy of a store directory: if another node is master, move that directory away, and the node will resynchronize; never remove the store of the master (its incarnation %d does not follow %d)",
			idText(p.ID), p.Address, p.Incarnation, known)
	}
	return nil
}

// descends reports whether the peer p is the incarnation that was last seen, or a later start from
// the same store directory. A hello lists only the latest incarnations. If the peer has restarted
// more often than that, descends can check only that seen is older than all listed incarnations.
func descends(p link.Hello, seen uint64) bool {
	oldest := p.Before[0]
	return seen == 0 || p.Incarnation == seen || slices.Contains(p.Before[:], seen) || oldest != 0 && seen < oldest
}

// note records a peer's incarnation. The writer saves the file.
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
