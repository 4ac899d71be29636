package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Check verifies a backup completely: every file matches its checksum, every record of the state is
// consistent, and the archived log continues from the state without a gap. It writes one line per
// problem to w. The records of an encrypted backup were verified when it was made, so the checksums
// suffice. If c has Identities, Check also decrypts the files of the state.
func (c *Copy) Check(ctx context.Context, disk vfs.FS, w io.Writer) error {
	for _, f := range c.Files {
		err := f.checkStored(ctx, disk, c.path(disk, f))
		if err == nil && len(c.Recipients) > 0 && len(c.Identities) > 0 {
			err = c.read(ctx, disk, f, io.Discard)
		}
		if err != nil {
			return err
		}
	}
	if len(c.Recipients) == 0 {
		if err := c.checkState(ctx, disk, disk.PathJoin(c.dir, stateDir), w); err != nil {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
	}
	return cmp.Or(c.checkLog(disk), c.lostTimes)
}

func (c *Copy) path(disk vfs.FS, f File) string { return disk.PathJoin(c.dir, stateDir, f.Name) }

// checkStored compares the file at path with its checksum. It needs no private key.
func (f File) checkStored(ctx context.Context, disk vfs.FS, path string) error {
	from, err := disk.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	defer from.Close()
	return errors.Join(copyChecked(io.Discard, from, path, cmp.Or(f.EncryptedSHA256, f.SHA256)), ctx.Err())
}

// copyChecked copies the contents of the file at path from r to w, and compares their checksum.
func copyChecked(w io.Writer, r io.Reader, path, want string) error {
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(sum, w), r); err != nil {
		return fmt.Errorf("copy %s: %w", path, err)
	}
	if fmt.Sprintf("%x", sum.Sum(nil)) != want {
		return fmt.Errorf("%w: %s does not match its checksum", ErrDamaged, path)
	}
	return nil
}

// checkState verifies every record of c's state, whose decrypted files are in dir.
func (c *Copy) checkState(ctx context.Context, disk vfs.FS, dir string, w io.Writer) error {
	summary, err := store.Summarize(ctx, disk, dir, true, w)
	if err != nil {
		return err
	}
	if c.Holds = &summary; summary.Applied != c.Position || summary.Term != c.Term {
		return fmt.Errorf("the state is at entry %d, expected %d", summary.Applied, c.Position)
	}
	return nil
}

func (c *Copy) checkLog(disk vfs.FS) error {
	end := c.End().Position
	if end == c.Position {
		return nil
	}
	next := c.Position + 1
	for n := range c.part + 1 {
		r, err := wal.Verify(disk, disk.PathJoin(c.dir, partName(logDir, n)))
		if err != nil {
			return fmt.Errorf("%w: log: %w", ErrDamaged, err)
		}
		if r.First != next {
			return fmt.Errorf("%w: the log continues at entry %d, expected %d", ErrDamaged, r.First, next)
		}
		next = r.Last + 1
	}
	if next <= end {
		return fmt.Errorf("%w: the log ends at entry %d, expected %d", ErrDamaged, next-1, end)
	}
	return nil
}

// Digest returns the digest of the store's contents as of the log entry with index at. "store
// verify --compare" prints the same value for a node. Digest creates and removes the directory tmp,
// which should be on the same disk as the backup.
func (c *Copy) Digest(ctx context.Context, fsys vfs.FS, tmp string, at wal.Index) (sum [sha256.Size]byte, err error) {
	if err := fsys.RemoveAll(tmp); err != nil { // left by a run that was killed
		return sum, err
	}
	defer func() { err = errors.Join(err, fsys.RemoveAll(tmp)) }()
	if err := c.assemble(ctx, fsys, tmp, at, true); err != nil {
		return sum, err
	}
	l, err := wal.Open(fsys.PathJoin(tmp, disk.LogDir), wal.Options{FS: fsys})
	if err != nil {
		return sum, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	return DigestAt(fsys, fsys.PathJoin(tmp, disk.StateDir), l, at)
}

// DigestAt opens the store of a stopped node in the directory index, applies the log l up to the
// entry with index at, and returns the store's digest. It modifies the store.
func DigestAt(disk vfs.FS, index string, l *wal.Log, at wal.Index) (sum [sha256.Size]byte, err error) {
	s, err := store.Open(index, OfflineOptions(disk))
	if err != nil {
		return sum, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	s.SetLog(Offline{l})
	if err := replica.Replay(l, s, at); err != nil {
		return sum, err
	}
	got, sum, err := s.Digest()
	if err == nil && got != at {
		err = fmt.Errorf("the state is at entry %d, expected %d", got, at)
	}
	return sum, err
}

// OfflineOptions returns the options for opening a temporary copy of a store. The copy keeps its
// retained log segments, because moving their bodies to the index would only use time and space.
func OfflineOptions(disk vfs.FS) store.Options {
	return store.Options{FS: disk, RetainedLog: func() int64 { return math.MaxInt64 }, RetainTime: math.MaxInt64}
}

// Offline adapts a log on disk to a read-only store.Log.
type Offline struct{ *wal.Log }

// Propose always fails with store.ErrRefused.
func (Offline) Propose(_ []byte, _ bool, done store.Completion) { done.Finish(nil, store.ErrRefused) }

// Entry reads an entry for the store.
func (l Offline) Entry(i wal.Index) ([]byte, error) {
	es, err := l.Entries(i, i+1, 0)
	if err != nil {
		return nil, err
	}
	return es[0].Data, nil
}
