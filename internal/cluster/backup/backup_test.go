package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/faultfs"
	"github.com/quorate/quorate/internal/testkit/lone"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

func open(t *testing.T, fs vfs.FS) *Repository {
	t.Helper()
	r, err := Open(fs, "/backup")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func makeCopy(t *testing.T, r *Repository, src Source) Made {
	t.Helper()
	return makeWith(t, r, src, Options{Reader: "test"})
}

func makeWith(t *testing.T, r *Repository, src Source, o Options) Made {
	t.Helper()
	made, err := r.Make(t.Context(), src, o)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func copies(t *testing.T, fs vfs.FS, want int) []*Copy {
	t.Helper()
	all, err := Copies(fs, "/backup")
	if err != nil || len(all) != want {
		t.Fatalf("%d backups, want %d, %v", len(all), want, err)
	}
	return all
}

func sumOf(t *testing.T, c *Copy, fs vfs.FS, at wal.Index) string {
	t.Helper()
	sum, err := c.Digest(t.Context(), fs, "/digest", at)
	if err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(sum[:])
}

// At each entry that it covers, a backup has the same contents as the node had. So does a new
// cluster restored from the backup.
func TestRestore(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	h.Send(300)
	first := makeCopy(t, r, h)
	h.Send(20)
	at, sum := h.Digest()
	if gap, err := r.Grow(t.Context(), h, first.Copy, 0, Options{}); gap || err != nil {
		t.Fatalf("grow: %v, %v", gap, err)
	}
	h.Send(100)
	second := makeCopy(t, r, h)
	if second.Linked == 0 || second.Gap {
		t.Errorf("second backup: %d bytes linked, gap %v", second.Linked, second.Gap)
	}
	end, last := h.Digest()
	h.Stop()

	all := copies(t, fs, 2)
	for _, c := range all {
		if err := c.Check(t.Context(), fs, io.Discard); err != nil {
			t.Errorf("%s: %v", c.Name, err)
		}
	}
	for _, want := range []struct {
		until    Until
		at       wal.Index
		sum      string
		messages uint64
	}{{Until{}, end, last, 420}, {Until{Position: at}, at, sum, 320}} {
		c, to, err := Find(all, want.until)
		if err != nil || to != want.at {
			t.Fatalf("%+v: entry %d, want %d, %v", want.until, to, want.at, err)
		}
		if got := sumOf(t, c, fs, to); got != want.sum {
			t.Errorf("%+v: the contents differ", want.until)
		}
		disk := vfs.NewMem()
		if err := c.Restore(t.Context(), splitFS{disk, fs}, lone.Dir, to); err != nil {
			t.Fatal(err)
		}
		if err := c.Restore(t.Context(), splitFS{disk, fs}, lone.Dir, to); err == nil || !strings.Contains(err.Error(), "not empty") {
			t.Errorf("second restore into the same directory: %v", err)
		}
		again := start(t, disk)
		if again.Cluster() == h.Cluster() {
			t.Error("the restored cluster has the old cluster ID")
		}
		again.Send(1)
		if q, _ := again.Store.Lookup(store.KindQueue, "q"); q.Depth != want.messages+1 {
			t.Errorf("%+v: %d messages, want %d", want.until, q.Depth, want.messages+1)
		}
		again.Stop()
	}
}

// A node must refuse to start from an interrupted restore. Otherwise it could serve clients from an
// empty store.
func TestKilledRestore(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(20)
	fs := vfs.NewMem()
	made := makeCopy(t, open(t, fs), h)
	for killed := int64(1); ; killed++ {
		fsys, ops := memdisk.New(), atomic.Int64{}
		dying := errorfs.Wrap(splitFS{fsys, fs}, errorfs.InjectorFunc(func(errorfs.Op) error {
			if ops.Add(1) >= killed {
				return errorfs.ErrInjected
			}
			return nil
		}))
		if made.Restore(t.Context(), dying, lone.Dir, made.Position) == nil {
			return
		}
		names, _ := fsys.List(lone.Dir)
		if _, err := membership.LoadIdentity(fsys, lone.Dir); err != nil && len(names) > 0 && replica.Finished(fsys, lone.Dir) == nil {
			t.Fatalf("killed at operation %d: a node would start with %v", killed, names)
		} else if err != nil && slices.Contains(names, disk.LogDir) { // killed during the final steps
			canceled, cancel := context.WithCancel(t.Context())
			cancel()
			_ = made.Restore(canceled, splitFS{fsys, fs}, lone.Dir, made.Position)
			if names, _ = fsys.List(lone.Dir); len(names) > 0 && replica.Finished(fsys, lone.Dir) == nil {
				t.Fatalf("killed at operation %d, and failed again: a node would start with %v", killed, names)
			}
			if err := made.Restore(t.Context(), splitFS{fsys, fs}, lone.Dir, made.Position); err != nil {
				t.Fatalf("killed at operation %d, and repeated: %v", killed, err)
			}
		}
	}
}

// Digest ignores a temporary store that a killed command left behind, because that store may
// already be past the requested log entry.
func TestDigestAfterKill(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(20)
	fs := vfs.NewMem()
	r := open(t, fs)
	c := makeCopy(t, r, h).Copy
	at, sum := h.Digest()
	if gap, err := r.Grow(t.Context(), h, c, at, Options{}); gap || err != nil {
		t.Fatalf("grow: %v, %v", gap, err)
	}
	h.Send(20)
	if gap, err := r.Grow(t.Context(), h, c, 0, Options{}); gap || err != nil {
		t.Fatalf("grow: %v, %v", gap, err)
	}
	end := c.End().Position
	if err := c.assemble(t.Context(), fs, "/digest", end, true); err != nil {
		t.Fatal(err)
	}
	l, err := wal.Open("/digest/"+disk.LogDir, wal.Options{FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	_, err = DigestAt(fs, "/digest/"+disk.StateDir, l, end)
	if err = errors.Join(err, l.Close()); err != nil {
		t.Fatal(err)
	}
	if got := sumOf(t, c, fs, at); got != sum {
		t.Error("the contents differ")
	}
}

// Open rejects the directory of a single backup, because backups nested inside it would never be
// listed.
func TestOpenCopy(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	made := makeCopy(t, open(t, fs), h)
	if r, err := Open(fs, made.dir); err == nil {
		t.Errorf("Open succeeded; Close: %v", r.Close())
	}
	copies(t, fs, 1)
}

// Make rejects a lagging node whose backup would be older than the previous backup.
func TestBackupOfLaggingNode(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(100)
	h.Stop()
	old := vfs.NewMem()
	if ok, err := vfs.Clone(h.FS, old, lone.Dir, lone.Dir); !ok || err != nil {
		t.Fatal(ok, err)
	}
	h = start(t, h.FS)
	h.Send(200)
	fs := vfs.NewMem()
	r := open(t, fs)
	makeCopy(t, r, h)
	lagging, err := OpenStopped(old, lone.Dir, "")
	if err != nil {
		t.Fatal(err)
	}
	defer lagging.Close()
	if _, err := r.Make(t.Context(), lagging, Options{}); !errors.Is(err, ErrBehind) {
		t.Errorf("backup of a lagging node: got %v, want ErrBehind", err)
	}
	_, encrypted := newKey(t)
	if _, err := r.Make(t.Context(), lagging, encrypted); !errors.Is(err, ErrBehind) {
		t.Errorf("with a new key: got %v, want ErrBehind", err)
	}
	copies(t, fs, 1)
}

// A node that was killed while it installed a snapshot has a state that is ahead of its log. The
// backup contains that state.
func TestStoppedWhileInstalling(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Stop()
	if err := cloneDir(h.FS, lone.Dir, "/behind"); err != nil {
		t.Fatal(err)
	}
	h = start(t, h.FS)
	h.Send(200)
	h.Stop()
	state := h.FS.PathJoin("/behind", disk.StateDir)
	if err := errors.Join(h.FS.RemoveAll(state), cloneDir(h.FS, h.FS.PathJoin(lone.Dir, disk.StateDir), state)); err != nil {
		t.Fatal(err)
	}
	node, err := OpenStopped(h.FS, "/behind", "")
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if made := makeCopy(t, open(t, vfs.NewMem()), node); made.Holds.Messages == 0 {
		t.Error("the backup is empty")
	}
}

// splitFS reads /backup from one file system and uses another for everything else.
type splitFS struct {
	vfs.FS
	backup vfs.FS
}

func (b splitFS) of(name string) vfs.FS {
	if strings.HasPrefix(name, "/backup") {
		return b.backup
	}
	return b.FS
}
func (b splitFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return b.of(name).Open(name, o...)
}
func (b splitFS) List(name string) ([]string, error) { return b.of(name).List(name) }

// A flakySource fails all calls to Read after the first left calls.
type flakySource struct {
	Source
	left int
}

var errLinkDown = errors.New("the network link is down")

func (m *flakySource) Read(ctx context.Context, checkpointID, file string) (io.ReadCloser, error) {
	if m.left--; m.left < 0 {
		return nil, errLinkDown
	}
	return m.Source.Read(ctx, checkpointID, file)
}

// An interrupted backup is never listed, and the next attempt does not transfer its files again.
func TestInterruptedBackup(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	h.Send(300)
	for n := range 5 {
		if _, err := r.Make(t.Context(), &flakySource{h, n + 1}, Options{}); !errors.Is(err, errLinkDown) {
			t.Fatalf("attempt %d: %v", n, err)
		}
		copies(t, fs, 0)
		if names, _ := fs.List("/backup"); len(names) != 2 {
			t.Fatalf("attempt %d: all attempts are kept: %v", n, names)
		}
	}
	made := makeCopy(t, r, h)
	if made.Linked == 0 {
		t.Error("no file of the earlier attempts was reused")
	}
	if names, _ := fs.List("/backup"); len(names) != 2 {
		t.Errorf("left behind: %v", names)
	}
	if err := copies(t, fs, 1)[0].Check(t.Context(), fs, io.Discard); err != nil {
		t.Error(err)
	}
	if at, sum := h.Digest(); sumOf(t, made.Copy, fs, at) != sum {
		t.Error("the contents differ")
	}
}

// A busySource commits entries after its checkpoint, and fails once the backup has archived them.
type busySource struct {
	host
	position wal.Index
	archived chan struct{}
	once     sync.Once
}

func (s *busySource) Begin(ctx context.Context) (Shot, error) {
	shot, err := s.host.Begin(ctx)
	s.Send(10)
	s.position = shot.Position
	return shot, err
}

func (s *busySource) Log(ctx context.Context, from wal.Index, name string) (Part, error) {
	if s.position != 0 && from > s.position+1 && from != historyIndex {
		defer s.once.Do(func() { close(s.archived) })
	}
	return s.host.Log(ctx, from, name)
}

func (s *busySource) Read(context.Context, string, string) (io.ReadCloser, error) {
	<-s.archived
	return nil, errLinkDown
}

func TestInterruptedBackupKeepsTheLogOfThePreviousOne(t *testing.T) {
	h, fs, o := start(t, vfs.NewMem()), vfs.NewMem(), Options{Reader: "backup"}
	r := open(t, fs)
	h.Send(10)
	if _, err := r.Make(t.Context(), h, o); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Make(t.Context(), &busySource{host: h, archived: make(chan struct{})}, o); !errors.Is(err, errLinkDown) {
		t.Fatal(err)
	}
	if kept, end := h.retainAbove(time.Now()), copies(t, fs, 1)[0].End().Position; kept > end {
		t.Errorf("the node keeps its log above entry %d, but the previous backup ends at %d", kept, end)
	}
}

// A failed backup on the node's own disk is removed immediately, so that it takes no space from
// clients.
func TestInterruptedBackupOnStoreDisk(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(300)
	if _, err := open(t, h.FS).Make(t.Context(), &flakySource{h, 2}, Options{Shared: true}); !errors.Is(err, errLinkDown) {
		t.Fatal(err)
	}
	if names, _ := h.FS.List("/backup"); len(names) != 1 {
		t.Errorf("left behind: %v", names)
	}
}

func bytesIn(fs vfs.FS, dir string) (n int64) {
	names, _ := fs.List(dir)
	for _, name := range names {
		if info, err := fs.Stat(fs.PathJoin(dir, name)); err == nil && info.IsDir() {
			n += bytesIn(fs, fs.PathJoin(dir, name))
		} else if err == nil {
			n += info.Size()
		}
	}
	return n
}

// Leftover files that cannot be reused are removed before the free space is checked.
func TestLeftoversFreeSpace(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(300)
	disk := vfs.NewMem()
	r := open(t, disk)
	if _, err := r.Make(t.Context(), &flakySource{h, 1000}, Options{}); err != nil {
		t.Fatal(err)
	}
	all := copies(t, disk, 1)
	whole := bytesIn(disk, "/backup")
	if err := disk.Rename(all[0].dir, all[0].dir+partial); err != nil { // simulate an interrupted removal
		t.Fatal(err)
	}
	capacity := extraSpace + whole*3/2
	r.fs = faultfs.Before(disk, errorfs.OpGetDiskUsage, func(string) error {
		disk.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(max(capacity-bytesIn(disk, "/backup"), 0)), TotalBytes: uint64(capacity)})
		return nil
	})
	makeCopy(t, r, h)
}

// Check detects a flipped bit in any file.
func TestDamage(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	h.Send(200)
	made := makeCopy(t, r, h)
	h.Send(10)
	if _, err := r.Grow(t.Context(), h, made.Copy, 0, Options{}); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"", stateDir, logDir} {
		path := fs.PathJoin(made.dir, dir)
		names, err := fs.List(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			name = fs.PathJoin(path, name)
			info, err := fs.Stat(name)
			if err != nil {
				t.Fatal(err)
			}
			if info.IsDir() || info.Size() == 0 || fs.PathBase(name) == "LOCK" {
				continue
			}
			flip(t, fs, name, 100)
			if err := checkAll(t.Context(), fs); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s is damaged: %v", name, err)
			}
			flip(t, fs, name, 100)
		}
	}
	if err := checkAll(t.Context(), fs); err != nil {
		t.Error(err)
	}
}

