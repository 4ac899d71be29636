package recovery

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Comparison holds the digests of several stores at the same log entry.
type Comparison struct {
	Index   wal.Index // the highest entry that any of the stores has recorded as committed
	Term    uint64
	Digests []Digest // in the order of the directories
}

// A Digest summarizes the queues, messages, scheduled messages and transactions of one store.
type Digest struct {
	Dir    string
	Behind bool // the log lacks the entry, and Sum is not set
	Sum    [sha256.Size]byte
}

// Compare computes the digests of stopped stores. It applies each log up to the highest committed entry,
// as a starting node does. It works on temporary clones and leaves the stores unchanged. After an error,
// the result holds the digests that were computed so far.
func Compare(fsys FS, dirs []string) (result Comparison, err error) {
	var clones []*clone
	defer func() {
		for _, c := range clones {
			c.remove()
		}
	}()
	for _, dir := range dirs {
		c, err := newClone(fsys, dir)
		if err == nil {
			clones = append(clones, c)
			err = c.openLog()
		}
		if err != nil {
			return result, fmt.Errorf("%s: %w", dir, err)
		}
		for _, other := range clones[:len(clones)-1] {
			if common, conflict := replica.CompareLogs(fsys, [2]string{other.original, dir}, [2]*wal.Log{other.log, c.log}); conflict {
				return result, fmt.Errorf("the stores differ: %s and %s have diverged, and each may have confirmed messages that the other lacks. "+
					"To list them, run: quorate store salvage DIR --after %v", other.original, dir, landmark(fsys, dir, c.log, common))
			}
		}
	}
	if result.Index, result.Term, err = highestCommitted(clones); err != nil {
		return result, err
	}
	for _, c := range clones {
		d := Digest{Dir: c.original}
		if term, err := c.log.Term(result.Index); err != nil || term != result.Term {
			d.Behind = true
		} else if d.Sum, err = backup.DigestAt(fsys, filepath.Join(c.dir, disk.StateDir), c.log, result.Index); err != nil {
			return result, fmt.Errorf("%s: %w", c.original, err)
		}
		result.Digests = append(result.Digests, d)
	}
	return result, nil
}

// landmark returns the landmark of an entry of the member's store in dir. log is a copy of its log.
func landmark(disk FS, dir string, log *wal.Log, at wal.Index) replica.Landmark {
	return replica.LandmarkAt(log, replica.StoredHistory(disk, dir, log), at)
}

// highestCommitted returns the highest entry that any of the logs has recorded as committed.
func highestCommitted(clones []*clone) (index wal.Index, term uint64, err error) {
	for _, c := range clones {
		if commit := c.log.State().Commit; commit > index {
			if term, err = c.log.Term(commit); err != nil {
				return 0, 0, fmt.Errorf("%s: entry %d: %w", c.original, commit, err)
			}
			index = commit
		}
	}
	return index, term, nil
}

// A State is a temporary clone of a stopped store.
type State struct {
	*store.Store
	Log *wal.Log

	clone *clone
}

// Usage is like store.Store.Usage, but Messages omits the broker's own records.
func (s *State) Usage() store.Usage {
	u := s.Store.Usage()
	u.Messages = pending(s.Store)
	return u
}

// Discard closes and deletes the clone.
func (s *State) Discard() {
	_ = s.Close() // nothing needs to be flushed
	s.clone.remove()
}

// OpenState opens a temporary clone of a stopped store, and replays its log up to an entry or to its end.
// The replay is incomplete if the store has failed or the log is corrupt. The caller must discard the result.
func OpenState(fsys FS, dir string, at wal.Index) (*State, error) {
	c, err := newClone(fsys, dir)
	if err != nil {
		return nil, err
	}
	options := backup.OfflineOptions(fsys)
	options.Peers, options.Expendable = noPeers, true
	s, err := store.Open(filepath.Join(c.dir, disk.StateDir), options)
	if err != nil {
		c.remove()
		return nil, err
	}
	if err = c.openLog(); errors.Is(err, wal.ErrCorrupt) {
		index, term, _ := s.Applied()
		damaged := Store{damagedLog: filepath.Join(dir, disk.LogDir)}
		c.log, err = damaged.openLog(fsys, filepath.Join(c.dir, disk.LogDir), max(index, 1), max(term, 1)) // the bootstrap has no log entry
	}
	if err == nil {
		err = replica.Align(c.log, s)
	}
	if err == nil {
		s.SetLog(backup.Offline{Log: c.log})
		err = replica.Replay(c.log, s, min(at, c.log.LastIndex()))
	}
	state := &State{s, c.log, c}
	if err != nil {
		state.Discard()
		return nil, err
	}
	return state, nil
}

// A clone is a temporary copy of a stopped node's store. It can be opened without changing the original.
type clone struct {
	disk          FS
	original, dir string
	log           *wal.Log
}

// newClone copies a store into a temporary subdirectory of the store. The index tables are nearly all
// of the data and are hard-linked, so the clone needs little space.
func newClone(fsys FS, original string) (*clone, error) {
	c := &clone{disk: fsys, original: original, dir: filepath.Join(original, disk.ClonePrefix+rand.Text()[:disk.CloneIDLength])}
	if err := mkdir(fsys, c.dir, 0o700); err != nil {
		return nil, err
	}
	if err := cloneData(fsys, original, c.dir); err != nil {
		return nil, errors.Join(err, fsys.RemoveAll(c.dir))
	}
	return c, nil
}

func (c *clone) openLog() (err error) {
	c.log, err = wal.Open(filepath.Join(c.dir, disk.LogDir), wal.Options{FS: c.disk})
	return err
}

func (c *clone) remove() {
	if c.log != nil {
		_ = c.log.Close()
	}
	_ = c.disk.RemoveAll(c.dir)
}
