package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/faultfs"
	"github.com/quorate/quorate/internal/testkit/lone"
)

func largestTable(files []File) (largest File) {
	for _, f := range files {
		if strings.HasSuffix(f.Name, ".sst") && f.Size > largest.Size {
			largest = f
		}
	}
	return largest
}

// A damagedHost flips a bit in the largest table of each checkpoint. Its store stays intact.
type damagedHost struct {
	host
	t *testing.T
}

func (h damagedHost) Begin(ctx context.Context) (Shot, error) {
	s, err := h.host.Begin(ctx)
	if err != nil {
		return s, err
	}
	f := largestTable(s.Files)
	s.Files[slices.Index(s.Files, f)].Origin += "-damaged"
	path := h.FS.PathJoin(h.cfg.Dir, s.ID, f.Name)
	err = errors.Join(vfs.Copy(h.FS, path, "/unlinked"), h.FS.Rename("/unlinked", path))
	flip(h.t, h.FS, path, 100)
	return s, err
}

// No kind of backup succeeds with a damaged store, and the last good backup remains.
func TestBackupOfDamagedStore(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(200)
	_, encrypted := newKey(t)
	for _, o := range []Options{{}, encrypted} {
		o.Keep = 1
		fs := vfs.NewMem()
		r := open(t, fs)
		good := makeWith(t, r, h, o)
		if _, err := r.Make(t.Context(), damagedHost{h, t}, o); !errors.Is(err, ErrDamaged) {
			t.Errorf("Make: %v, want ErrDamaged", err)
		}
		if names, _ := fs.List("/backup"); len(names) != 2 || !slices.Contains(names, good.Name) {
			t.Errorf("the directory has %v, want %s and the lock", names, good.Name)
		}
	}
	var archive bytes.Buffer
	if _, err := Stream(t.Context(), damagedHost{h, t}, &archive, Options{}); !errors.Is(err, ErrDamaged) {
		t.Errorf("Stream: %v, want ErrDamaged", err)
	}
	if _, err := Unpack(t.Context(), vfs.NewMem(), "/unpacked", &archive); !errors.Is(err, ErrDamaged) {
		t.Errorf("Unpack: %v, want ErrDamaged", err)
	}
}

// A stored backup can hold a damaged store, with matching checksums. Such a backup replaces
// no good backup, and is restored only on request.
func TestUnverifiedDamagedBackup(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(200)
	r := open(t, fs)
	makeCopy(t, r, h)
	var archive bytes.Buffer
	if c, err := Stream(t.Context(), struct{ Source }{damagedHost{h, t}}, &archive, Options{}); err != nil || c.Verified {
		t.Fatalf("backup of a node that cannot verify: %+v, %v", c, err)
	}
	damaged, err := Unpack(t.Context(), fs, "/backup/99990101T000000.000Z", &archive)
	if err != nil {
		t.Fatal(err)
	}
	if made, err := r.Make(t.Context(), damagedHost{h, t}, Options{Keep: 1}); !errors.Is(err, ErrDamaged) || len(made.Gone) > 0 {
		t.Errorf("Make removed %v: %v", made.Gone, err)
	}
	if err := damaged.Restore(t.Context(), fs, lone.Dir, damaged.Position); !errors.Is(err, ErrDamaged) {
		t.Errorf("Restore: %v, want ErrDamaged", err)
	}
	damaged.AllowDamage = true
	if err := damaged.Restore(t.Context(), fs, lone.Dir, damaged.Position); err != nil {
		t.Error(err)
	}
	makeCopy(t, r, h)
	if removed, err := r.Prune(1); len(removed) != 2 || err != nil {
		t.Errorf("after a good backup, Prune removed %v: %v", removed, err)
	}
}

// Damage in the backup directory costs only the messages that it has hit.
func TestRestoreOfDamagedTable(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(200)
	key, encrypted := newKey(t)
	for name, damage := range map[string]func(fs vfs.FS, path string){
		"flipped": func(fs vfs.FS, path string) { flip(t, fs, path, 1000) },
		"missing": func(fs vfs.FS, path string) { _ = fs.Remove(path) },
	} {
		for _, o := range []Options{{}, encrypted} {
			fs := vfs.NewMem()
			c := makeWith(t, open(t, fs), h, o)
			c.Identities = key
			damage(fs, c.path(fs, largestTable(c.Files)))
			if err := c.Restore(t.Context(), fs, lone.Dir, c.Position); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "--allow-damage") {
				t.Fatalf("%s: %v, want ErrDamaged with a remedy", name, err)
			}
			c.AllowDamage = true
			if err := c.Restore(t.Context(), fs, lone.Dir, c.Position); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if local := name == "flipped" && len(o.Recipients) == 0; c.Unreadable == 0 || local && c.Unreadable >= 200 {
				t.Errorf("%s: %d messages are unreadable", name, c.Unreadable)
			}
		}
	}
}