// A damaged backup does not prevent the next backup, which does not reuse the damaged files.
func TestBackupAfterDamagedBackup(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	h.Send(200)
	made := makeCopy(t, r, h)
	h.Send(10)
	if _, err := r.Grow(t.Context(), h, made.Copy, 0, Options{}); err != nil {
		t.Fatal(err)
	}
	log := fs.PathJoin(made.dir, logDir)
	names, err := fs.List(log)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if name != lockFile {
			flip(t, fs, fs.PathJoin(log, name), 100)
		}
	}
	short := fs.PathJoin(made.dir, stateDir, made.Files[slices.IndexFunc(made.Files, func(f File) bool { return f.Origin != "" })].Name)
	if f, err := fs.Create(short, category); err != nil || f.Close() != nil {
		t.Fatal(err)
	}
	next := makeCopy(t, r, h)
	if err := next.Check(t.Context(), fs, io.Discard); err != nil {
		t.Error(err)
	}
	if err := fs.Remove(fs.PathJoin(next.dir, manifestFile)); err != nil { // simulate a partial manual removal
		t.Fatal(err)
	}
	last := makeCopy(t, r, h)
	if all, err := Copies(fs, "/backup"); len(all) != 2 || all[1].Name != last.Name || !errors.Is(err, ErrDamaged) {
		t.Errorf("%d backups are readable, want 2, %v", len(all), err)
	}
}

