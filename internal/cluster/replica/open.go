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

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

const dirStaging = disk.StagingDir

// startState is the state from which raft starts.
type startState struct {
	applied         wal.Index
	table           *membership.Table // nil if the node belongs to no cluster
	conf            *pb.ConfState
	recoveryPending bool     // table and conf are not yet stored in the Machine
	chosen          bool     // an operator chose this node's store for a recovery; see recover_force.go
	served          bool     // the chosen node has served since the recovery
	yielded         bool     // the chosen node saw another recovered node serve
	termLost        bool     // the node may have forgotten its latest term
	former          [16]byte // the cluster that the recovered store came from
}

// hasPeers reports whether the membership has other nodes. Learners count, because the log may have made
// them voters.
func (s startState) hasPeers() bool {
	return len(s.conf.GetVoters())+len(s.conf.GetLearners()) > 1 || len(s.conf.GetVotersOutgoing()) > 1
}

// self holds this node's identity and the incarnations of its peers.
type self struct {
	mu       sync.Mutex
	identity membership.Identity
	orphaned bool     // the node is not a member, but has data from a cluster
	former   [16]byte // the cluster of the orphaned data; zero if unknown
	seen     map[ID]uint64
}

func (s *self) get() membership.Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.identity
}

func (s *self) id() ID { return ID(s.get().ID) }

// loadState examines the files of an earlier run. It finds an empty directory, a cluster member, an
// unfinished bootstrap or snapshot installation, or a node that may have lost acknowledged entries.
// In the last case the node rebuilds its log if its watermark is intact. Otherwise it must never use
// its old identity again. It keeps its files, takes a new identity, and catches up like an empty node [M4].
func (n *Node) loadState() (startState, error) {
	if err := n.fs.RemoveAll(n.path(disk.SnapshotDir)); err != nil {
		return startState{}, err
	}
	mark, err := n.openIdentity()
	if err != nil {
		return startState{}, err
	}
	if err := n.openPeers(); err != nil {
		return startState{}, err
	}
	if err := n.resumeSwap(); err != nil {
		return startState{}, err
	}
	member := n.self.get().Cluster != [16]byte{}
	s, err := n.openMember()
	switch lost, isLost := errors.AsType[*lostLogError](err); {
	case !member:
	case isLost && !lost.replaced && mark.ID != 0:
		s, err = n.rebuildLog(lost, mark.Stopped)
	case err == nil && mark.ID == 0 && n.expectsWatermark(n.self.id(), s.hasPeers()):
		n.log.Error("A damaged or missing file keeps this node from checking that its log is complete", "file", n.path(fileWatermark))
		s.termLost = n.cfg.Replicas > 1 || s.hasPeers()
		n.mark.update(func(m *watermark) { m.Damaged, m.Unknown = s.termLost, s.termLost })
	}
	if lost, ok := errors.AsType[*lostLogError](err); ok {
		if n.cfg.Replicas == 1 && isUnreadable(lost.cause) {
			return s, fmt.Errorf("%w; no other node has a copy: repair the disk, or copy the store to another one", lost.cause)
		}
		n.log.Error("This node may have lost acknowledged entries: it keeps its files, takes a new identity and will resynchronize from the master", "reason", lost.reason, "identity", idText(n.self.id()))
		s, err = n.resetIdentity()
	}
	if err != nil {
		return s, err
	}
	index, term, membership := n.cfg.Machine.Applied()
	n.self.orphaned = s.table == nil && (index > 0 || n.mark.get().Damaged || hasLostLog(n.fs, n.cfg.Dir))
	if n.self.orphaned && index > 0 {
		n.self.former, _ = ClusterOf(membership) // a damaged membership leaves the cluster unknown
	}
	n.history.add(n.readHistory(n.wal, n.mark.get())...)
	n.history.add(spanAt(Position{term, index}))
	return s, n.beginWatermark()
}

// lostLogError explains why a node must not continue with its log.
type lostLogError struct {
	reason    string
	cause     error // of opening the log; may be nil
	logIntact bool  // only the Machine's state is lost
	replaced  bool  // the node must not continue under its identity either
}

func (a *lostLogError) Error() string { return "acknowledged entries may be lost: " + a.reason }

func lostLogf(format string, args ...any) error {
	return &lostLogError{reason: fmt.Sprintf(format, args...)}
}

// openMember opens the log and checks it against the identity and the Machine's state.
func (n *Node) openMember() (startState, error) {
	log, err := n.openLog()
	if errors.Is(err, wal.ErrCorrupt) {
		return startState{}, &lostLogError{reason: err.Error(), cause: err}
	}
	if err != nil {
		return startState{}, err
	}
	n.wal = log
	if err := n.checkWatermark(); err != nil {
		return startState{}, err
	}
	if err := n.finishInstall(); err != nil {
		return startState{}, err
	}
	initial, err := n.resumeBootstrap()
	if err != nil {
		return startState{}, err
	}
	index, term, membership := n.cfg.Machine.Applied()
	if had := n.mark.get().State; index < had { // harmless if the log has the entries, but the disk is suspect
		n.log.Warn("The index of the store has lost flushed data", "entry", uint64(index), "expected", uint64(had))
	}
	switch last := log.LastIndex(); {
	case n.self.get().Cluster == [16]byte{}:
		if last > 0 {
			return startState{}, lostLogf("the log has entries up to index %d, but the node belongs to no cluster", last)
		}
		return startState{conf: &pb.ConfState{}}, nil
	case last == 0 && index == 0 && n.mark.get().Damaged:
		return startState{conf: &pb.ConfState{}}, nil // the node waits for a snapshot
	case last == 0 || raft.IsEmptyHardState(hardState(log.State())):
		return startState{}, lostLogf("the log is missing")
	case index == 0 && initial != nil && log.FirstIndex() <= 2:
		index, term, membership = bootstrapIndex, bootstrapTerm, initial
		n.cfg.Machine.Settle(index, term, membership)
	}
	return n.checkLog(index, term, membership)
}

