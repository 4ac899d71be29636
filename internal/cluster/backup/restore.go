package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Until is the target of a point-in-time restore. The zero value means the end of the newest
// backup.
type Until struct {
	Position wal.Index
	Time     time.Time
}

// Find returns the backup that reaches the target u with the least log replay, and the last log
// entry that was committed at that target.
func Find(all []*Copy, u Until) (*Copy, wal.Index, error) {
	if len(all) == 0 {
		return nil, 0, errors.New("there is no backup")
	}
	var gap error
	for _, c := range slices.Backward(all) {
		switch end := c.End(); {
		case u.Position == 0 && u.Time.IsZero():
			if c.lostEnd != nil {
				return nil, 0, c.withUntil(c.lostEnd, end.Position)
			}
			return c, end.Position, nil
		case u.Position > 0 && c.Position <= u.Position:
			if u.Position <= end.Position {
				return c, u.Position, nil
			}
			gap = cmp.Or(gap, gapError(all, c, fmt.Sprintf("entry %d", u.Position)))
		case u.Position == 0 && !c.Time.After(u.Time):
			if c.lostTimes != nil && u.Time.After(c.Time) {
				return nil, 0, fmt.Errorf("%w: restore up to a log entry instead of a time", c.lostTimes)
			}
			if !u.Time.After(end.Time) {
				return c, c.at(u.Time), nil
			}
			gap = cmp.Or(gap, gapError(all, c, u.Time.Format(time.RFC3339)))
		}
	}
	if gap != nil {
		return nil, 0, gap
	}
	return nil, 0, fmt.Errorf("the backup starts at entry %d (%s): choose a later point in time", all[0].Position, all[0].Time.Format(time.RFC3339))
}

// gapError returns the error for a restore target that no archived log covers. The error names the
// nearest available entries.
func gapError(all []*Copy, c *Copy, target string) error {
	end := c.End()
	text := fmt.Sprintf("the backup does not cover %s: it ends at entry %d (%s)", target, end.Position, end.Time.Format(time.RFC3339))
	if i := slices.Index(all, c); i+1 < len(all) {
		text += fmt.Sprintf(" and resumes at entry %d (%s)", all[i+1].Position, all[i+1].Time.Format(time.RFC3339))
	}
	return errors.New(text)
}

// at returns the last log entry that is known to have been committed by time t.
func (c *Copy) at(t time.Time) wal.Index {
	last, previous := c.Position, c.Time
	for _, m := range c.times {
		// The mark of a stale node repeats the previous time, although its entry was committed later.
		if !m.Time.After(t) && !m.Time.Equal(previous) {
			last = max(last, m.Position)
		}
		previous = m.Time
	}
	return last
}

// restoringDir is the subdirectory in which a restore builds the new store.
const restoringDir = replica.Restoring

// restoredNames lists the files that a restore may create before it writes the store's identity.
var restoredNames = []string{disk.LogDir, disk.StateDir, "RESCUE", "RESCUE" + disk.TempSuffix, "IDENTITY" + disk.TempSuffix}

// Restore creates a store in the empty node directory dir from the backup, up to entry upTo. The
// store belongs to a new cluster. The checksums and every record are verified. A node refuses to start
// from an interrupted restore.
func (c *Copy) Restore(ctx context.Context, fsys vfs.FS, dir string, upTo wal.Index) error {
	old, err := hex.DecodeString(c.Cluster)
	if err != nil || len(old) != 16 {
		return fmt.Errorf("%w: cluster %q", ErrDamaged, c.Cluster)
	}
	if err := Vacant(fsys, dir); err != nil {
		return err
	}
	tmp := fsys.PathJoin(dir, restoringDir) // no node opens dir while tmp exists and the identity is missing
	// The leftovers of an interrupted restore go first, because only tmp identifies them.
	for _, name := range restoredNames {
		if err := fsys.RemoveAll(fsys.PathJoin(dir, name)); err != nil {
			return err
		}
	}
	if err := disk.SyncDir(fsys, dir); err != nil {
		return err
	}
	if err := fsys.RemoveAll(tmp); err != nil {
		return err
	}
	if err := c.checkSpace(fsys, dir); err != nil {
		return err
	}
	if err := c.assemble(ctx, fsys, tmp, upTo, false); err != nil {
		return errors.Join(err, fsys.RemoveAll(tmp))
	}
	for _, part := range []string{disk.LogDir, disk.StateDir} {
		if err := fsys.Rename(fsys.PathJoin(tmp, part), fsys.PathJoin(dir, part)); err != nil {
			return err
		}
	}
	if err := disk.SyncDir(fsys, dir); err != nil {
		return err
	}
	refound := replica.RefoundBeside
	if c.Replaces {
		refound = replica.Refound
	}
	if err := refound(fsys, dir, [16]byte(old)); err != nil {
		return err
	}
	return errors.Join(fsys.RemoveAll(tmp), disk.SyncDir(fsys, dir))
}

