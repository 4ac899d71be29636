package backup

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/lone"
)

// A hookedSource calls the function in its field first once, before the first Read.
type hookedSource struct {
	Source
	first func()
}

func (l *hookedSource) Read(ctx context.Context, checkpointID, file string) (io.ReadCloser, error) {
	if l.first != nil {
		l.first()
		l.first = nil
	}
	return l.Source.Read(ctx, checkpointID, file)
}

// While a new backup is in progress, a restore would use the previous backup. New log entries are
// therefore still archived in the previous backup.
func TestArchiveLogDuringBackup(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	r.growInterval = time.Millisecond
	makeCopy(t, r, h)
	makeCopy(t, r, &hookedSource{h, func() {
		h.Send(10)
		at, _ := h.Digest()
		late := time.After(time.Minute)
		for copies(t, fs, 1)[0].End().Position < at {
			select {
			case <-time.After(time.Millisecond):
			case <-late:
				t.Fatalf("the previous backup does not reach entry %d", at)
			}
		}
	}})
	if err := checkAll(t.Context(), fs); err != nil {
		t.Error(err)
	}
}

// The archived log is split into parts of limited size, so that the cost of archiving new entries
// does not grow with the log. Every point in time remains restorable.
func TestLogInParts(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	r.partLimit = partLimit{100 << 10, 4}
	makeCopy(t, r, h)
	type moment struct {
		at  wal.Index
		sum string
	}
	var moments []moment
	for range 8 {
		h.Send(40)
		at, sum := h.Digest()
		moments = append(moments, moment{at, sum})
		h.mark(Mark{at, time.Now()})
		c, err := r.Newest()
		if err != nil {
			t.Fatal(err)
		}
		if gap, err := r.Grow(t.Context(), h, c, 0, Options{}); gap || err != nil || c.End().Position < at {
			t.Fatalf("the backup ends at entry %d, want %d: gap %v, %v", c.End().Position, at, gap, err)
		}
	}
	all := copies(t, fs, 1)
	c := all[0]
	if c.part < 2 {
		t.Errorf("the log has %d parts", c.part+1)
	}
	for n := range c.part + 1 {
		log, err := wal.Verify(fs, fs.PathJoin(c.dir, partName(logDir, n)))
		if err != nil || log.Bytes > 200<<10 {
			t.Errorf("part %d has %d bytes, %v", n, log.Bytes, err)
		}
	}
	if err := checkAll(t.Context(), fs); err != nil {
		t.Error(err)
	}
	for _, m := range moments {
		if _, at, err := Find(all, Until{Position: m.at}); err != nil || sumOf(t, c, fs, at) != m.sum {
			t.Errorf("entry %d differs: %v", m.at, err)
		}
		if i := slices.IndexFunc(c.times, func(k Mark) bool { return k.Position == m.at }); i < 0 || c.at(c.times[i].Time) != m.at {
			t.Errorf("the time of entry %d is lost", m.at)
		}
	}
}

// A full network file system can accept a write, fail its sync, and discard it.
func TestFailedSyncAtEndOfPart(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	appended, full := false, false
	r := open(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if !full || !strings.Contains(op.Path, "/log/") {
			return nil
		}
		if appended && op.Kind == errorfs.OpFileSyncData {
			return syscall.ENOSPC
		}
		appended = appended || op.Kind == errorfs.OpFileSyncData // that of Open
		return nil
	})))
	c := makeCopy(t, r, h).Copy
	log := fs.PathJoin(c.dir, logDir)
	if _, err := vfs.Clone(fs, fs, log, "/synced"); err != nil {
		t.Fatal(err)
	}
	h.Send(10)
	r.partLimit, full = partLimit{1, 1}, true
	if _, err := r.Grow(t.Context(), h, c, 0, Options{}); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	if err := errors.Join(fs.RemoveAll(log), fs.Rename("/synced", log), checkAll(t.Context(), fs)); err != nil {
		t.Error(err)
	}
}