// Damage in an encrypted table does not cost the messages after it.
func TestRestoreOfDamagedEncryptedTable(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(1)
	q, _ := h.Store.Lookup(store.KindQueue, "q")
	var b store.Batch
	for range 100 {
		body := make([]byte, 8<<10)
		_, _ = rand.Read(body) // it never fails
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q.ID}}, Header: []byte("h"), Body: body})
	}
	h.Store.Propose(&b, func(store.Result, error) {})
	h.Send(1)
	key, o := newKey(t)
	c := makeWith(t, open(t, fs), h, o)
	c.Identities, c.AllowDamage = key, true
	flip(t, fs, c.path(fs, largestTable(c.Files)), 100<<10)
	if err := c.Restore(t.Context(), fs, lone.Dir, c.Position); err != nil || c.Unreadable == 0 || c.Unreadable > 20 {
		t.Errorf("%d messages are unreadable, want 1 to 20: %v", c.Unreadable, err)
	}
}

// A table that cannot be opened may be intact, so a restore does not give up its messages.
func TestRestoreOfUnreadableTable(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(200)
	c := makeCopy(t, open(t, fs), h)
	c.AllowDamage = true
	disk := faultfs.Failing(fs, errorfs.OpOpen, c.path(fs, largestTable(c.Files)), syscall.EIO)
	if err := c.Restore(t.Context(), disk, lone.Dir, c.Position); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v and %d unreadable messages, want the read error", err, c.Unreadable)
	}
}

// A file that was damaged in the backup directory is transferred again.
func TestDamagedFileIsNotLinked(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(200)
	_, encrypted := newKey(t)
	for _, o := range []Options{{}, encrypted} {
		fs := vfs.NewMem()
		r := open(t, fs)
		first := makeWith(t, r, h, o)
		flip(t, fs, first.path(fs, largestTable(first.Files)), 300)
		if err := first.Check(t.Context(), fs, io.Discard); !errors.Is(err, ErrDamaged) {
			t.Errorf("Check: %v, want ErrDamaged", err)
		}
		if err := makeWith(t, r, h, o).Check(t.Context(), fs, io.Discard); err != nil {
			t.Error(err)
		}
	}
}

// Without its commit times, a backup would be restored without the messages in its log.
func TestMissingTimes(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(5)
	h.Stop()
	node, err := OpenStopped(h.FS, lone.Dir, "")
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if err := fs.Remove(fs.PathJoin(makeCopy(t, open(t, fs), node).dir, timesFile)); err != nil {
		t.Fatal(err)
	}
	if err := checkAll(t.Context(), fs); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}

// A restore finds the entries that were archived after the backup, even without their times.
func TestMissingTimesOfLaterEntries(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(1) // the first entry of the term must not arrive during the backup
	r := open(t, fs)
	c := makeCopy(t, r, &hookedSource{h, func() { h.Send(10) }})
	h.Send(20)
	if _, err := r.Grow(t.Context(), h, c.Copy, 0, Options{}); err != nil {
		t.Fatal(err)
	}
	check := func(state string) {
		for until, want := range map[Until]wal.Index{{}: c.End().Position, {Time: c.Time}: c.Position} {
			if _, at, err := Find(copies(t, fs, 1), until); at != want || err != nil {
				t.Errorf("%s times, %+v: entry %d, want %d: %v", state, until, at, want, err)
			}
		}
		if err := checkAll(t.Context(), fs); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s times: the check returns %v", state, err)
		}
	}
	flip(t, fs, fs.PathJoin(c.dir, timesFile), 1)
	check("damaged")
	if err := fs.Remove(fs.PathJoin(c.dir, timesFile)); err != nil {
		t.Fatal(err)
	}
	check("missing")
}

// The entries before the damage can still be restored.
func TestDamagedLogNamesRestorableEntry(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	r := open(t, fs)
	c := makeCopy(t, r, h)
	h.Send(20)
	_, err := r.Grow(t.Context(), h, c.Copy, 0, Options{})
	log := fs.PathJoin(c.dir, logDir)
	if err = errors.Join(err, fs.RemoveAll(log), fs.MkdirAll(log, 0o750)); err != nil {
		t.Fatal(err)
	}
	err = c.Restore(t.Context(), fs, lone.Dir, c.End().Position)
	if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), fmt.Sprint("--until ", c.Position)) {
		t.Errorf("got %v", err)
	}
	if err := c.Restore(t.Context(), fs, lone.Dir, c.Position); err != nil {
		t.Error(err)
	}
}