// checkLog checks that the log continues where the Machine's state ends.
func (n *Node) checkLog(index wal.Index, term uint64, membership []byte) (startState, error) {
	if index == 0 || index+1 < n.wal.FirstIndex() {
		return startState{}, &lostLogError{reason: "the state is missing, or older than the log", logIntact: true}
	}
	if t, err := n.wal.Term(index); err != nil || t != term {
		return startState{}, lostLogf("the state is at index %d, term %d, but the log (entries %d to %d) does not contain that entry", index, term, n.wal.FirstIndex(), n.wal.LastIndex())
	}
	conf, table, err := decodeMembership(membership)
	if err != nil {
		return startState{}, lostLogf("membership in the state: %v", err)
	}
	s, err := n.applyRecovery(startState{applied: index, table: table, conf: conf})
	if err != nil || isMember(s.conf, n.self.id()) {
		return s, err
	}
	// A replaced node can become a member again, and only the log may have that change.
	latest, err := MemberTable(n.fs, n.cfg.Dir, n.wal, index, membership)
	if err == nil && (latest.Cluster != table.Cluster || latest.Member(uint64(n.self.id())) == nil) {
		return startState{}, &lostLogError{reason: "this node was replaced by another member", replaced: true}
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

// openLog opens the log. Segment files are recycled if the log is much larger than one segment.
func (n *Node) openLog() (*wal.Log, error) {
	l := n.cfg.Limits
	return wal.Open(n.path(disk.LogDir), wal.Options{FS: n.fs, SegmentSize: l.SegmentBytes, CacheBytes: l.CacheBytes, Recycle: l.LogBytes >= 4*l.SegmentBytes})
}

func (n *Node) closeLog() {
	if n.wal != nil {
		if err := n.wal.Close(); err != nil {
			n.log.Warn("Cannot close the log", "error", err)
		}
		n.wal = nil // in case the new log cannot be opened
	}
}

// resetIdentity moves the log aside and creates a new identity. The identity is written last. If
// the node crashes before that, it restarts under the old identity, finds its log missing, and runs
// the reset again.
func (n *Node) resetIdentity() (startState, error) {
	n.closeLog()
	if err := n.moveLogAside(); err != nil {
		return startState{}, err
	}
	ident := membership.NewIdentity(n.cfg.MemberName)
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

// moveLogAside durably moves aside the log and the records that a new identity must not inherit.
func (n *Node) moveLogAside() error {
	for _, name := range []string{disk.LogDir, fileBootstrap, fileInstall, fileRecovery, dirDamaged} {
		if err := n.moveAside(name); err != nil {
			return err
		}
	}
	return disk.SyncDir(n.fs, n.cfg.Dir)
}

// moveAside renames a file or directory to name.lost-N, so that an operator can inspect it.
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

// LostLog returns the path of the latest non-empty log in dir that a node moved aside as damaged,
// or "" if there is none. That log may contain the only copy of some entries.
func LostLog(fs vfs.FS, dir string) string {
	all := listMovedAside(fs, dir, disk.LogDir)
	for _, path := range slices.Backward(all) {
		// Skip empty logs. A node that crashed before it saved its new identity moves an empty log
		// aside at its next start. An unrelated directory may also happen to have such a name.
		if r, err := wal.Verify(fs, path); r.Entries > 0 || err != nil {
			return path
		}
	}
	return ""
}

// hasLostLog reports whether a node has moved a log in dir aside. Even an empty one shows that the node may have
// confirmed entries, because it replaces a missing log. If the identity was missing too, only the bootstrap record shows that.
func hasLostLog(fs vfs.FS, dir string) bool {
	return len(listMovedAside(fs, dir, disk.LogDir))+len(listMovedAside(fs, dir, fileBootstrap)) > 0
}

// listMovedAside returns the paths that moveAside created for name, oldest first.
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

// openPeers loads the saved incarnations of the peers. The file is optional.
func (n *Node) openPeers() (err error) {
	n.incarnations.n = n
	if n.self.seen, err = n.readPeers(); errors.Is(err, errDamaged) {
		n.log.Warn("Rewriting a damaged or missing file", "file", n.path(filePeers))
		return nil // beginWatermark rewrites it
	}
	return err
}

func (n *Node) readPeers() (map[ID]uint64, error) {
	seen := make(map[ID]uint64)
	b, err := n.readMeta(filePeers)
	for d := (varint.Reader{B: b}); len(d.B) > 0; {
		if id, incarnation := ID(d.Uvarint()), d.Uvarint(); !d.Bad {
			seen[id] = incarnation
		}
	}
	return seen, err
}

// savePeers saves the incarnations of the peers. A write error does not fail the node, because the
// incarnations stay in memory until the process exits.
//
// A program that knows no watermark would take a damaged or diverged store for intact. The version of
// this file keeps it from opening such a store.
func (n *Node) savePeers() error {
	version := byte(metaVersion)
	if diverged, _ := n.hasMarker(fileDiverged); diverged || errors.Is(n.failure(), ErrDiverged) || n.mark.get().Damaged {
		version = guardVersion
	}
	n.self.mu.Lock()
	var b []byte
	for id, incarnation := range n.self.seen {
		b = binary.AppendUvarint(b, uint64(id))
		b = binary.AppendUvarint(b, incarnation)
	}
	n.self.mu.Unlock()
	if err := n.writeMetaVersion(filePeers, version, b); err != nil {
		n.log.Warn("Cannot save the incarnations of the peers: they will be lost at the next restart", "error", err)
	}
	return nil
}
