package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Stopped is a Source that reads the directory of a stopped node. It treats all log entries as
// committed, as a forced recovery from this store would. The node's data is not modified, but the node
// retains its log for the readers of Log.
type Stopped struct {
	*Keeper
	fs    vfs.FS
	dir   string
	tmp   string
	lock  io.Closer
	log   *wal.Log
	state *store.Store
}

// OpenStopped opens the store directory of a stopped node. version is the version of this program.
func OpenStopped(fsys vfs.FS, dir, version string) (_ *Stopped, err error) {
	identity, err := membership.LoadIdentity(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("%s is not a store directory: %w", dir, err)
	}
	s := &Stopped{fs: fsys, dir: dir, tmp: fsys.PathJoin(dir, "copies")} // if this process is killed, the node removes the directory at its next start
	if s.lock, err = disk.Lock(fsys, fsys.PathJoin(dir, lockFile)); err != nil {
		return nil, fmt.Errorf("%s is in use by a node: back up the running node, or stop it first (%w)", dir, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if err := fsys.RemoveAll(s.tmp); err != nil {
		return nil, err
	}
	for _, part := range []string{disk.LogDir, disk.StateDir} {
		if err := cloneDir(fsys, fsys.PathJoin(dir, part), fsys.PathJoin(s.tmp, part)); err != nil {
			return nil, err
		}
	}
	if s.log, err = wal.Open(fsys.PathJoin(s.tmp, disk.LogDir), wal.Options{FS: fsys}); err != nil {
		return nil, err
	}
	if s.state, err = store.Open(fsys.PathJoin(s.tmp, disk.StateDir), OfflineOptions(fsys)); err != nil {
		return nil, fmt.Errorf("%w\nif the store is damaged, use another node, or list its remaining messages with quorate store salvage %s --after 0", err, dir)
	}
	s.state.SetLog(Offline{s.log})
	if index, _, _ := s.state.Applied(); index == 0 { // the index is still empty, so all data is in the log
		index, term, membership, err := replica.Founding(fsys, dir)
		if err != nil {
			return nil, err
		}
		s.state.Settle(index, term, membership)
	}
	if err := replica.Align(s.log, s.state); err != nil {
		return nil, err
	}
	about := Shot{Node: identity.MemberName, Cluster: hex.EncodeToString(identity.Cluster[:]), Version: version}
	log := stoppedLog{Offline{s.log}, replica.StoredHistory(fsys, dir, s.log)}
	s.Keeper = NewKeeper(KeeperConfig{ // Dir is that of the node's own Keeper, so both have one list of readers
		FS: fsys, Dir: s.tmp, State: s.state, Log: log, About: func() Shot { return about },
		Near: func() bool { return true }, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
	})
	s.loadReaders()
	return s, nil
}

// Begin implements Source. It refuses a store that has lost data, because the remaining records would
// pass the verification. The receiver is a value, because a Stopped value is a Source too.
func (s Stopped) Begin(ctx context.Context) (Shot, error) {
	if err := s.checkComplete(); err != nil {
		return Shot{}, fmt.Errorf("%w\nback up another node, or start this node so that the cluster repairs it", err)
	}
	if s.log.LastIndex() == 0 {
		return Shot{}, fmt.Errorf("the store %s has not received the data of a cluster yet: back up another node", s.dir)
	}
	return s.Keeper.Begin(ctx)
}

// checkComplete returns an error if the log or the index has lost entries.
func (s *Stopped) checkComplete() error {
	_, err := replica.VerifyLog(s.fs, s.dir)
	if applied, _, _ := s.state.Applied(); err == nil && s.log.FirstIndex() > applied+1 {
		err = fmt.Errorf("the index ends at entry %d, but the log starts at entry %d", applied, s.log.FirstIndex())
	}
	if err != nil {
		return fmt.Errorf("the store %s has lost data: %w", s.dir, err)
	}
	return nil
}

// Close removes the temporary files and unlocks the directory.
func (s *Stopped) Close() error {
	var errs []error
	if s.state != nil {
		errs = append(errs, s.state.Close())
	}
	if s.log != nil {
		errs = append(errs, s.log.Close())
	}
	return errors.Join(append(errs, s.fs.RemoveAll(s.tmp), s.lock.Close())...)
}

// stoppedLog implements Log for a stopped node.
type stoppedLog struct {
	Offline
	history []byte // omits uncommitted entries, which a later master may replace
}

func (l stoppedLog) Committed(from wal.Index, maxBytes int) (es []wal.Entry, last wal.Index, err error) {
	if last = l.LastIndex(); from <= last {
		es, err = l.Entries(from, last+1, maxBytes)
	}
	return es, last, err
}

func (l stoppedLog) TermOf(i wal.Index) (uint64, error) { return l.Term(i) }
func (l stoppedLog) History() []byte                    { return l.history }
func (stoppedLog) KeepLog(wal.Index)                    {}

// cloneDir copies a directory recursively. Immutable files are hard-linked if possible.
func cloneDir(disk vfs.FS, from, to string) error {
	names, err := disk.List(from)
	if err != nil {
		return err
	}
	if err := disk.MkdirAll(to, 0o750); err != nil {
		return err
	}
	for _, name := range names {
		src, dst := disk.PathJoin(from, name), disk.PathJoin(to, name)
		info, err := disk.Stat(src)
		switch {
		case err != nil, name == "lost+found": // only root can read it
		case info.IsDir():
			err = cloneDir(disk, src, dst)
		case store.IsImmutable(name):
			err = vfs.LinkOrCopy(disk, src, dst)
		case name != lockFile:
			err = vfs.Copy(disk, src, dst)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Lost describes the data that one store has and another lacks.
type Lost struct {
	Entries  uint64        // number of log entries
	Messages []store.Newer // pending messages, by queue
}

// After returns the data that this store has beyond the log entry with index at. It refuses a store that has
// lost data, because the result would omit messages that other nodes may still have.
func (s *Stopped) After(ctx context.Context, at wal.Index) (l Lost, err error) {
	if err := s.checkComplete(); err != nil {
		return l, fmt.Errorf("%w\nuse another node of this site, or move the store away and list its remaining messages with quorate store salvage DIR --after 0", err)
	}
	last := s.log.LastIndex()
	if last <= at {
		return l, nil
	}
	l.Entries = uint64(last - at)
	if err := replica.Replay(s.log, s.state, last); err != nil {
		return l, err
	}
	dir := s.fs.PathJoin(s.tmp, "end")
	if _, _, _, err := s.state.Checkpoint(dir); err != nil {
		return l, err
	}
	l.Messages, err = store.NewerThan(ctx, s.fs, dir, at)
	return l, err
}
