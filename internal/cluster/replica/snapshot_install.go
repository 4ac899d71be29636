package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// offer passes a prepared snapshot to raft as if the current leader had sent it. This is safe
// whichever node sent it: a snapshot contains only committed entries, which every later leader has.
// If there is no leader, the snapshot waits for the next one.
func (l *loop) offer() {
	m := l.offered
	if m == nil || l.rn != nil && l.leader == 0 {
		return
	}
	l.offered, l.installing = nil, false
	if l.rn != nil && l.leaderTerm == nil {
		from, term := uint64(l.leader), l.term
		m.From, m.Term = &from, &term
		l.step(m)
		l.ready()
	}
	if !l.installing {
		l.unstage() // raft ignored the snapshot
	}
}

// install switches the state and the log to a received snapshot. It runs in the writer
// and so delays this node's votes. For that reason receiveSnapshot does the slow work beforehand.
//
// install writes the marker file, waits until earlier committed entries are applied, switches the
// Machine, and then resets the log. finishInstall continues after a crash between the last two
// steps.
func (n *Node) install(s *pb.Snapshot) error {
	index, term := wal.Index(s.GetMetadata().GetIndex()), s.GetMetadata().GetTerm()
	mark := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(index)), term)
	if err := n.mark.lower(index, n.wal.State().Commit); err != nil {
		return err
	}
	if err := n.writeMeta(fileInstall, mark); err != nil {
		return err
	}
	err := n.applier.await(n.stopping, func() error {
		if err := n.cfg.Machine.Restore(n.path(dirStaging)); err != nil {
			return fmt.Errorf("restore snapshot at index %d: %w", index, err)
		}
		i, t, membership := n.cfg.Machine.Applied()
		if i != index || t != term {
			return fmt.Errorf("restore snapshot at index %d, term %d: state is at index %d, term %d", index, term, i, t)
		}
		if _, table, err := decodeMembership(membership); err == nil { // finishInstall reports the error
			n.trust(table) // a hello that names the cluster must prove its secret
		}
		n.applier.applied = index
		return nil
	})
	if err != nil {
		return err
	}
	if err := n.finishInstall(); err != nil {
		return err
	}
	n.mesh.UpdateSelf() // the snapshot may have made this node a member
	if err := n.syncLog(); err != nil {
		return err
	}
	return n.announceInstalled(index)
}

func (n *Node) announceInstalled(index wal.Index) error {
	_, term, membership := n.cfg.Machine.Applied()
	conf, table, err := decodeMembership(membership)
	if err != nil {
		return err
	}
	n.inbox.call(func(l *loop) {
		l.inheritHistory(Position{term, index})
		l.installed(index, conf, table)
	})
	return nil
}

func (l *loop) installed(index wal.Index, conf *pb.ConfState, table *membership.Table) {
	l.unstage()
	l.attach.near, l.installing = false, false
	if index <= l.confIndex {
		return
	}
	l.conf, l.table, l.confIndex, l.recoveryPending = conf, table, index, false
	if l.rn != nil {
		l.role = l.roleOf(l.rn.BasicStatus().RaftState)
	}
	l.reportDue = true
}

// finishInstall updates the log and the identity if the Machine is at the position in the
// installation marker, and removes the marker. If the positions differ, the installation stopped
// before it switched the Machine.
func (n *Node) finishInstall() error {
	b, err := n.readMeta(fileInstall)
	if errors.Is(err, errDamaged) {
		return lostLogf("%v", err)
	}
	if err != nil || b == nil {
		return err
	}
	d := varint.Reader{B: b}
	index, term := wal.Index(d.Uvarint()), d.Uvarint()
	if i, t, membership := n.cfg.Machine.Applied(); i == index && t == term {
		if err := n.followState(index, term, membership); err != nil {
			return err
		}
	}
	return n.removeMeta(fileInstall)
}

func (n *Node) followState(index wal.Index, term uint64, membership []byte) error {
	_, table, err := decodeMembership(membership)
	if err != nil {
		return lostLogf("membership in the snapshot: %v", err)
	}
	if t, err := n.wal.Term(index); err != nil || t != term {
		if err := n.wal.Reset(index, term); err != nil {
			return err
		}
	}
	if st := n.wal.State(); st.Term < term {
		if err := n.wal.Append(&wal.State{Term: term, Commit: st.Commit}, nil); err != nil {
			return err
		}
	}
	if err := n.wal.Sync(); err != nil {
		return err
	}
	ident := n.self.get()
	if ident.Cluster == table.Cluster {
		return nil
	}
	if r, err := n.readRecovery(); err != nil || r != nil && r.next == ident.Cluster {
		return err // after a forced recovery, the state gets its new membership later; see recover_force.go
	}
	if ident.Cluster != [16]byte{} {
		return fmt.Errorf("the snapshot is from cluster %x, but this node belongs to cluster %x", table.Cluster, ident.Cluster)
	}
	ident.Cluster = table.Cluster
	n.self.mu.Lock()
	n.self.orphaned = false
	n.self.mu.Unlock()
	return n.saveIdentity(ident)
}
