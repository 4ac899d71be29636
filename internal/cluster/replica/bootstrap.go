package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Every voter of a new cluster starts from the same state, as if an entry with index 1 and term 1
// had set the member table.
const (
	bootstrapIndex wal.Index = 1
	bootstrapTerm  uint64    = 1

	bootstrapPending = 0
	bootstrapDone    = 1
	bootstrapTimeout = 10 * time.Second
)

// pendingBootstrap is a bootstrap in progress.
type pendingBootstrap struct {
	table   []byte
	waiters []func(error)
}

// Found bootstraps an empty node as a voter of the cluster that table, an encoded membership.Table,
// describes. When Found returns nil, the node is durably a member. Found also returns nil if the
// node already belongs to that cluster. Any other node with a store gets ErrFounded.
func (n *Node) Found(table []byte) error {
	done := make(chan error, 1)
	n.inbox.call(func(l *loop) { l.bootstrap(bytes.Clone(table), func(err error) { done <- err }) })
	select {
	case err := <-done:
		return err
	case <-n.stopped:
		return ErrStopped
	}
}

// FoundAll bootstraps this node and every other member in table. It returns nil when all of them
// have stored the bootstrap record durably. After an error, this node may already be bootstrapped.
// The nodes that have the record keep sending it to the others.
func (n *Node) FoundAll(table []byte) error {
	t, err := membership.Decode(table)
	if err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	if err := n.Found(table); err != nil {
		return err
	}
	waits := make(map[ID]chan struct{})
	n.mu.Lock()
	for _, s := range t.Members {
		if id := ID(s.ID); !s.Vacant && id != n.self.id() {
			waits[id] = make(chan struct{})
			n.mu.bootstrapAcks[id] = waits[id]
		}
	}
	n.mu.Unlock()
	return n.sendBootstrap(table, waits)
}

func (n *Node) sendBootstrap(table []byte, waits map[ID]chan struct{}) error {
	ctx, cancel := context.WithTimeout(n.stopping, bootstrapTimeout)
	defer cancel()
	retry := time.NewTicker(2 * tickInterval)
	defer retry.Stop()
	for id, held := range waits {
		for waiting := true; waiting; {
			n.mesh.Send(id, link.Bulk, append([]byte{kindBootstrap}, table...))
			select {
			case <-held:
				waiting = false
			case <-retry.C:
			case <-ctx.Done():
				return fmt.Errorf("bootstrap the cluster: node %s did not acknowledge the bootstrap record: %w", idText(id), ctx.Err())
			}
		}
	}
	return nil
}

func (n *Node) handleBootstrapAck(peer ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := n.mu.bootstrapAcks[peer]; c != nil {
		close(c)
		delete(n.mu.bootstrapAcks, peer)
	}
}

// handleBootstrap handles a bootstrap record from a peer.
func (n *Node) handleBootstrap(peer ID, table []byte) {
	n.inbox.call(func(l *loop) {
		l.bootstrap(table, func(err error) {
			if errors.Is(err, errJoining) {
				return // the peer will resend the record, and by then the snapshot will have made this node a member
			}
			if err != nil {
				n.log.Warn("Rejected a bootstrap record", "peer", idText(peer), "error", err)
				return
			}
			n.mesh.Send(peer, link.Urgent, []byte{kindBootstrapAck})
		})
	})
}

// errJoining means that a master's snapshot arrived before the bootstrap record and is being
// installed. Bootstrapping would reset the log and undo the installation.
var errJoining = fmt.Errorf("%w: a master is adding this node", ErrFounded)

// bootstrap starts to bootstrap this node. The node takes no part in raft until the bootstrap is
// durable. done is called in the loop.
func (l *loop) bootstrap(table []byte, done func(error)) {
	t, err := membership.Decode(table)
	switch self := l.n.self.get(); {
	case err != nil:
		done(fmt.Errorf("bootstrap the cluster: %w", err))
	case l.table != nil && l.table.Cluster == t.Cluster:
		done(nil)
	case l.table == nil && l.installing:
		done(errJoining)
	case l.bootstrapping != nil && bytes.Equal(l.bootstrapping.table, table):
		l.bootstrapping.waiters = append(l.bootstrapping.waiters, done)
	case l.table != nil || l.bootstrapping != nil || l.n.hasOrphanedState():
		done(ErrFounded)
	case t.Replicas != l.n.cfg.Replicas || len(t.Members) != t.Replicas:
		done(fmt.Errorf("bootstrap the cluster: the record has %d members and replicas=%d, but this node is configured for replicas=%d", len(t.Members), t.Replicas, l.n.cfg.Replicas))
	case !slices.ContainsFunc(t.Members, func(s membership.Member) bool { return s.ID == self.ID && !s.Vacant }):
		done(fmt.Errorf("bootstrap the cluster: the record does not list this node (%s)", idText(ID(self.ID))))
	case l.rn == nil:
		done(errors.New("bootstrap the cluster: this node has failed"))
	default:
		l.bootstrapping = &pendingBootstrap{table: table, waiters: []func(error){done}}
		l.rn = nil
		l.n.writer.push(writeTask{call: func() error { return l.n.writeBootstrap(t, table) }})
	}
}

