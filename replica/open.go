package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

// dirStaging holds the snapshot that is being received; kept, so that a transfer can go on.
const dirStaging = "staging"

// start is what raft begins with.
type startState struct {
	applied         wal.Index
	table           *seat.Table // nil: no cluster yet
	conf            *pb.ConfState
	recoveryPending bool     // table and conf are not in the state yet
	chosen          bool     // a person decided that this node goes on with what it has, see rescue.go
	served          bool     // … and it has served since
	yielded         bool     // … or it has seen another such node serve
	former          [16]byte // the cluster that its store is from
}

// self is this node's identity, and what it remembers of others'.
type self struct {
	mu       sync.Mutex
	identity seat.Identity
	orphaned bool     // no member of a cluster, but the Machine has the state of one
	former   [16]byte // which one that is; zero: not known
	seen     map[ID]uint64
}

func (s *self) get() seat.Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.identity
}

func (s *self) id() ID { return ID(s.get().ID) }

// recover finds out what an earlier run left: nothing, a member of a cluster,
// an unfinished founding or installation, or one that may have forgotten what
// it acknowledged. The last never speaks under its old identity again: it keeps
// its files, takes a new identity, and is caught up like an empty node [M4].
func (n *Node) loadState() (startState, error) {
	if err := n.fs.RemoveAll(n.path(storedir.Snapshot)); err != nil {
		return startState{}, err
	}
	if err := n.openIdentity(); err != nil {
		return startState{}, err
	}
	if err := n.openPeers(); err != nil {
		return startState{}, err
	}
	s, err := n.openMember()
	var lost *lostLogError
	if errors.As(err, &lost) {
		n.log.Error("This node may have forgotten what it acknowledged: it keeps its files, takes a new identity and will be caught up", "reason", lost.reason, "identity", idText(n.self.id()))
		s, err = n.resetIdentity()
	}
	if err == nil {
		n.self.mu.Lock()
		index, _, membership := n.cfg.Machine.Applied()
		n.self.orphaned = s.table == nil && (index > 0 || LostLog(n.fs, n.cfg.Dir) != "")
		if n.self.orphaned && index > 0 {
			n.self.former, _ = ClusterOf(membership) // what is damaged is of no use, either
		}
		n.self.mu.Unlock()
	}
	return s, err
}

// amnesia is why a node may not go on under its identity.
type lostLogError struct{ reason string }

func (a *lostLogError) Error() string { return "acknowledged entries may be lost: " + a.reason }

func lostLogf(format string, args ...any) error {
	return &lostLogError{fmt.Sprintf(format, args...)}
}

// openMember opens the log and checks it against identity and state.
func (n *Node) openMember() (startState, error) {
	log, err := n.openLog()
	if errors.Is(err, wal.ErrCorrupt) {
		return startState{}, lostLogf("%v", err)
	}
	if err != nil {
		return startState{}, err
	}
	n.wal = log
	if err := n.finishInstall(); err != nil {
		return startState{}, err
	}
	founding, err := n.resumeBootstrap()
	if err != nil {
		return startState{}, err
	}
	index, term, membership := n.cfg.Machine.Applied()
	switch last := log.LastIndex(); {
	case n.self.get().Cluster == [16]byte{}:
		if last > 0 {
			return startState{}, lostLogf("a log up to index %d without a cluster", last)
		}
		return startState{conf: &pb.ConfState{}}, nil
	case last == 0 || raft.IsEmptyHardState(hardState(log.State())):
		return startState{}, lostLogf("the log is missing")
	case index == 0 && founding != nil && log.FirstIndex() <= 2:
		index, term, membership = bootstrapIndex, bootstrapTerm, founding
		n.cfg.Machine.Settle(index, term, membership)
	}
	return n.checkLog(index, term, membership)
}

// checkLog sees to it that the log goes on where the state ends.
func (n *Node) checkLog(index wal.Index, term uint64, membership []byte) (startState, error) {
	if index == 0 {
		return startState{}, lostLogf("the state is missing")
	}
	if t, err := n.wal.Term(index); err != nil || t != term {
		return startState{}, lostLogf("the state is at index %d, term %d, and the log, from %d to %d, does not have it", index, term, n.wal.FirstIndex(), n.wal.LastIndex())
	}
	conf, table, err := decodeMembership(membership)
	if err != nil {
		return startState{}, lostLogf("the membership in the state: %v", err)
	}
	s, err := n.applyRecovery(startState{applied: index, table: table, conf: conf})
	if err == nil && !isMember(s.conf, n.self.id()) {
		return startState{}, lostLogf("this identity was replaced")
	}
	return s, err
}