func checkAll(ctx context.Context, fs vfs.FS) error {
	all, err := Copies(fs, "/backup")
	for _, c := range all {
		err = errors.Join(err, c.Check(ctx, fs, io.Discard))
	}
	return err
}

func flip(t *testing.T, fs vfs.FS, name string, at int64) {
	t.Helper()
	f, err := fs.OpenReadWrite(name, category)
	if err != nil {
		t.Fatal(err)
	}
	info, _ := f.Stat()
	at = min(at, info.Size()-1)
	b := []byte{0}
	if _, err = f.ReadAt(b, at); err == nil {
		b[0] ^= 1
		_, err = f.WriteAt(b, at)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// A complete stream unpacks to a valid backup, and a truncated stream is rejected.
func TestStream(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(100)
	at, sum := h.Digest()
	var b strings.Builder
	if _, err := Stream(t.Context(), h, &b, Options{}); err != nil {
		t.Fatal(err)
	}
	fs := vfs.NewMem()
	c, err := Unpack(t.Context(), fs, "/s", strings.NewReader(b.String()))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Check(t.Context(), fs, io.Discard); err != nil {
		t.Error(err)
	}
	if sumOf(t, c, fs, at) != sum {
		t.Error("the contents differ")
	}
	for _, part := range []int{0, 600, b.Len() / 2, b.Len() - 2000} {
		if _, err := Unpack(t.Context(), fs, fmt.Sprintf("/part%d", part), strings.NewReader(b.String()[:part])); !errors.Is(err, ErrDamaged) {
			t.Errorf("%d of %d bytes: %v", part, b.Len(), err)
		}
	}
	whole, padding := b.String(), strings.Repeat("\x00", 100_000)
	for name, c := range map[string]struct {
		stream string
		want   error
	}{
		"padding":           {whole + padding, nil},
		"standard error":    {whole + "backed up the state at log entry 7\n", nil},
		"after text":        {whole + "done\n" + whole, ErrDamaged},
		"second archive":    {whole + whole, ErrDamaged},
		"encrypted":         {whole + "age-encryption.org/v1\n", ErrDamaged},
		"after padding":     {whole + padding + whole, ErrDamaged},
		"tar --concatenate": {whole[:len(whole)-1024] + whole, ErrDamaged},
	} {
		if _, err := Unpack(t.Context(), vfs.NewMem(), "/s", strings.NewReader(c.stream)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestDropCheckpoint(t *testing.T) {
	h := start(t, vfs.NewMem())
	h.Send(10)
	dropped, err := h.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	kept, err := h.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	h.DropCheckpoint(h.cfg.FS.PathJoin(h.cfg.Dir, dropped.ID))
	for id, want := range map[string]error{dropped.ID: ErrNoShot, kept.ID: nil} {
		f, err := h.Read(t.Context(), id, kept.Files[0].Name)
		if err == nil {
			err = f.Close()
		}
		if !errors.Is(err, want) {
			t.Errorf("checkpoint %s: %v, want %v", id, err, want)
		}
	}
}

// A file system without locks causes an error other than ErrBusy, so that callers do not wait for
// the lock.
func TestNoLocks(t *testing.T) {
	if _, err := Open(faultfs.Failing(vfs.NewMem(), errorfs.OpLock, "", syscall.ENOLCK), "/backup"); err == nil || errors.Is(err, ErrBusy) {
		t.Error(err)
	}
}

func TestPrune(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	h.Send(100)
	for range 3 {
		makeCopy(t, r, h)
	}
	// Old backups are removed first, because the new backup may need their space.
	if made, err := r.Make(t.Context(), &flakySource{h, 0}, Options{Keep: 2}); len(made.Gone) != 1 || !errors.Is(err, errLinkDown) {
		t.Fatalf("%v, %v", made.Gone, err)
	}
	if removed, err := r.Prune(1); len(removed) != 1 || err != nil {
		t.Fatalf("%v, %v", removed, err)
	}
	if err := copies(t, fs, 1)[0].Check(t.Context(), fs, io.Discard); err != nil {
		t.Error(err)
	}
}

// After a cluster has lost all its disks, nightly backups continue with a new, empty cluster. Prune
// removes older backups of the new cluster, but never the last backup of the lost cluster.
func TestPruneAfterLoss(t *testing.T) {
	fs := vfs.NewMem()
	r := open(t, fs)
	lost := start(t, vfs.NewMem())
	makeCopy(t, r, lost)
	last := makeCopy(t, r, lost)
	lost.Stop()
	empty := start(t, vfs.NewMem())
	for range 2 {
		makeCopy(t, r, empty)
		if removed, err := r.Prune(1); len(removed) != 1 || err != nil {
			t.Errorf("%v, %v", removed, err)
		}
	}
	if all := copies(t, fs, 2); all[0].Name != last.Name {
		t.Errorf("%s is left, want %s", all[0].Name, last.Name)
	}
}

// A cluster that continues from an earlier state lacks messages of its predecessor's last backup.
func TestPruneAfterRecovery(t *testing.T) {
	former, fs := start(t, vfs.NewMem()), vfs.NewMem()
	former.Send(1)
	r := open(t, fs)
	c := makeCopy(t, r, former)
	if err := c.Restore(t.Context(), fs, lone.Dir, c.Position); err != nil {
		t.Fatal(err)
	}
	former.Send(5)
	last, recovered := makeCopy(t, r, former), start(t, fs)
	recovered.Send(20)
	makeCopy(t, r, recovered)
	makeCopy(t, r, recovered)
	if removed, err := r.Prune(1); err != nil || copies(t, fs, 2)[0].Name != last.Name {
		t.Errorf("Prune removed %v: %v", removed, err)
	}
}

// The scheduled backup of a former node must not become the one that a restore selects. Its refusal deletes nothing.
func TestBackupOfReplacedCluster(t *testing.T) {
	former, fs := start(t, vfs.NewMem()), vfs.NewMem()
	former.Send(1)
	r := open(t, fs)
	c := makeCopy(t, r, former)
	if err := c.Restore(t.Context(), fs, lone.Dir, c.Position); err != nil {
		t.Fatal(err)
	}
	restored := start(t, fs)
	restored.Send(1)
	makeCopy(t, r, restored)
	makeCopy(t, r, restored)
	if _, err := r.Make(t.Context(), former, Options{Keep: 1}); err == nil {
		t.Error("the replaced cluster has the latest backup")
	}
	copies(t, fs, 3)
	makeCopy(t, r, start(t, vfs.NewMem()))
	if _, err := r.Make(t.Context(), former, Options{}); err == nil {
		t.Error("the backup of an unrelated cluster hides the replacement")
	}
}

func TestRefusedBackupPrunesNothing(t *testing.T) {
	_, encrypted := newKey(t)
	for name, o := range map[string]Options{"lagging node": {}, "missing key": encrypted} {
		h, fs := start(t, vfs.NewMem()), vfs.NewMem()
		var src Source = outdatedStore(t, &h, 0)
		if name == "missing key" {
			src = h
		}
		r := open(t, fs)
		for range 2 {
			if _, err := r.Make(t.Context(), h, o); err != nil {
				t.Fatal(err)
			}
		}
		if made, err := r.Make(t.Context(), src, Options{Keep: 1}); err == nil || len(made.Gone) > 0 {
			t.Errorf("%s: removed %v: %v", name, made.Gone, err)
		}
	}
}

// A slowClockSource is a node whose clock is an hour slow.
type slowClockSource struct{ Source }

func (n slowClockSource) Begin(ctx context.Context) (Shot, error) {
	s, err := n.Source.Begin(ctx)
	s.Time = s.Time.Add(-time.Hour)
	return s, err
}

// The backup created last is the newest, whatever the clock says. Find selects it, and Prune keeps
// it.
func TestClockSetBack(t *testing.T) {
	h := start(t, vfs.NewMem())
	fs := vfs.NewMem()
	r := open(t, fs)
	makeCopy(t, r, h)
	h.Send(1)
	newest := makeCopy(t, r, slowClockSource{h})
	if c, _, err := Find(copies(t, fs, 2), Until{}); err != nil || c.Name != newest.Name {
		t.Errorf("%s would be restored, want %s, %v", c.Name, newest.Name, err)
	}
	if _, err := r.Prune(1); err != nil {
		t.Error(err)
	}
	if c := copies(t, fs, 1)[0]; c.Name != newest.Name {
		t.Errorf("%s is left, want %s", c.Name, newest.Name)
	}
}
