package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// The functions in this file read and install checkpoints that leave the node, for a backup or a
// standby site. Most of them need no open Store.

// CheckpointBeside creates a checkpoint in the background. Unlike Checkpoint, it does not block
// Apply while it waits for a generation that is being written. It tolerates a concurrent Restore.
func (s *Store) CheckpointBeside(ctx context.Context, dir string) (applied wal.Index, term uint64, membership []byte, err error) {
	for {
		s.mu.RLock()
		busy, retired := s.mu.closing != nil, s.retired
		s.mu.RUnlock()
		if !busy {
			applied, term, membership, err = s.Checkpoint(dir)
			if errors.Is(err, errReplaced) {
				continue // retry with the restored state
			}
			return applied, term, membership, err
		}
		select {
		case <-retired:
		case <-ctx.Done():
			return 0, 0, nil, ctx.Err()
		case <-s.failing:
			return 0, 0, nil, s.stopReason()
		case <-s.closing:
			return 0, 0, nil, ErrClosed
		}
	}
}

// A Summary describes the contents of a checkpoint.
type Summary struct {
	Applied       wal.Index `json:"applied"`
	Term          uint64    `json:"term"`
	Queues        int       `json:"queues"` // includes topics
	Subscriptions int       `json:"subscriptions"`
	Messages      uint64    `json:"messages"` // pending messages
	Bytes         uint64    `json:"bytes"`    // size of their headers and bodies
	Scheduled     uint64    `json:"scheduled"`
}

// Summarize describes the contents of the checkpoint in dir. If verify is set, it also checks every
// record and table, and writes the problems to w, as Verify does.
func Summarize(ctx context.Context, fs vfs.FS, dir string, verify bool, w io.Writer) (Summary, error) {
	meta, err := readCheckpointMeta(fs, dir)
	if err != nil {
		return Summary{}, fmt.Errorf("checkpoint: %w", err)
	}
	ix, po := newIndex(fs, dir, Options{FS: noLockFS{fs}}.withDefaults(), func(error) {})
	po.ReadOnly = true
	if err := ix.open(dir, po); err != nil {
		return Summary{}, fmt.Errorf("checkpoint: %w", err)
	}
	s, err := ix.summary(&meta)
	if err == nil && verify {
		err = verifyIndex(ctx, ix, w)
	}
	if err == nil && verify {
		if err = ix.checkTables(ctx, fs); err != nil {
			err = fmt.Errorf("all messages are readable, but a table is not: %w", err)
		}
	}
	if err = errors.Join(err, ix.close()); err != nil {
		return s, fmt.Errorf("checkpoint: %w", err)
	}
	return s, nil
}

func (ix *index) summary(meta *metaRecord) (Summary, error) {
	st, err := readState(ix.db)
	if err != nil {
		return Summary{}, err
	}
	if st.applied != meta.applied || st.term != meta.term || !bytes.Equal(st.membership, meta.membership) {
		return Summary{}, fmt.Errorf("%w: %w: %d, %d", ErrCorrupt, errStateDiffers, st.applied, meta.applied)
	}
	s := Summary{Applied: st.applied, Term: st.term, Scheduled: st.jobs}
	for _, q := range st.queues {
		if q.binned != nil || q.sub != nil && q.sub.Client == "" { // such a subscription holds the broker's own records
			continue
		}
		if s.Queues++; q.sub != nil {
			s.Queues--
			s.Subscriptions++
		}
		s.Messages += q.depth
		s.Bytes += q.bytes
	}
	return s, nil
}

// noLockFS is a file system that takes no locks, for a directory that is never written.
type noLockFS struct{ vfs.FS }

func (noLockFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// IsImmutable reports whether a checkpoint file is immutable. Within one index, two such files with the
// same name have the same contents.
func IsImmutable(name string) bool { return isTable(name) }

// Place returns the directory to which the files of a checkpoint must be copied to create a new
// store in dir. After copying the files, call Settled to complete the store.
func Place(fs vfs.FS, dir string) string { return fs.PathJoin(dir, firstIndex) }

// Settled durably installs the files that were copied to Place as the store in dir.
func Settled(fs vfs.FS, dir string) error {
	index := Place(fs, dir)
	if _, err := readCheckpointMeta(fs, index); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	if err := errors.Join(fs.Remove(fs.PathJoin(index, metaFile)), disk.SyncDir(fs, index)); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	return writeCurrent(fs, dir, firstIndex)
}

// A Newer counts the messages of a queue or subscription that were enqueued after a given log
// entry.
type Newer struct {
	Name     string
	Messages uint64
}

// NewerThan counts, for each queue of the checkpoint in dir, the pending messages that were
// enqueued after the log entry with the given index. The sends of all prepared XA branches follow,
// because a branch does not record its log entry. Scheduled messages are counted last, as "the scheduler".
func NewerThan(ctx context.Context, fs vfs.FS, dir string, than wal.Index) (all []Newer, err error) {
	ix, po := newIndex(fs, dir, Options{FS: noLockFS{fs}}.withDefaults(), func(error) {})
	po.ReadOnly = true
	if err := ix.open(dir, po); err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	defer func() { err = errors.Join(err, ix.close()) }()
	st, err := readState(ix.db)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(st.queues)) {
		q := st.queues[id]
		if q.binned != nil {
			continue
		}
		n := Newer{Name: q.name}
		if q.sub != nil && q.sub.Client == "" {
			n.Name = "the broker's own records"
		} else if q.sub != nil {
			n.Name = "subscription " + q.sub.Name + " of " + q.sub.Client
		}
		lo, hi := partRange(q.home, inEntries)
		err := scan(ix.db, lo, hi, func(k, v []byte) error {
			e, err := decodeEntry(v)
			if _, p, ok := posOfKey(k); ok && err == nil && p.Seq > q.purged && e.index > than {
				n.Messages++
			}
			return errors.Join(err, ctx.Err())
		})
		if err != nil {
			return nil, err
		}
		if n.Messages > 0 {
			all = append(all, n)
		}
	}
	prepared := Newer{Name: "prepared XA transactions of any age"}
	for _, branch := range st.branches {
		prepared.Messages += uint64(branch.describe().Sends)
	}
	if prepared.Messages > 0 {
		all = append(all, prepared)
	}
	jobs := Newer{Name: "the scheduler"}
	err = scan(ix.db, []byte{keyJobPos}, []byte{keyJobPos + 1}, func(_, v []byte) error {
		j, err := decodeJob(JobPos{}, v)
		if j.Index > than {
			jobs.Messages++
		}
		return errors.Join(err, ctx.Err())
	})
	if jobs.Messages > 0 {
		all = append(all, jobs)
	}
	return all, err
}
