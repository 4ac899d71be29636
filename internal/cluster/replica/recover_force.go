package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// A cluster that has lost a majority of its stores can neither confirm messages nor elect a leader.
// An operator can then force a recovery from one surviving store. That store, with its whole log,
// starts a new cluster with one voter. The other nodes of the old cluster cannot join it with their
// data; see recover_fence.go.
//
// A recoveryRecord is the content of the file RESCUE: the new cluster ID (16 bytes), the former
// cluster ID (16 bytes), a byte that is 1 if the node has served since, and a byte that is 1 if it
// has yielded.
type recoveryRecord struct {
	next, former [16]byte
	served       bool
	yielded      bool // see loop.yield
}

func (n *Node) readRecovery() (*recoveryRecord, error) {
	b, err := n.readMeta(fileRecovery)
	if err != nil || b == nil {
		return nil, err
	}
	if len(b) < 32 {
		return nil, fmt.Errorf("read %s: %w", fileRecovery, errDamaged)
	}
	return &recoveryRecord{next: [16]byte(b), former: [16]byte(b[16:]), served: len(b) > 32 && b[32] == 1, yielded: len(b) > 33 && b[33] == 1}, nil
}

func (n *Node) writeRecovery(r recoveryRecord) error {
	b := append(r.next[:], r.former[:]...)
	return n.writeMeta(fileRecovery, appendBool(appendBool(b, r.served), r.yielded))
}

const (
	// Unfinished is the marker file of a store that a recovery is still building. No node opens
	// such a store.
	Unfinished = "UNFINISHED"

	// Restoring is a subdirectory of a store that is being restored from a backup.
	Restoring = "restoring"

	// Leaving is a subdirectory of a store that is being moved aside. It holds the parts that have
	// already been moved.
	Leaving = "leaving"

	// Fresh is the suffix of the directory in which a recovery builds the new store, next to the
	// old one.
	Fresh = ".new"
	// Ready is the content of the Unfinished file once the new store is ready to replace the old
	// one.
	Ready = "ready"
)

// Finished returns an error if the store in dir is incomplete and must not be opened: it is still
// being built or moved aside, or the old store is gone and the new one is not yet in place.
func Finished(fs vfs.FS, dir string) error {
	if _, err := fs.Stat(fs.PathJoin(dir, Leaving)); err == nil {
		return errors.New("the store is partly moved aside because quorate site follow was interrupted: run that command again")
	}
	_, err := fs.Stat(fs.PathJoin(dir, Unfinished))
	unfinished := err == nil
	if _, err := membership.LoadIdentity(fs, dir); isNotExist(err) {
		phase, err := readAll(fs, fs.PathJoin(dir+Fresh, Unfinished))
		_, restoring := fs.Stat(fs.PathJoin(dir, Restoring))
		unfinished = unfinished || err == nil && string(phase) == Ready || restoring == nil
	}
	if unfinished {
		return errors.New("the store is incomplete because the command that creates it was interrupted: run that command again")
	}
	return nil
}

// ErrNoSurvivor is returned when this node cannot safely continue as a single-node cluster.
var ErrNoSurvivor = errors.New("this node cannot continue without the other nodes")

// ContinueAlone turns this node's store into a new single-voter cluster at the next start, like Refound. It
// does so only if the store is certain to contain every confirmed message. That is the case in a
// cluster of two, where every confirmation needs both disks.
func (n *Node) ContinueAlone() error {
	st := n.Status()
	switch {
	case st.Failed != nil:
		return fmt.Errorf("%w: it has failed: %w", ErrNoSurvivor, st.Failed)
	case st.Table == nil || !st.Founded:
		return fmt.Errorf("%w: it has no store", ErrNoSurvivor)
	case st.Table.Replicas != 2 || st.Joining != 0 || st.Role == Learner || st.Damage != "":
		return fmt.Errorf("%w: confirmed messages may exist only on other nodes", ErrNoSurvivor)
	case st.Applied < st.Commit: // the remaining entries may add members
		return errors.New("this node is still replaying its log: run the command again in a moment")
	}
	// The other node may have committed a change that is only in this node's log.
	if latest, err := MemberTable(n.fs, n.cfg.Dir, n.wal, st.Applied, encodeMembership(&pb.ConfState{}, st.Table)); err != nil {
		return err
	} else if latest.Replicas != 2 {
		return fmt.Errorf("%w: the cluster was changing its size", ErrNoSurvivor)
	}
	former := st.Table.Cluster
	return n.writeRecovery(recoveryRecord{next: membership.Successor(former, time.Now()), former: former})
}

// Choose selects the store of this node, which ran standalone, as the data of the cluster. The node
// serves at once and adds the other nodes when they are empty.
func (n *Node) Choose() error {
	return n.do(func(l *loop) error {
		if !l.waitingToGrow() {
			return errors.New("this node is not waiting for an operator's decision")
		}
		if l.yielded { // the node will serve once no node of a related cluster is running
			r := recoveryRecord{next: l.table.Cluster, former: l.former}
			l.yielded, l.forced = false, true
			n.writer.push(writeTask{call: func() error { return n.writeRecovery(r) }})
			return nil
		}
		r := recoveryRecord{next: l.table.Cluster, former: l.table.Cluster, served: true}
		if err := n.writeRecovery(r); err != nil {
			return err
		}
		l.chosen, l.served, l.hold = true, true, ""
		return nil
	})
}

