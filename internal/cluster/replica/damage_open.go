package replica

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	dirRebuilt = "log.new"     // the readable part of a damaged log, while it is being copied
	dirDamaged = "log.damaged" // damaged logs, until the node has caught up
)

// checkWatermark checks that the log has not lost its end, and restores its term and vote. The
// watermark may be ahead of an intact log in these two, because both files are flushed in parallel.
func (n *Node) checkWatermark() error {
	m, st := n.mark.get(), n.wal.State()
	if last := lastPosition(n.wal); last.Term >= m.Term && last.Term > m.Flushed.Term {
		m.Flushed = last // the log is newer, and a start without a watermark may have replaced the recorded entry
	}
	if term, err := n.wal.Term(m.Flushed.Index); !errors.Is(err, wal.ErrCompacted) && (err != nil || term != m.Flushed.Term) {
		return lostLogf("%v", shortLog(n.wal.LastIndex(), m.Flushed))
	}
	if m.Term > st.Term || m.Term == st.Term && st.Vote == 0 {
		return n.wal.Append(&wal.State{Term: m.Term, Vote: m.Vote}, nil)
	}
	return nil
}

// expectsWatermark reports whether the identity id may have lost its watermark. Only the store of an earlier
// release has none. Such a store has no TERMS. Its file PEERS lists only other nodes, and is missing only if there
// are none.
func (n *Node) expectsWatermark(id ID, hasPeers bool) bool {
	_, markErr := n.readWatermark()
	seen, peersErr := n.readPeers()
	terms, _ := n.readMeta(fileTerms) // VerifyFiles reports the error
	ownTerms := terms != nil && ID((&varint.Reader{B: terms}).Uvarint()) == id
	return errors.Is(markErr, errDamaged) || errors.Is(peersErr, errDamaged) || seen[id] != 0 || ownTerms || hasPeers && len(seen) == 0
}

// foundedWithPeers reports whether this node bootstrapped the given cluster with other nodes. It does not need
// the Machine's state. A recovered store has the record of its former cluster.
func (n *Node) foundedWithPeers(cluster [16]byte) bool {
	_, _, initial, _ := Founding(n.fs, n.cfg.Dir) // VerifyFiles reports the error
	_, t, err := decodeMembership(initial)
	return err == nil && t.Cluster == cluster && len(t.Members) > 1
}

func shortLog(last wal.Index, flushed Position) error {
	return fmt.Errorf("%w: it ends at entry %d, but entry %d of term %d had been flushed", wal.ErrCorrupt, last, flushed.Index, flushed.Term)
}

// VerifyLog is like wal.Verify for the log of the store in dir, but also detects that the log has lost
// its end or may have. No node may have the store open.
func VerifyLog(fs vfs.FS, dir string) (wal.Report, error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	r, err := wal.Verify(fs, n.path(disk.LogDir))
	if err != nil {
		return r, err
	}
	m, _ := n.readWatermark() // VerifyFiles reports the error
	ident, _ := n.loadIdentity(m)
	record, _ := n.readMeta(fileBootstrap)
	bootstrapping := len(record) > 0 && record[0] == bootstrapPending // the identity is written before the log

	if r.Last == 0 && !bootstrapping { // the watermark shows nothing after a new identity, and an old store has none
		if ident.ID == 0 || ident.Cluster != [16]byte{} { // a standby has no identity
			return r, fmt.Errorf("%w: it is empty", wal.ErrCorrupt)
		}
		if lost := LostLog(fs, dir); lost != "" {
			return r, fmt.Errorf("%w: the node has moved it to %s", wal.ErrCorrupt, lost)
		}
		if hasLostLog(fs, dir) {
			return r, fmt.Errorf("%w: it is empty, although the node has belonged to a cluster", wal.ErrCorrupt)
		}
	}
	if ident.ID != 0 && ident.ID != m.ID {
		if n.expectsWatermark(ID(ident.ID), n.foundedWithPeers(ident.Cluster)) {
			return r, fmt.Errorf("%w: its end cannot be checked, because %s is damaged or missing", wal.ErrCorrupt, fileWatermark)
		}
		return r, nil
	}
	if want := later(m.Flushed, m.Lost); (Position{r.Term, r.Last}).Less(want) {
		return r, shortLog(r.Last, want)
	}
	if m.Unknown {
		return r, fmt.Errorf("%w: it may have lost entries after entry %d, and the node has not caught up since", wal.ErrCorrupt, r.Last)
	}
	return r, nil
}

