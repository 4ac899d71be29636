package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
)

// A cluster that has lost a majority of its stores cannot confirm anything, and no
// vote can change that. A person may decide that one of the stores that are left
// goes on: it becomes that of a new cluster with one seat, with all that is in its
// log. The other nodes of the old cluster are strangers to it. See succession.go for
// what becomes of them.
//
// The file RESCUE says so. It has the new cluster's identity, 16 bytes, the former
// one's, 16 bytes, 1 when the node has served since, and 1 when it has yielded.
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
	// Unfinished is a file of a store that is still being made by a recovery. No node opens
	// such a store.
	Unfinished = "UNFINISHED"

	// Restoring is a directory in that of a store which is being made from a backup.
	Restoring = "restoring"

	// Leaving is a directory in that of a store which is being put aside, with what is put aside already.
	Leaving = "leaving"

	// Fresh stands behind a store's name in that of the store which a recovery makes beside it.
	Fresh = ".new"
	// Ready is what Unfinished says there when that store is to take the other one's place.
	Ready = "ready"
)

// Finished returns an error for a directory whose store is still being made or put aside, or whose
// former store is away and the new one not in its place yet. Nothing in it may be opened.
func Finished(fs vfs.FS, dir string) error {
	if _, err := fs.Stat(fs.PathJoin(dir, Leaving)); err == nil {
		return errors.New("a part of the store is put aside: quorate site follow was interrupted; repeat it")
	}
	_, err := fs.Stat(fs.PathJoin(dir, Unfinished))
	unfinished := err == nil
	if _, err := seat.LoadIdentity(fs, dir); isNotExist(err) {
		phase, err := readAll(fs, fs.PathJoin(dir+Fresh, Unfinished))
		_, restoring := fs.Stat(fs.PathJoin(dir, Restoring))
		unfinished = unfinished || err == nil && string(phase) == Ready || restoring == nil
	}
	if unfinished {
		return errors.New("the store is not finished: the command that makes it was interrupted; repeat it")
	}
	return nil
}

// ErrNoSurvivor is returned where this node cannot go on alone.
var ErrNoSurvivor = errors.New("this node cannot go on without the others")

// GoOn makes this node's store that of a new cluster from the next start, as Refound
// does. It does so only if nothing that was confirmed can be missing here: with two
// seats each confirmation was on both disks.
func (n *Node) GoOn() error {
	st := n.Status()
	switch {
	case st.Failed != nil:
		return fmt.Errorf("%w: it has failed: %w", ErrNoSurvivor, st.Failed)
	case st.Table == nil || !st.Founded:
		return fmt.Errorf("%w: it has no store", ErrNoSurvivor)
	case st.Table.Replicas != 2 || st.Joining != 0 || st.Role == Learner:
		return fmt.Errorf("%w: something that was confirmed may be on other disks only", ErrNoSurvivor)
	}
	former := st.Table.Cluster
	return n.writeRecovery(recoveryRecord{next: seat.Successor(former, time.Now()), former: former})
}

// Choose says that this node, which ran alone, has the messages that the cluster is to
// go on with. It serves at once, and takes in the others when they are empty.
func (n *Node) Choose() error {
	return n.do(func(l *loop) error {
		if !l.waitingToGrow() {
			return errors.New("this node does not wait for a decision")
		}
		if l.yielded { // it serves when no other node of its line runs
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

// rescued replaces the membership of the former cluster where a person decided so.
func (n *Node) applyRecovery(s startState) (startState, error) {
	r, err := n.readRecovery()
	if err != nil || r == nil || s.table == nil {
		return s, err
	}
	s.former, s.yielded = r.former, r.yielded && r.next == n.self.get().Cluster
	if r.next == s.table.Cluster {
		s.chosen, s.served = true, r.served
		return s, nil
	}
	ident := n.self.get()
	if ident.Cluster != r.next && r.former != s.table.Cluster {
		return s, nil // of an earlier life of this directory
	}
	ident.Cluster = r.next
	if err := n.saveIdentity(ident); err != nil {
		return s, err
	}
	s.conf = &pb.ConfState{Voters: []uint64{ident.ID}}
	s.table = &seat.Table{Cluster: ident.Cluster, Replicas: 1, Version: s.table.Version + 1,
		Seats: []seat.Seat{{Name: n.cfg.Seat, ID: ident.ID, Incarnation: ident.Incarnation}}}
	s.recoveryPending, s.chosen, s.served = true, true, r.served
	n.log.Warn("This node goes on alone, as a person decided", "cluster", fmt.Sprintf("%x", ident.Cluster))
	return s, nil
}

// keepRescue puts the new membership into the log, and with it into the state.
func (l *loop) commitRecovery() {
	if l.recoveryPending && l.confProposed <= l.commit {
		l.reconfigure(nextTable(l.table), change(pb.ConfChangeAddNode, uint64(l.id)))
	}
}

// lookout is how long a node that is to go on alone looks for nodes of the former
// cluster before it serves: they may live, and serve.
const formerClusterWait = 3 * time.Second

// yield notes that another node was made from the same former cluster and already serves, as after a
// restore on two nodes. That node has confirmed messages that this one lacks. So this one must not take
// over when that one restarts: it waits for Choose, also after its own restart.
func (l *loop) yield() {
	if !l.chosen || l.served || l.yielded || l.forced || !l.n.seesSuccessorOf(l.former) {
		return
	}
	l.yielded = true
	r := recoveryRecord{next: l.table.Cluster, former: l.former, yielded: true}
	l.n.writer.push(writeTask{call: func() error { return l.n.writeRecovery(r) }})
}

// serveAlone lets a node that a person chose serve, unless a node of the former
// cluster is there. Later ones do not matter any more: they are told, and heed it.
func (l *loop) serveAlone() {
	l.yield()
	if !l.chosen || l.served || l.yielded || l.recoveryPending || l.leaderTerm == nil || l.hold != "" || link.Now()-l.electedAt < formerClusterWait || l.n.seesRelatedCluster() {
		return
	}
	l.served = true
	l.n.probation.Store(false)
	r := recoveryRecord{next: l.table.Cluster, served: true}
	l.n.writer.push(writeTask{call: func() error { return l.n.writeRecovery(r) }})
}