// writeBootstrap makes the bootstrap durable. It runs in the writer. It writes the
// bootstrap record, marked as pending, then the node's identity, and then the log. Writing the
// identity commits the bootstrap. resumeBootstrap continues after a crash.
func (n *Node) writeBootstrap(t *membership.Table, table []byte) error {
	if err := n.writeMeta(fileBootstrap, append([]byte{bootstrapPending}, table...)); err != nil {
		return err
	}
	ident := n.self.get()
	ident.Cluster = t.Cluster
	if err := n.saveIdentity(ident); err != nil {
		return err
	}
	n.mesh.UpdateSelf() // peers that have since bootstrapped another cluster will disconnect
	if err := n.bootstrapLog(table); err != nil {
		return err
	}
	conf, membership := bootstrapMembership(t)
	return n.applier.await(n.stopping, func() error {
		n.cfg.Machine.Settle(bootstrapIndex, bootstrapTerm, membership)
		n.applier.applied = bootstrapIndex
		n.inbox.call(func(l *loop) { l.bootstrapped(t, conf, table) })
		return nil
	})
}

// bootstrapLog makes the log start after the bootstrap index. It keeps term and vote, because nodes
// that bootstrapped earlier may already have asked this node for its vote.
func (n *Node) bootstrapLog(table []byte) error {
	if n.wal.LastIndex() < bootstrapIndex {
		if err := n.wal.Reset(bootstrapIndex, bootstrapTerm); err != nil {
			return err
		}
	}
	if st := n.wal.State(); st.Term < bootstrapTerm {
		if err := n.wal.Append(&wal.State{Term: bootstrapTerm, Commit: st.Commit}, nil); err != nil {
			return err
		}
	}
	if err := n.wal.Sync(); err != nil {
		return err
	}
	return n.writeMeta(fileBootstrap, append([]byte{bootstrapDone}, table...))
}

// bootstrapped starts raft once the bootstrap is durable.
func (l *loop) bootstrapped(t *membership.Table, conf *pb.ConfState, table []byte) {
	f := l.bootstrapping
	l.bootstrapping = nil
	if l.n.failure() != nil {
		return
	}
	l.table, l.conf, l.confIndex, l.record = t, conf, bootstrapIndex, table
	if err := l.join(bootstrapIndex); err != nil {
		l.n.fail(err)
		return
	}
	l.observe()
	l.reportDue = true
	l.publish()
	l.n.log.Info("Cluster bootstrapped", "cluster", fmt.Sprintf("%x", t.Cluster), "seat", l.n.cfg.MemberName, "id", idText(l.id))
	for _, done := range f.waiters {
		done(nil)
	}
}

// resumeBootstrap reads the bootstrap record at open, completes a bootstrap that a crash
// interrupted, and returns the initial membership. It returns nil if this node did not take part in
// the bootstrap.
func (n *Node) resumeBootstrap() ([]byte, error) {
	b, err := n.readMeta(fileBootstrap)
	if errors.Is(err, errDamaged) {
		n.log.Warn("Moving a damaged file aside", "error", err)
		return nil, n.moveAside(fileBootstrap) // a node that still needs the record gets a snapshot
	}
	if err != nil || b == nil {
		return nil, err
	}
	if n.self.get().Cluster == [16]byte{} {
		return nil, n.removeMeta(fileBootstrap) // the bootstrap never reached its commit point
	}
	phase, table := b[0], b[1:]
	t, err := membership.Decode(table)
	if err != nil {
		return nil, lostLogf("bootstrap record: %v", err)
	}
	if phase == bootstrapPending {
		if err := n.bootstrapLog(table); err != nil {
			return nil, err
		}
	}
	n.record = table
	_, membership := bootstrapMembership(t)
	return membership, nil
}

func bootstrapMembership(t *membership.Table) (*pb.ConfState, []byte) {
	conf := &pb.ConfState{}
	for _, s := range t.Members {
		conf.Voters = append(conf.Voters, s.ID)
	}
	slices.Sort(conf.Voters)
	return conf, encodeMembership(conf, t)
}

// resendBootstrap sends the bootstrap record to initial members that lack it, because the node that
// bootstrapped the cluster may have stopped before it reached all of them. A late bootstrap is
// safe: the member's identity was durable before it was put into the record, and the member has
// acknowledged no entries under that identity.
func (l *loop) resendBootstrap() {
	if l.record == nil || l.table == nil || l.table.Version != l.recordVersion() {
		return
	}
	for _, s := range l.table.Members {
		if s.Vacant || ID(s.ID) == l.id || !l.n.peerLacksCluster(ID(s.ID)) {
			continue
		}
		l.n.mesh.Send(ID(s.ID), link.Bulk, append([]byte{kindBootstrap}, l.record...))
	}
}

func (l *loop) recordVersion() uint64 {
	t, err := membership.Decode(l.record)
	if err != nil {
		return 0
	}
	return t.Version
}

// peerLacksCluster reports whether a connected peer has reported that it belongs to no cluster.
func (n *Node) peerLacksCluster(id ID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	q := n.mu.peers[id]
	return q != nil && q.up && q.reportedAt > q.since && !q.report.Founded
}

func (n *Node) hasOrphanedState() bool {
	n.self.mu.Lock()
	defer n.self.mu.Unlock()
	return n.self.orphaned
}

// hasOtherState reports whether this node has orphaned state from a cluster other than the given
// one. That state may be the only copy, and a snapshot would overwrite it.
func (n *Node) hasOtherState(cluster [16]byte) bool {
	n.self.mu.Lock()
	defer n.self.mu.Unlock()
	none := [16]byte{}
	return n.self.orphaned && n.self.former != none && cluster != none && cluster != n.self.former
}