// Replace replaces the store in dir, which must not belong to a cluster, with the backup. Tables
// are hard-linked if possible. A crash leaves the old store, the new store or none.
func (c *Copy) Replace(ctx context.Context, fsys vfs.FS, dir string) error {
	tmp := fsys.PathJoin(dir, restoringDir)
	if err := fsys.RemoveAll(tmp); err != nil {
		return err
	}
	if err := c.assemble(ctx, fsys, tmp, c.End().Position, true); err != nil {
		return errors.Join(err, fsys.RemoveAll(tmp))
	}
	// The log leaves first and in one step, because a state without a log is not treated as a store.
	old := fsys.PathJoin(tmp, "old-"+disk.LogDir)
	if err := fsys.Rename(fsys.PathJoin(dir, disk.LogDir), old); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := disk.SyncDir(fsys, dir); err != nil {
		return err
	}
	if err := errors.Join(fsys.RemoveAll(old), fsys.RemoveAll(fsys.PathJoin(dir, disk.StateDir))); err != nil {
		return err
	}
	for _, part := range []string{disk.StateDir, disk.LogDir} {
		if err := fsys.Rename(fsys.PathJoin(tmp, part), fsys.PathJoin(dir, part)); err != nil {
			return err
		}
	}
	return errors.Join(fsys.RemoveAll(tmp), disk.SyncDir(fsys, dir))
}

// Vacant creates dir if necessary. It returns an error if dir contains anything except the
// leftovers of an interrupted restore and lost+found. Otherwise it closes dir to other users.
func Vacant(fsys vfs.FS, dir string) error {
	if err := disk.MakeDir(fsys, dir, 0o750); err != nil {
		return err
	}
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	_, err = membership.LoadIdentity(fsys, dir)
	if err == nil {
		return fmt.Errorf("%s is not empty, because it holds the store of a node: stop that node if it is running, and then move the store away", dir)
	}
	begun := slices.Contains(names, restoringDir) && errors.Is(err, fs.ErrNotExist) // an earlier restore was interrupted
	names = slices.DeleteFunc(names, func(name string) bool {
		return name == restoringDir || name == "lost+found" || begun && slices.Contains(restoredNames, name)
	})
	if len(names) > 0 {
		slices.Sort(names)
		return fmt.Errorf("%s is not empty (it contains %s): a restore needs an empty directory, so move the contents elsewhere", dir, names[0])
	}
	return disk.KeepPrivate(fsys, dir)
}

func (c *Copy) checkSpace(fsys vfs.FS, dir string) error {
	need := int64(extraSpace)
	for _, f := range c.Files {
		need += f.Size
	}
	for n := range c.part + 1 {
		log := fsys.PathJoin(c.dir, partName(logDir, n))
		names, _ := fsys.List(log) // errors are reported when the log is read
		for _, name := range names {
			if info, err := fsys.Stat(fsys.PathJoin(log, name)); err == nil {
				need += info.Size()
			}
		}
	}
	if free, ok := disk.DiskUsage(fsys, dir); ok && free.AvailBytes < uint64(need) {
		return fmt.Errorf("the store needs %d MB, but %s has only %d MB free", need>>20, dir, free.AvailBytes>>20)
	}
	return nil
}

// assemble builds the state and the log of a store in dir. If link is set, tables are hard-linked
// instead of copied where possible, and the caller must have verified the backup.
func (c *Copy) assemble(ctx context.Context, fsys vfs.FS, dir string, upTo wal.Index, link bool) error {
	index := store.Place(fsys, fsys.PathJoin(dir, disk.StateDir))
	if err := disk.MakeDir(fsys, index, 0o750); err != nil {
		return err
	}
	var damaged []string
	for _, f := range c.Files {
		to := fsys.PathJoin(index, f.Name)
		if link && f.Origin != "" && len(c.Recipients) == 0 && fsys.Link(c.path(fsys, f), to) == nil {
			continue
		}
		err := writeFile(fsys, to, func(w io.Writer) error {
			err := c.read(ctx, fsys, f, w)
			switch {
			case link || f.Origin == "" || !errors.Is(err, ErrDamaged) || isReadError(err):
				return err
			case !c.AllowDamage:
				return fmt.Errorf("%w\n%s", err, damageRemedy)
			}
			damaged = append(damaged, to)
			return ctx.Err()
		})
		if err == nil && len(c.Recipients) > 0 && slices.Contains(damaged, to) {
			err = writeFile(fsys, to, func(w io.Writer) error { return c.decryptDamaged(fsys, f, w) })
		}
		if err != nil {
			return err
		}
	}
	if !link && !c.AllowDamage {
		if err := c.checkState(ctx, fsys, index, io.Discard); err != nil {
			return cmp.Or(ctx.Err(), fmt.Errorf("%w: %w\n%s", ErrDamaged, err, damageRemedy))
		}
	}
	if c.Broker != "" {
		if err := disk.ReplaceFile(fsys, index, disk.BrokerNameFile, []byte(c.Broker), "backup"); err != nil {
			return err
		}
	}
	if err := store.Settled(fsys, fsys.PathJoin(dir, disk.StateDir)); err != nil {
		return err
	}
	if len(damaged) > 0 {
		if err := c.giveUp(fsys, fsys.PathJoin(dir, disk.StateDir), damaged); err != nil {
			return fmt.Errorf("%w: %w\nrestore an earlier backup", ErrDamaged, err)
		}
	}
	return c.copyLog(ctx, fsys, fsys.PathJoin(dir, disk.LogDir), upTo)
}