func isMember(c *pb.ConfState, id ID) bool {
	for _, set := range [][]uint64{c.GetVoters(), c.GetLearners(), c.GetVotersOutgoing(), c.GetLearnersNext()} {
		for _, v := range set {
			if v == uint64(id) {
				return true
			}
		}
	}
	return false
}

func hardState(st wal.State) *pb.HardState {
	c := uint64(st.Commit)
	return &pb.HardState{Term: &st.Term, Vote: &st.Vote, Commit: &c}
}

// openLog opens the log. Where it is much longer than a segment, the files of
// those that go are used again.
func (n *Node) openLog() (*wal.Log, error) {
	l := n.cfg.Limits
	return wal.Open(n.path(storedir.Log), wal.Options{FS: n.fs, SegmentSize: l.SegmentBytes, Recycle: l.LogBytes >= 4*l.SegmentBytes})
}

// reborn puts the log aside and makes a new identity. The new identity comes
// last: until it is durable the old one finds its log missing, and is reborn.
func (n *Node) resetIdentity() (startState, error) {
	if n.wal != nil {
		if err := n.wal.Close(); err != nil {
			n.log.Warn("Closing the log", "error", err)
		}
		n.wal = nil // in case it cannot be opened anew
	}
	for _, name := range []string{storedir.Log, fileBootstrap, fileInstall, fileRecovery, fileSucceeded} {
		if err := n.moveAside(name); err != nil {
			return startState{}, err
		}
	}
	if err := durable.SyncDir(n.fs, n.cfg.Dir); err != nil {
		return startState{}, err
	}
	ident := seat.NewIdentity(n.cfg.Seat)
	if err := n.saveIdentity(ident); err != nil {
		return startState{}, err
	}
	log, err := n.openLog()
	if err != nil {
		return startState{}, err
	}
	n.wal = log
	n.log.Warn("This node has a new identity", "identity", idText(n.self.id()))
	return startState{conf: &pb.ConfState{}}, nil
}

// aside renames a file or directory that is kept for a person to look at.
func (n *Node) moveAside(name string) error {
	for i := 1; ; i++ {
		to := n.path(fmt.Sprintf("%s.lost-%d", name, i))
		if _, err := n.fs.Stat(to); err == nil {
			continue
		}
		err := n.fs.Rename(n.path(name), to)
		if isNotExist(err) {
			return nil
		}
		return err
	}
}

// LostLog returns the last log with entries that a node has put aside in dir, because it was
// damaged, and "" if there is none. It may have what is nowhere else.
func LostLog(fs vfs.FS, dir string) string {
	all := listMovedAside(fs, dir, storedir.Log)
	for _, path := range slices.Backward(all) {
		// A node that died before it had its new identity has put an empty one aside behind it.
		// And there may be somebody else's directory of that name.
		if r, err := wal.Verify(fs, path); r.Entries > 0 || err != nil {
			return path
		}
	}
	return ""
}

// asides returns what was put aside under a name, the last one last.
func listMovedAside(fs vfs.FS, dir, name string) (all []string) {
	for i := 1; ; i++ {
		path := fs.PathJoin(dir, fmt.Sprintf("%s.lost-%d", name, i))
		if _, err := fs.Stat(path); err != nil {
			return all
		}
		all = append(all, path)
	}
}

func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// openPeers reads the remembered incarnations. Without the file nothing is
// remembered.
func (n *Node) openPeers() error {
	n.incarnations.n = n
	n.self.seen = make(map[ID]uint64)
	b, err := n.readMeta(filePeers)
	if errors.Is(err, errDamaged) {
		return n.moveAside(filePeers)
	}
	if err != nil {
		return err
	}
	for d := (decoder{b: b}); len(d.b) > 0; {
		id, incarnation := ID(d.uvarint()), d.uvarint()
		if !d.bad {
			n.self.seen[id] = incarnation
		}
	}
	return nil
}

// savePeers writes the remembered incarnations. What cannot be written is
// remembered until the process ends, so that is no reason to fail.
func (n *Node) savePeers() error {
	n.self.mu.Lock()
	var b []byte
	for id, incarnation := range n.self.seen {
		b = binary.AppendUvarint(b, uint64(id))
		b = binary.AppendUvarint(b, incarnation)
	}
	n.self.mu.Unlock()
	if err := n.writeMeta(filePeers, b); err != nil {
		n.log.Warn("The starts of other nodes are remembered until this process ends only", "error", err)
	}
	return nil
}