// A countingSource counts the log entries fetched after Begin.
type countingSource struct {
	Source
	begun   bool
	entries int
}

func (q *countingSource) Begin(ctx context.Context) (Shot, error) {
	q.begun = true
	return q.Source.Begin(ctx)
}

func (q *countingSource) Log(ctx context.Context, from wal.Index, reader string) (Part, error) {
	p, err := q.Source.Log(ctx, from, reader)
	if q.begun {
		q.entries += len(p.Entries)
	}
	return p, err
}

// Make archives the outstanding log entries in the previous backup before it creates the
// checkpoint. A node keeps an unread checkpoint for one minute only, and archiving may take longer.
// In the opposite order, no backup could then succeed.
func TestLogBeforeCheckpoint(t *testing.T) {
	h := start(t, vfs.NewMem())
	r := open(t, vfs.NewMem())
	makeCopy(t, r, h)
	h.Send(500)
	q := &countingSource{Source: h}
	makeCopy(t, r, q)
	if q.entries > 10 {
		t.Errorf("%d entries were fetched after the checkpoint was created", q.entries)
	}
}

// Grow does not recreate a removed backup, which would then appear damaged.
func TestGrowRemoved(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	made := makeCopy(t, r, h)
	if err := fs.RemoveAll(made.dir); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Grow(t.Context(), h, made.Copy, 0, Options{}); err == nil {
		t.Error("Grow succeeded on a removed backup")
	}
	copies(t, fs, 0)
}

// A restored cluster reuses the log indexes of the original cluster. The entries of the restored
// cluster must not be archived in a backup of the original cluster.
func TestLogOfRestored(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	h.Send(50)
	made := makeCopy(t, r, h)
	h.Send(50)
	if gap, err := r.Grow(t.Context(), h, made.Copy, 0, Options{}); gap || err != nil {
		t.Fatalf("grow: %v, %v", gap, err)
	}
	h.Stop()
	disk := vfs.NewMem()
	if err := made.Restore(t.Context(), splitFS{disk, fs}, lone.Dir, made.Position); err != nil {
		t.Fatal(err)
	}
	again := start(t, disk)
	for _, n := range []int{10, 100} { // first fewer, then more entries than the backup
		again.Send(n)
		if gap, err := r.Grow(t.Context(), again, made.Copy, 0, Options{}); !gap || err != nil {
			t.Errorf("after %d more messages: gap %v, %v", n, gap, err)
		}
	}
}

// A recordingLog records the last argument of KeepLog.
type recordingLog struct {
	Log
	above wal.Index
}

func (k *recordingLog) KeepLog(above wal.Index) { k.above = above }

// After a restart, a node still retains the log entries that its earlier log readers need, until a
// reader has been inactive for a day.
func TestReadersAfterRestart(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(100)
	now := time.Now()
	cfg := h.cfg
	cfg.Now = func() time.Time { return now }
	log := &recordingLog{Log: cfg.Log}
	cfg.Log = log
	before := NewKeeper(cfg)
	if _, err := before.Log(t.Context(), 8, "backup"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		later time.Duration
		want  wal.Index
	}{{0, 7}, {-time.Hour, 7}, {readerIdle + time.Second, noReader}} {
		now = now.Add(c.later)
		log.above = 0
		after := NewKeeper(cfg)
		if after.Tidy(); log.above != c.want {
			t.Errorf("%v later the log is kept above entry %d, want %d", c.later, log.above, c.want)
		}
		after.tick()
	}
}