// isReadError reports whether err is a failed access to an existing file, whose contents may be intact.
func isReadError(err error) bool {
	_, ok := errors.AsType[*fs.PathError](err)
	return ok && !errors.Is(err, fs.ErrNotExist)
}

const damageRemedy = "restore an earlier backup, or add --allow-damage to restore this one with its damage"

// giveUp replaces the damaged files of the store in dir, and counts the messages that it cannot read.
func (c *Copy) giveUp(disk vfs.FS, dir string, damaged []string) error {
	o := OfflineOptions(disk)
	if err := store.GiveUpMissing(dir, o, damaged...); err != nil {
		return err
	}
	s, err := store.Open(dir, o)
	if err != nil {
		return err
	}
	c.Unreadable, err = s.CountHoles()
	return errors.Join(err, s.Close())
}

// read copies the decrypted contents of a file to w, and verifies their checksum.
func (c *Copy) read(ctx context.Context, disk vfs.FS, f File, w io.Writer) error {
	path := c.path(disk, f)
	from, err := disk.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	defer from.Close()
	plain, err := c.decrypt(from)
	if err == nil {
		err = copyChecked(w, plain, path, f.SHA256)
	}
	if err != nil { // damage can look like a wrong key
		return cmp.Or(f.checkStored(ctx, disk, path), err)
	}
	return ctx.Err()
}

// copyLog writes the log of a new node: the entries after the checkpoint, up to upTo.
func (c *Copy) copyLog(ctx context.Context, disk vfs.FS, dir string, upTo wal.Index) error {
	l, err := wal.Open(dir, wal.Options{FS: disk, CacheBytes: 1})
	if err != nil {
		return err
	}
	if err = l.Reset(c.Position, c.Term); err == nil && upTo > c.Position {
		err = c.entries(disk, upTo, c.decryptEntries(func(es []wal.Entry) error {
			last := es[len(es)-1]
			return errors.Join(l.Append(&wal.State{Term: last.Term, Commit: last.Index}, es), ctx.Err())
		}))
	}
	if errors.Is(err, ErrDamaged) {
		err = c.withUntil(err, l.LastIndex())
	}
	return errors.Join(err, l.Close())
}

// withUntil adds the remedy to the error of an archived log that is readable up to the entry last.
// The remedy names the backup, because that of another cluster can have an entry with the same number.
func (c *Copy) withUntil(err error, last wal.Index) error {
	return fmt.Errorf("%w\nto omit the later entries, restore %s with --until %d", err, c.dir, last)
}

// entries passes the archived entries up to upTo to f in batches. If an entry is unreadable, it passes
// all earlier entries and returns ErrDamaged. It does not write to the backup.
func (c *Copy) entries(disk vfs.FS, upTo wal.Index, f func([]wal.Entry) error) error {
	const batchBytes = 16 << 20 // large, because each batch reads its segment from the start
	last, term := c.Position, c.Term
	for n := 0; n <= c.part && last < upTo; {
		es, err := wal.ReadAfter(disk, disk.PathJoin(c.dir, partName(logDir, n)), last, term, batchBytes)
		if len(es) == 0 { // an error after the first entry recurs in the next batch
			if err != nil {
				return fmt.Errorf("%w: %w", ErrDamaged, err)
			}
			n++
			continue
		}
		es = es[:min(wal.Index(len(es)), upTo-last)]
		last, term = es[len(es)-1].Index, es[len(es)-1].Term
		if err := f(es); err != nil {
			return err
		}
	}
	if last < upTo {
		return cmp.Or(c.checkLog(disk), fmt.Errorf("%w: the log ends at entry %d, expected %d", ErrDamaged, last, upTo))
	}
	return nil
}