// VerifyFiles returns an error for each damaged or missing metadata file of the store in dir. A store
// without an identity and a watermark is valid, because a standby has no identity.
func VerifyFiles(fs vfs.FS, dir string) (problems []error) {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	m, markErr := n.readWatermark()
	ident, err := membership.LoadIdentity(fs, dir)
	if err != nil && (!isNotExist(err) || m.ID != 0) {
		problems = append(problems, err)
	}
	if markErr == nil && m.ID == 0 && n.expectsWatermark(ID(ident.ID), n.foundedWithPeers(ident.Cluster)) {
		problems = append(problems, fmt.Errorf("%s is missing", n.path(fileWatermark)))
	}
	for _, name := range metaFiles() {
		if _, err := n.readMeta(name); err != nil {
			problems = append(problems, err)
		}
	}
	return problems
}

// rebuildLog replaces the log by its readable entries that follow the Machine's state. The node keeps
// its identity. stopped is the watermark's field as the last run left it.
//
// The damage is recorded first. After a crash at any later step, the next Open rebuilds the log again.
// A standalone node cannot get entries back, so rebuildLog returns cause if it may have lost any.
func (n *Node) rebuildLog(cause *lostLogError, stopped bool) (startState, error) {
	n.closeLog()
	index, term, _ := n.cfg.Machine.Applied()
	if index == 0 {
		if i, t, initial, err := Founding(n.fs, n.cfg.Dir); err == nil && i > 0 {
			if c, _ := ClusterOf(initial); c == n.self.get().Cluster {
				index, term = i, t
			}
		}
	}
	old, fresh := n.path(disk.LogDir), n.path(dirRebuilt)
	if err := n.fs.RemoveAll(fresh); err != nil {
		return startState{}, err
	}
	last, err := wal.Salvage(n.fs, old, fresh, index, term)
	if err != nil {
		return startState{}, err
	}
	m := n.mark.get()
	m.Damaged, m.Lost, m.Unknown = true, later(m.Lost, m.Flushed), m.Unknown || !stopped && !cause.logIntact
	if !stopped {
		i, t, err := wal.LastReadable(n.fs, old)
		if err != nil {
			return startState{}, err
		}
		m.Lost = later(m.Lost, Position{t, i})
	}
	if n.cfg.Replicas == 1 && (m.Unknown || last < m.Lost.Index) {
		return startState{}, errors.Join(cause, n.fs.RemoveAll(fresh))
	}
	n.log.Error("The store is damaged: this node keeps the readable part of its log and will get the rest from the other nodes",
		"reason", cause.reason, "readable", last, "flushed", m.Lost.Index)
	n.mark.update(func(w *watermark) { *w = m })
	if err := errors.Join(n.mark.save(), n.savePeers()); err != nil {
		return startState{}, err
	}
	if err := n.swapLog(); err != nil {
		return startState{}, err
	}
	n.mark.update(func(m *watermark) { m.Flushed = Position{} })
	return n.openMember()
}

// swapLog moves the log into dirDamaged and puts the rebuilt log in its place.
func (n *Node) swapLog() error {
	if err := disk.MakePrivateDir(n.fs, n.path(dirDamaged)); err != nil {
		return err
	}
	aside := n.path(dirDamaged, fmt.Sprint(n.self.get().Incarnation))
	if err := n.fs.Rename(n.path(disk.LogDir), aside); err != nil {
		return err
	}
	if err := disk.SyncDir(n.fs, n.path(dirDamaged)); err != nil {
		return err
	}
	if err := n.fs.Rename(n.path(dirRebuilt), n.path(disk.LogDir)); err != nil {
		return err
	}
	return n.removeMeta(fileInstall) // also flushes the directory
}

// resumeSwap puts the rebuilt log in place if swapLog was interrupted between its renames.
func (n *Node) resumeSwap() error {
	if _, err := n.fs.Stat(n.path(disk.LogDir)); !isNotExist(err) || !n.mark.get().Damaged {
		return nil
	}
	if err := n.fs.Rename(n.path(dirRebuilt), n.path(disk.LogDir)); err != nil && !isNotExist(err) {
		return err
	}
	return disk.SyncDir(n.fs, n.cfg.Dir)
}

// beginWatermark saves the watermark of this run. It then lists this node in its own PEERS file, for
// expectsWatermark.
func (n *Node) beginWatermark() error {
	st, last := n.wal.State(), lastPosition(n.wal)
	if err := n.wal.Sync(); err != nil {
		return err
	}
	n.mark.update(func(m *watermark) { m.Term, m.Vote, m.Flushed, m.Stopped = st.Term, st.Vote, last, false })
	if err := n.mark.save(); err != nil {
		return err
	}
	if !n.mark.get().Damaged {
		n.removeDamagedLogs()
	}
	n.self.seen[n.self.id()] = 1
	return n.savePeers()
}

func (n *Node) removeDamagedLogs() {
	if err := n.fs.RemoveAll(n.path(dirDamaged)); err != nil {
		n.log.Warn("Cannot remove the damaged log", "error", err)
	}
}
