package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/wal"
)

// logPause is how long is waited for news of a log of which everything is there.
const logPause = 500 * time.Millisecond

// The log of a copy is in parts: the first one is in log and TIMES, the next one in log-2 and TIMES-2, and so on. A log is
// read when it is opened, and its times are written anew when it has grown. So only the last part changes, and a run
// takes no longer the more there is.

// A size is that of a part of a log.
type partLimit struct {
	bytes int64
	marks int
}

// full is how long a part gets before the next one begins.
var defaultPartLimit = partLimit{64 << 20, 4096}

// nth returns the name of a part of a log, or of its times.
func partName(name string, part int) string {
	if part == 0 {
		return name
	}
	return fmt.Sprintf("%s-%d", name, part+1)
}

// openLog opens the last part of the log of a copy. The first one begins behind its state.
func (r *Repository) openLog(c *Copy) (*wal.Log, error) {
	l, err := r.openPart(r.fs.PathJoin(c.dir, partName(logDir, c.part)))
	if err != nil {
		return nil, err
	}
	if l.LastIndex() == 0 {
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

// a tail is the log of a copy that is growing.
type archiver struct {
	r    *Repository
	copy *Copy
	log  *wal.Log
	src  Source
	o    Options
}

// extend opens the log of a copy, lets f add to it, and notes what was added.
func (r *Repository) extend(c *Copy, src Source, o Options, f func(*archiver) error) error {
	l, err := r.openLog(c)
	if err != nil {
		return fmt.Errorf("log of %s: %w", c.Name, err)
	}
	t := &archiver{r, c, l, src, o}
	return errors.Join(f(t), t.close())
}

// close closes the part that grows, and notes its times.
func (t *archiver) close() error {
	c := t.copy
	if err := t.log.Close(); err != nil || len(c.times) == c.earlierMarks { // times of entries that are not there would be damage
		return err
	}
	text, err := json.Marshal(c.times[c.earlierMarks:])
	if err != nil {
		return err
	}
	return writeMetaFile(t.r.fs, c.dir, partName(timesFile, c.part), append(text, '\n'))
}

// turn begins the next part when one is full.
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
	if err := errors.Join(fs.Rename(name+partial, name), durable.SyncDir(fs, c.dir)); err != nil {
		return err
	}
	c.part, c.earlierMarks = c.part+1, len(c.times)
	if l, err = t.r.openLog(c); err == nil {
		t.log = l
	}
	return err
}

// follow adds to the log of a copy what the node commits, until over is closed and nothing
// is missing. A node that has dropped what comes next has no more: the copy ends there.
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

// close brings the log of the copy before up to where the next one begins. It reports
// whether entries between them are missing. ErrBehind: the next one would have less.
func (r *Repository) closeGap(ctx context.Context, src Source, c *Copy, next *Shot, o Options) (gap bool, err error) {
	if c.Cluster != next.Cluster {
		return true, nil
	}
	err = r.extend(c, src, o, func(t *archiver) error {
		if term, err := t.log.Term(next.Position); err == nil && term != next.Term {
			return ErrCut // what a stopped node had there was never committed
		}
		err := t.pullAll(ctx, next.Position)
		for range 3 { // a slave hears a moment later what is committed
			if !errors.Is(err, ErrBehind) {
				break
			}
			select {
			case <-time.After(logPause):
				err = t.pullAll(ctx, next.Position)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err == nil && t.log.LastIndex() == next.Position {
			c.addMark(Mark{next.Position, next.Time}) // nothing may have come for long
		}
		return err
	})
	// What is damaged is no reason to have no new copy, as in readable.
	if errors.Is(err, ErrCut) || errors.Is(err, wal.ErrCorrupt) {
		return true, nil
	}
	return false, err
}

// Grow adds to the log of a copy what the node has committed since, up to an entry; 0: all. It
// reports whether the node's log does not go back so far.
func (r *Repository) Grow(ctx context.Context, src Source, c *Copy, upTo wal.Index, o Options) (gap bool, err error) {
	if _, err := r.fs.Stat(r.fs.PathJoin(c.dir, manifestFile)); err != nil {
		return false, err // somebody has removed the copy, and a log alone would look like a damaged one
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

// pull adds the next entries, up to one of them, and reports whether that was all.
func (t *archiver) pull(ctx context.Context, upTo wal.Index) (end bool, err error) {
	from := t.log.LastIndex() + 1
	part, err := t.src.Log(ctx, from, t.o.Reader)
	if err != nil {
		return false, fmt.Errorf("read the node's log: %w", err)
	}
	term, err := t.log.Term(from - 1)
	if err == nil {
		err = part.Follows(t.copy.Cluster, from-1, term) // a stopped node had entries that were never committed
	}
	if err != nil {
		return false, err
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
		if err := t.log.Append(&wal.State{Term: last.Term, Commit: last.Index}, es); err != nil {
			return false, err
		}
		t.copy.times = append(t.copy.times, marksUpTo(part.Marks, last.Index)...)
	}
	at := t.log.LastIndex()
	if at >= part.Last {
		m := Mark{at, part.Time}
		if part.Stale { // others may have had more at that time
			m.Time = t.copy.End().Time
		}
		t.copy.addMark(m)
	}
	if err := t.rotate(); err != nil {
		return false, fmt.Errorf("begin another part of the log: %w", err)
	}
	return at >= part.Last || upTo > 0 && at >= upTo || len(es) == 0, nil
}