// One damaged bit costs only the entries from that bit on, and the restore must not omit them silently.
func TestRestoreUpToDamagedEntry(t *testing.T) {
	key, encrypted := newKey(t)
	for name, test := range map[string]struct {
		options Options
		limit   partLimit
		noTimes bool
	}{
		"one part":       {limit: defaultPartLimit},
		"several parts":  {limit: partLimit{1, 1}},
		"encrypted":      {limit: defaultPartLimit, options: encrypted},
		"unrecorded end": {limit: defaultPartLimit, noTimes: true},
	} {
		t.Run(name, func(t *testing.T) {
			h, fs := start(t, vfs.NewMem()), vfs.NewMem()
			r := open(t, fs)
			r.partLimit = test.limit
			c := makeWith(t, r, h, test.options).Copy
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			grow := func() {
				h.Send(10)
				_, err := r.Grow(t.Context(), h, c, 0, test.options)
				must(err)
			}
			grow()
			intact, sum := h.Digest()
			segment, err := fs.OpenReadWrite(fs.PathJoin(c.dir, partName(logDir, c.part), "0000000000000002.wal"), category)
			must(err)
			before, err := io.ReadAll(segment)
			must(err)
			grow()
			b, at := []byte{0}, int64(len(before))+40 // in the next entry
			_, err = segment.ReadAt(b, at)
			must(err)
			_, err = segment.WriteAt([]byte{b[0] ^ 1}, at)
			must(errors.Join(err, segment.Close()))
			if test.noTimes {
				c.PartEnds, c.LogEnd = nil, 0
				must(errors.Join(c.writeManifest(fs), fs.Remove(fs.PathJoin(c.dir, timesFile))))
			}

			c = copies(t, fs, 1)[0]
			c.Identities = key
			for _, c.AllowDamage = range []bool{true, false} {
				_, end, err := Find([]*Copy{c}, Until{})
				if err == nil {
					err = c.Restore(t.Context(), fs, lone.Dir, end)
				}
				if !errors.Is(err, wal.ErrCorrupt) || !strings.HasSuffix(err.Error(), fmt.Sprint("--until ", intact)) {
					t.Fatalf("want --until %d, got %v", intact, err)
				}
			}
			must(c.Restore(t.Context(), fs, lone.Dir, intact))
			if sumOf(t, c, fs, intact) != sum {
				t.Error("the restored contents differ")
			}
			makeWith(t, r, h, test.options)
		})
	}
}