func TestFind(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(1e9+int64(s), 0) }
	early := &Copy{Position: 10, Time: at(10), times: []Mark{{12, at(12)}, {20, at(20)}, {20, at(25)}}}
	late := &Copy{Position: 40, Time: at(40)}
	for _, c := range []struct {
		until Until
		in    *Copy
		at    wal.Index
		err   string
	}{
		{Until{}, late, 40, ""},
		{Until{Position: 40}, late, 40, ""},
		{Until{Position: 15}, early, 15, ""},
		{Until{Position: 9}, nil, 0, "starts at entry 10"},
		{Until{Position: 30}, nil, 0, "ends at entry 20"},
		{Until{Position: 41}, nil, 0, "ends at entry 40"},
		{Until{Time: at(11)}, early, 10, ""},
		{Until{Time: at(15)}, early, 12, ""},
		{Until{Time: at(24)}, early, 20, ""},
		{Until{Time: at(30)}, nil, 0, "resumes at entry 40"},
		{Until{Time: at(9)}, nil, 0, "starts at entry 10"},
	} {
		got, i, err := Find([]*Copy{early, late}, c.until)
		if got != c.in || i != c.at || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%+v: entry %d, %v", c.until, i, err)
		}
	}
}

// An idle period is not a gap: every point in time between two backups can be restored.
func TestIdlePeriod(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	h.Send(10)
	first := makeCopy(t, r, h)
	second := makeCopy(t, r, h)
	moment := second.Time.Add(-time.Nanosecond)
	if c, at, err := Find(copies(t, fs, 2), Until{Time: moment}); err != nil || c.Name != first.Name || at < first.Position || at > second.Position { // on a slow machine, an election may add entries between the backups
		t.Errorf("entry %d, %v", at, err)
	}
}

func FuzzDecodePart(f *testing.F) {
	p := Part{Entries: []wal.Entry{{Index: 7, Term: 2, Kind: 1, Data: []byte("data")}, {Index: 8, Term: 3}}, Before: 1, Last: 9, Time: time.UnixMilli(5), Marks: []Mark{{7, time.UnixMilli(4)}}}
	f.Add(p.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := DecodePart(b)
		if err != nil {
			return
		}
		if again, err := DecodePart(p.Append(nil)); err != nil || len(again.Entries) != len(p.Entries) {
			t.Errorf("%+v round-trips as %+v, %v", p, again, err)
		}
	})
}

// A node without a master does not know when its last entries were committed. A restore of an earlier
// time must omit them, because they may be the purge that the operator wants to undo.
func TestUntilAfterStaleNode(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	now := time.Now()
	h.cfg.Now = func() time.Time { return now }
	r := open(t, fs)
	c := makeCopy(t, r, h).Copy
	before, until := c.End().Position, now.Add(time.Minute)
	h.Send(10)
	for _, near := range []bool{false, false, true} {
		now, h.cfg.Near = now.Add(time.Hour), func() bool { return near }
		if _, err := r.Grow(t.Context(), h, c, 0, Options{}); err != nil {
			t.Fatal(err)
		}
	}
	all := copies(t, fs, 1)
	if _, at, err := Find(all, Until{Time: until}); err != nil || at > before {
		t.Errorf("before the sends: entry %d, want at most %d: %v", at, before, err)
	}
	if _, at, err := Find(all, Until{Time: now}); err != nil || at != c.End().Position {
		t.Errorf("after the sends: entry %d, want %d: %v", at, c.End().Position, err)
	}
}

// The entries from a stale node count from the first run that confirms them, however many idle runs follow.
func TestIdleRunsAfterStaleNode(t *testing.T) {
	c := &Copy{Position: 1, Time: time.Unix(0, 0)}
	for _, second := range []int64{0, 0, 0, 10, 10, 20, 30, 40} { // a stale node repeats the previous time
		c.addMark(Mark{9, time.Unix(second, 0)})
	}
	for second, want := range map[int64]wal.Index{5: 1, 10: 9, 35: 9, 40: 9} {
		if _, got, err := Find([]*Copy{c}, Until{Time: time.Unix(second, 0)}); err != nil || got != want {
			t.Errorf("second %d: entry %d, want %d: %v", second, got, want, err)
		}
	}
	if len(c.times) > 3 {
		t.Errorf("%d marks for one entry", len(c.times))
	}
}