// applyRecovery replaces the former cluster's membership if an operator has forced a recovery from
// this store.
func (n *Node) applyRecovery(s startState) (startState, error) {
	r, err := n.readRecovery()
	if own := n.self.get().Cluster; errors.Is(err, errDamaged) || err == nil && r == nil && n.expectsRecovery(s.table) {
		n.log.Warn("Rewriting a damaged or missing file", "file", n.path(fileRecovery))
		r = &recoveryRecord{next: own, former: s.table.Cluster, served: own == s.table.Cluster && s.table.Replicas > 1}
		r.yielded = !r.served && n.cfg.Replicas > 1 // the lost record may have said so
		err = n.writeRecovery(*r)
	}
	if err != nil || r == nil {
		return s, err
	}
	s.former, s.yielded = r.former, r.yielded && r.next == n.self.get().Cluster
	if r.next == s.table.Cluster {
		s.chosen, s.served = true, r.served
		return s, nil
	}
	ident := n.self.get()
	// The state can be two recoveries behind. The former cluster is then only in the identity.
	if ident.Cluster != r.next && r.former != ident.Cluster && r.former != s.table.Cluster {
		return s, nil // the record is left over from an earlier use of this directory
	}
	ident.Cluster = r.next
	if err := n.saveIdentity(ident); err != nil {
		return s, err
	}
	latest, err := MemberTable(n.fs, n.cfg.Dir, n.wal, s.applied, encodeMembership(s.conf, s.table))
	if err != nil {
		latest = s.table // applying the log finds the damage
	}
	s.conf = &pb.ConfState{Voters: []uint64{ident.ID}}
	s.table = &membership.Table{Cluster: ident.Cluster, Replicas: 1, Version: s.table.Version + 1, Trust: latest.Trust.Inherited(),
		Members: []membership.Member{{Name: n.cfg.MemberName, ID: ident.ID, Incarnation: ident.Incarnation}}}
	s.recoveryPending, s.chosen, s.served = true, true, r.served
	n.log.Warn("Starting a new single-node cluster from this store, as requested by an operator", "cluster", fmt.Sprintf("%x", ident.Cluster))
	return s, nil
}

// expectsRecovery reports whether a node whose state has the table t must have a recovery record. That
// table is from the former cluster, or lists only this node in a recovered cluster.
func (n *Node) expectsRecovery(t *membership.Table) bool {
	own := n.self.get()
	return membership.Succeeds(own.Cluster, t.Cluster) || membership.Chosen(own.Cluster) && t.Replicas == 1 && t.Members[0].ID == own.ID
}

// startsOnProbation reports whether this node was chosen for a recovery and has not served. Such a node must
// not fence the former cluster, even after it has lost its state.
func (n *Node) startsOnProbation(s startState) bool {
	if s.table != nil {
		return s.chosen && !s.served
	}
	r, _ := n.readRecovery() // without the record, the node counts as an ordinary member
	return r != nil && !r.served && r.next == n.self.get().Cluster
}

// commitRecovery proposes the recovered membership, so that it reaches the log and the Machine's
// state.
func (l *loop) commitRecovery() {
	if l.recoveryPending && l.confProposed <= l.commit {
		l.reconfigure(nextTable(l.table), change(pb.ConfChangeAddNode, uint64(l.id)))
	}
}

// formerClusterWait is how long a recovered node looks for nodes of the former cluster before it
// serves. Those nodes may still be running and serving.
const formerClusterWait = 3 * time.Second

// yield records that a related cluster serves instead of this node: a backup was restored on two nodes,
// or the original cluster has returned after a restore. That cluster has confirmed messages
// that this node lacks, so this node must not take over when that cluster's nodes restart. This node
// therefore does not serve until Choose is called, even after its own restart.
func (l *loop) yield() {
	undecided := !l.served && !l.yielded && !l.forced
	overtaken := l.chosen && undecided && l.n.seesSuccessorOf(l.former)
	if !overtaken && !l.mustGiveWay() {
		return
	}
	l.served, l.yielded, l.forced = false, true, false
	l.n.probation.Store(true)
	r := recoveryRecord{next: l.table.Cluster, former: l.former, yielded: true}
	l.n.writer.push(writeTask{call: func() error { return l.n.writeRecovery(r) }})
}

// serveAlone lets a recovered node serve, unless a node of the former cluster is reachable. Former
// members that appear later see this cluster and fence themselves.
func (l *loop) serveAlone() {
	l.yield()
	yielded := l.yielded && l.table.Replicas == 1 // a cluster that has grown needs no decision
	if !l.chosen || l.served || yielded || l.recoveryPending || l.leaderTerm == nil || l.hold != "" || link.Now()-l.electedAt < formerClusterWait || l.n.seesRelatedCluster() {
		return
	}
	l.served, l.yielded = true, false
	l.n.probation.Store(false)
	r := recoveryRecord{next: l.table.Cluster, served: true}
	l.n.writer.push(writeTask{call: func() error { return l.n.writeRecovery(r) }})
}