// A stopped store that has lost its log or its index has only intact records.
func TestBackupOfIncompleteStore(t *testing.T) {
	for _, name := range []string{disk.LogDir, disk.StateDir} {
		h := start(t, vfs.NewMem())
		h.Send(5)
		h.Stop()
		l, err := wal.Open(h.FS.PathJoin(lone.Dir, disk.LogDir), wal.Options{FS: h.FS})
		if err != nil {
			t.Fatal(err)
		}
		term, err := l.Term(l.LastIndex())
		err = errors.Join(err, h.FS.Remove(h.FS.PathJoin(lone.Dir, "FOUNDING"))) // as on a node that joined later
		lost := h.FS.PathJoin(lone.Dir, name)
		if err := errors.Join(err, l.Reset(l.LastIndex(), term), l.Close(), h.FS.RemoveAll(lost), h.FS.MkdirAll(lost, 0o750)); err != nil {
			t.Fatal(err)
		}
		node, err := OpenStopped(h.FS, lone.Dir, "")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := open(t, vfs.NewMem()).Make(t.Context(), node, Options{}); err == nil || !strings.Contains(err.Error(), "has lost data") {
			t.Errorf("without the %s: %v", name, err)
		}
		if l, err := node.After(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "has lost data") {
			t.Errorf("without the %s: After returned %+v, %v", name, l, err)
		}
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestStoppedStoreWithoutTablesNamesRemedy(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(5)
	makeCopy(t, open(t, vfs.NewMem()), h) // flushes the index
	h.Stop()
	for _, path := range pathsBelow(h.FS, h.FS.PathJoin(lone.Dir, disk.StateDir)) {
		if strings.HasSuffix(path, ".sst") {
			if err := h.FS.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := OpenStopped(h.FS, lone.Dir, ""); err == nil || !strings.Contains(err.Error(), "store salvage") {
		t.Errorf("got %v", err)
	}
}

// A backup of a lagging node does not replace one with more recent data.
func TestPruneKeepsMoreRecentData(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(5)
	var archive bytes.Buffer
	if _, err := Stream(t.Context(), h, &archive, Options{}); err != nil {
		t.Fatal(err)
	}
	h.Send(5)
	r := open(t, fs)
	makeCopy(t, r, h)
	if _, err := Unpack(t.Context(), fs, "/backup/99990101T000000.000Z", &archive); err != nil {
		t.Fatal(err)
	}
	if removed, err := r.Prune(1); len(removed) > 0 || err != nil {
		t.Errorf("Prune removed %v: %v", removed, err)
	}
}

// An archive has no log, so its state must include the log of a stopped node.
func TestArchiveOfStoppedNode(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(5)
	h.Stop()
	node, err := OpenStopped(h.FS, lone.Dir, "")
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	var archive bytes.Buffer
	if _, err := Stream(t.Context(), node, &archive, Options{}); err != nil {
		t.Fatal(err)
	}
	c, err := Unpack(t.Context(), fs, "/unpacked", &archive)
	if err == nil {
		err = c.Restore(t.Context(), fs, lone.Dir, c.Position)
	}
	if err != nil {
		t.Fatal(err)
	}
	again := start(t, fs)
	again.Send(1)
	if q, _ := again.Store.Lookup(store.KindQueue, "q"); q.Depth != 6 {
		t.Errorf("%d messages, want 6", q.Depth)
	}
}

// A backup stays while its archived log reaches further than every later backup.
func TestPruneKeepsLongerLog(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	r := open(t, fs)
	makeCopy(t, r, h)
	makeCopy(t, r, h)
	h.Send(1)
	for want, c := range copies(t, fs, 2) {
		if _, err := r.Grow(t.Context(), h, c, 0, Options{}); err != nil {
			t.Fatal(err)
		}
		if removed, err := r.Prune(1); len(removed) != want || err != nil {
			t.Errorf("removed %v, want %d backups: %v", removed, want, err)
		}
	}
}

// outdatedStore restarts h, and returns its earlier store with a tail of entries that were never committed.
func outdatedStore(t *testing.T, h *host, tail int) *Stopped {
	t.Helper()
	h.Stop()
	if err := cloneDir(h.FS, lone.Dir, "/outdated"); err != nil {
		t.Fatal(err)
	}
	*h = start(t, h.FS)
	h.Send(10)
	s, err := OpenStopped(h.FS, "/outdated", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	term, _ := s.log.Term(s.log.LastIndex())
	for range tail {
		if err := s.log.Append(nil, []wal.Entry{{Index: s.log.LastIndex() + 1, Term: term}}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestOutdatedNodeSupersedesNoBackup(t *testing.T) {
	for name, tail := range map[string]int{"damaged log": 0, "damaged times": 0, "unrelated backup": 0, "former master": 50} {
		t.Run(name, func(t *testing.T) {
			h, fs := start(t, vfs.NewMem()), vfs.NewMem()
			outdated, r := outdatedStore(t, &h, tail), open(t, fs)
			c := makeCopy(t, r, &hookedSource{h, func() { h.Send(10) }})
			switch name {
			case "damaged log":
				names, _ := fs.List(fs.PathJoin(c.dir, logDir))
				flip(t, fs, fs.PathJoin(c.dir, logDir, slices.Min(names)), 100)
			case "damaged times":
				flip(t, fs, fs.PathJoin(c.dir, timesFile), 1)
			case "unrelated backup":
				makeCopy(t, r, start(t, vfs.NewMem()))
			}
			if _, err := r.Make(t.Context(), outdated, Options{}); !errors.Is(err, ErrBehind) {
				t.Errorf("got %v, want ErrBehind", err)
			}
			if removed, err := r.Prune(1); len(removed) > 0 || err != nil {
				t.Errorf("Prune removed %v: %v", removed, err)
			}
			makeCopy(t, r, h)
			if removed, err := r.Prune(1); !slices.Contains(removed, c.Name) {
				t.Errorf("after a current backup, Prune removed %v: %v", removed, err)
			}
		})
	}
}

// The uncommitted entries of a former master neither prevent a backup nor replace one.
func TestBackupOfFormerMaster(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	r := open(t, fs)
	former := makeCopy(t, r, outdatedStore(t, &h, 50))
	makeCopy(t, r, h)
	if err := fs.Rename(former.dir, "/backup/99990101T000000.000Z"); err != nil {
		t.Fatal(err)
	}
	if removed, err := r.Prune(1); len(removed) > 0 || err != nil {
		t.Errorf("Prune removed %v: %v", removed, err)
	}
}

// pathsBelow lists the files and directories below dir.
func pathsBelow(fs vfs.FS, dir string) (paths []string) {
	names, _ := fs.List(dir) // a file has no names
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		paths = append(append(paths, path), pathsBelow(fs, path)...)
	}
	return paths
}

// Whichever one or two files are lost or shortened, a restore reaches its target or fails, and Check
// reports every failure.
func TestLostFiles(t *testing.T) {
	h := start(t, vfs.NewMem())
	keys, encrypted := newKey(t)
	for _, o := range []Options{{}, encrypted} {
		whole := vfs.NewCrashableMem()
		r := open(t, whole)
		c := makeWith(t, r, h, o)
		want := map[Until]wal.Index{}
		for _, r.partLimit = range []partLimit{{1, 1}, {1, 1}, defaultPartLimit} {
			h.Send(3)
			if _, err := r.Grow(t.Context(), laterSource{h, c.End().Time.Add(time.Minute)}, c.Copy, 0, o); err != nil {
				t.Fatal(err)
			}
			for _, until := range []Until{{}, {Time: c.End().Time}, {Position: c.End().Position}} {
				want[until] = c.End().Position
			}
		}
		check := func(fs vfs.FS, damage string) {
			intact := checkAll(t.Context(), fs) == nil
			all, err := Copies(fs, "/backup")
			if err != nil {
				return
			}
			for until, end := range want {
				c, at, err := Find(all, until)
				if err == nil && intact {
					c.Identities = keys
					err = c.assemble(t.Context(), fs, fmt.Sprint("/", until), at, true)
				}
				if err == nil && at != end || err != nil && intact {
					t.Errorf("%s: %+v: intact %v, entry %d, want %d: %v", damage, until, intact, at, end, err)
				}
			}
		}
		paths := pathsBelow(whole, c.dir)
		for i, path := range paths {
			for _, other := range paths[i:] {
				if other != path && strings.Contains(path+other, stateDir) {
					continue
				}
				fs := whole.CrashClone(vfs.CrashCloneCfg{})
				_, _ = fs.RemoveAll(path), fs.RemoveAll(other) // path may contain other
				check(fs, "without "+path+" and "+other)
			}
			if info, _ := whole.Stat(path); !info.IsDir() {
				for _, size := range []int64{0, info.Size() / 2, info.Size() - 1} {
					fs := whole.CrashClone(vfs.CrashCloneCfg{})
					from, _ := whole.Open(path)
					if err := writeFile(fs, path, func(w io.Writer) error { _, err := io.CopyN(w, from, size); return err }); err != nil {
						t.Fatal(err)
					}
					check(fs, fmt.Sprint(path, " with ", size, " bytes"))
				}
			}
		}
	}
}

// A laterSource reports that its new entries were committed at one time.
type laterSource struct {
	Source
	now time.Time
}

func (s laterSource) Log(ctx context.Context, from wal.Index, reader string) (Part, error) {
	p, err := s.Source.Log(ctx, from, reader)
	p.Time, p.Marks, p.Stale = s.now, nil, false
	return p, err
}

// The last part of the log and its times file each show that the other has existed. Neither a check nor
// a further run may succeed without one of them.
func TestMissingLastPart(t *testing.T) {
	for _, name := range []string{logDir, timesFile} {
		h, fs := start(t, vfs.NewMem()), vfs.NewMem()
		r := open(t, fs)
		c := makeCopy(t, r, h)
		for _, r.partLimit = range []partLimit{{1, 1}, defaultPartLimit} {
			h.Send(3)
			if _, err := r.Grow(t.Context(), h, c.Copy, 0, Options{}); err != nil {
				t.Fatal(err)
			}
		}
		if err := fs.RemoveAll(fs.PathJoin(c.dir, partName(name, c.part))); err != nil {
			t.Fatal(err)
		}
		if err := checkAll(t.Context(), fs); !errors.Is(err, ErrDamaged) {
			t.Errorf("check without %s: got %v, want ErrDamaged", name, err)
		}
		newest, err := r.Newest()
		if err == nil {
			_, err = r.Grow(t.Context(), h, newest, 0, Options{})
		}
		if !errors.Is(err, ErrDamaged) {
			t.Errorf("without %s: got %v, want ErrDamaged", name, err)
		}
		makeCopy(t, r, h)
	}
}
