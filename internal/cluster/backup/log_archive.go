package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// logPause is the polling interval once the archived log has caught up.
const logPause = 500 * time.Millisecond

// The archived log of a backup is split into parts. The first part is in log and TIMES, the second
// in log-2 and TIMES-2, and so on. Opening a log reads all of it, and extending a log rewrites its
// times file. Because only the last part is opened and modified, the cost of a run does not grow
// with the size of the archive.

// A partLimit is the maximum size of one part of an archived log.
type partLimit struct {
	bytes int64
	marks int
}

// defaultPartLimit is the size at which the next part starts.
var defaultPartLimit = partLimit{64 << 20, 4096}

// partName returns the name of the log directory or times file of a part. Parts are numbered from
// 0.
func partName(name string, part int) string {
	if part == 0 {
		return name
	}
	return fmt.Sprintf("%s-%d", name, part+1)
}

// openLog opens the last part of a backup's archived log. The first part starts after the backup's
// checkpoint.
func (r *Repository) openLog(c *Copy) (*wal.Log, error) {
	if c.lostTimes != nil { // a new times file would hide the loss
		return nil, fmt.Errorf("%w: make a new backup without --log", c.lostTimes)
	}
	l, err := r.openPart(r.fs.PathJoin(c.dir, partName(logDir, c.part)))
	if errors.Is(err, wal.ErrCorrupt) {
		return nil, fmt.Errorf("%w: make a new backup without --log", err)
	} else if err != nil {
		return nil, err
	}
	if l.LastIndex() == 0 && c.part > 0 {
		err = fmt.Errorf("%w: %s is missing or empty: make a new backup without --log", ErrDamaged, partName(logDir, c.part))
	} else if l.LastIndex() == 0 {
		err = l.Reset(c.Position, c.Term)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func (r *Repository) openPart(dir string) (*wal.Log, error) {
	return wal.Open(dir, wal.Options{FS: r.fs, CacheBytes: 1, FillAhead: -1})
}

// An archiver appends to the archived log of a backup.
type archiver struct {
	r    *Repository
	copy *Copy
	log  *wal.Log
	src  Source
	o    Options

	marks int // length of copy.times when the archiver started
}

// extend opens the archived log of c, calls f to append to it, and saves the new commit times.
func (r *Repository) extend(c *Copy, src Source, o Options, f func(*archiver) error) error {
	l, err := r.openLog(c)
	if err != nil {
		return fmt.Errorf("log of %s: %w", c.Name, err)
	}
	t := &archiver{r, c, l, src, o, len(c.times)}
	return errors.Join(f(t), t.close())
}

// close closes the current part, writes its times file, and records its end in the manifest.
func (t *archiver) close() error {
	c := t.copy
	if err := t.log.Close(); err != nil { // the new times could name missing entries and make the backup look damaged
		c.times = c.times[:max(t.marks, c.earlierMarks)]
		return err
	}
	if len(c.times) == c.earlierMarks {
		return nil
	}
	text, err := json.Marshal(c.times[c.earlierMarks:])
	if err != nil {
		return err
	}
	if err := writeMetaFile(t.r.fs, c.dir, partName(timesFile, c.part), append(text, '\n')); err != nil {
		return err
	}
	ends := make([]wal.Index, c.part+1)
	copy(ends, c.PartEnds)
	ends[c.part] = max(ends[c.part], c.End().Position)
	if slices.Equal(ends, c.PartEnds) {
		return nil
	}
	c.PartEnds = ends
	return t.saveManifest()
}

// rotate starts the next part if the current part is full.
func (t *archiver) rotate() error {
	fs, c := t.r.fs, t.copy
	if t.log.Size() < t.r.partLimit.bytes && len(c.times)-c.earlierMarks < t.r.partLimit.marks {
		return nil
	}
	at := t.log.LastIndex()
	term, err := t.log.Term(at)
	if err = errors.Join(err, t.close()); err != nil {
		return err
	}
	name := fs.PathJoin(c.dir, partName(logDir, c.part+1))
	if err := fs.RemoveAll(name + partial); err != nil {
		return err
	}
	l, err := t.r.openPart(name + partial)
	if err != nil {
		return err
	}
	if err := errors.Join(l.Reset(at, term), l.Close()); err != nil {
		return err
	}
	if err := errors.Join(fs.Rename(name+partial, name), disk.SyncDir(fs, c.dir)); err != nil {
		return err
	}
	c.part, c.earlierMarks = c.part+1, len(c.times)
	if l, err = t.r.openLog(c); err == nil {
		t.log = l
	}
	return err
}

// follow archives the entries that the node commits, until over is closed and the archive has
// caught up. If the node has already truncated the next entry, the archive ends there without an
// error.
func (r *Repository) follow(ctx context.Context, src Source, c *Copy, o Options, over <-chan struct{}) error {
	return r.extend(c, src, o, func(t *archiver) error {
		for last := false; ; {
			end, err := t.pull(ctx, 0)
			if errors.Is(err, ErrCut) {
				return nil
			}
			if err != nil || end && last {
				return err
			}
			if !end {
				continue
			}
			select {
			case <-over:
				last = true
			case <-time.After(logPause):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
}

// closeGap extends the archived log of the previous backup c to the start of the next backup. It
// reports whether a gap remains between them. It returns ErrBehind if the next backup would be
// older than c.
func (r *Repository) closeGap(ctx context.Context, src Source, c *Copy, next *Shot, o Options) (gap bool, err error) {
	if c.Cluster != next.Cluster {
		return true, nil
	}
	err = r.extend(c, src, o, func(t *archiver) error {
		if term, err := t.log.Term(next.Position); err == nil && term != next.Term {
			return ErrCut // c was taken from a stopped node, and its entry at this index was never committed
		}
		err := t.pullAll(ctx, next.Position)
		for range 3 { // a slave learns of commits with a short delay
			if !errors.Is(err, ErrBehind) {
				break
			}
			if err := timing.Sleep(ctx, logPause); err != nil {
				return err
			}
			err = t.pullAll(ctx, next.Position)
		}
		if err == nil && t.log.LastIndex() == next.Position {
			c.addMark(Mark{next.Position, next.Time}) // the last recorded commit time may be old if the log was idle
		}
		return err
	})
	// As in readable, a damaged backup must not prevent a new one.
	if errors.Is(err, ErrCut) || errors.Is(err, wal.ErrCorrupt) || errors.Is(err, ErrDamaged) || errors.Is(err, errOtherKeys) {
		return true, nil
	}
	return false, err
}

// Grow archives the entries that the node has committed since the end of c's log, up to entry upTo.
// If upTo is 0, it archives all of them. gap reports that the node's log does not reach back far
// enough.
func (r *Repository) Grow(ctx context.Context, src Source, c *Copy, upTo wal.Index, o Options) (gap bool, err error) {
	if _, err := r.fs.Stat(r.fs.PathJoin(c.dir, manifestFile)); err != nil {
		return false, err // the backup was removed; writing only a log there would look like a damaged backup
	}
	err = r.extend(c, src, o, func(t *archiver) error { return t.pullAll(ctx, upTo) })
	if errors.Is(err, ErrCut) {
		return true, nil
	}
	return false, err
}

func (t *archiver) pullAll(ctx context.Context, upTo wal.Index) error {
	for {
		if end, err := t.pull(ctx, upTo); end || err != nil {
			return err
		}
	}
}

// pull archives the next entries, up to upTo unless that is 0. It reports whether the archive has
// caught up.
func (t *archiver) pull(ctx context.Context, upTo wal.Index) (end bool, err error) {
	from := t.log.LastIndex() + 1
	part, err := t.src.Log(ctx, from, t.o.Reader)
	if err != nil {
		return false, fmt.Errorf("read the node's log: %w", err)
	}
	node, err := fetchHistory(ctx, t.src)
	if err == nil {
		err = t.checkFollows(&part, node)
	}
	if err != nil {
		return false, err
	}
	if !slices.Equal(t.copy.Recipients, t.o.recipients()) { // after checkFollows, so that new keys do not hide a lagging node
		return false, errOtherKeys
	}
	if upTo > 0 && from > upTo {
		return true, nil
	}
	es := part.Entries
	if n := len(es); upTo > 0 && n > 0 && es[n-1].Index > upTo {
		es = es[:upTo-from+1]
	}
	if len(es) > 0 {
		last := es[len(es)-1]
		if es, err = t.copy.encryptEntries(es); err != nil {
			return false, err
		}
		if err := t.recordHistory(node.History); err != nil {
			return false, err
		}
		if err := t.log.Append(&wal.State{Term: last.Term, Commit: last.Index}, es); err != nil {
			return false, err
		}
		t.copy.times = append(t.copy.times, marksUpTo(part.Marks, last.Index)...)
	}
	at := t.log.LastIndex()
	if at >= part.Last {
		m := Mark{at, part.Time}
		if part.Stale { // the node may lag, so part.Time does not prove that this entry was the last committed one
			m.Time = t.copy.End().Time
		}
		t.copy.addMark(m)
	}
	if err := t.rotate(); err != nil {
		return false, fmt.Errorf("start the next part of the archived log: %w", err)
	}
	return at >= part.Last || upTo > 0 && at >= upTo || len(es) == 0, nil
}
