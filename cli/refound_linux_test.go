package cli

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

// write makes files, whose directories are made too. Each has its name as its text.
func write(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(filepath.Base(name)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// files lists what is in a directory, with its text.
func files(t *testing.T, dir string) string {
	t.Helper()
	var all []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		rel, _ := filepath.Rel(dir, path)
		all = append(all, rel+"="+string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(all, " ")
}

// A store whose directory is a mount point gives its place to the new one inside, also when
// the command is interrupted between two files.
func TestRecoverInMountPoint(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("test", dir, "tmpfs", 0, ""); err != nil {
		t.Skipf("mounting is not allowed here: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	if !isMount(dir) {
		t.Skip("this kernel does not tell mount points")
	}
	fresh := filepath.Join(dir, "store.new")
	for name, interrupt := range map[string]func(){
		"not at all": func() {
			if _, err := replace(dir); err != nil {
				t.Fatal(err)
			}
		},
		"while the old files leave": func() {
			write(t, fresh, "former/IDENTITY")
			_ = os.Remove(filepath.Join(dir, "IDENTITY"))
			if err := errors.Join(mark(fresh, ready), mark(dir, ready)); err != nil {
				t.Fatal(err)
			}
		},
		"while the new files enter": func() {
			write(t, fresh, "former/IDENTITY", "former/log/1", "former/store/2")
			_ = errors.Join(os.Remove(filepath.Join(dir, "IDENTITY")), os.RemoveAll(filepath.Join(dir, "log")), os.RemoveAll(filepath.Join(dir, "store")))
			if err := errors.Join(os.Rename(filepath.Join(fresh, "log"), filepath.Join(dir, "log")), mark(fresh, ready), mark(dir, entering)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		write(t, dir, "BALLAST", "IDENTITY", "log/1", "store/2")
		if _, err := copyStore(dir); err != nil {
			t.Fatal(err)
		}
		write(t, fresh, "RESCUE")
		interrupt()
		if _, err := resume(dir); err != nil {
			t.Errorf("interrupted %s: %v", name, err)
		}
		want := "RESCUE=RESCUE log/1=1 store/2=2 store.old/IDENTITY=IDENTITY store.old/log/1=1 store.old/store/2=2"
		if got := files(t, dir); got != want {
			t.Errorf("interrupted %s:\n got %s\nwant %s", name, got, want)
		}
		for _, name := range []string{"RESCUE", "log", "store", "store.old"} {
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// The new store is made on the disk of the old one, wherever a link to that stands.
func TestRecoverBehindLink(t *testing.T) {
	disk, data := t.TempDir(), t.TempDir()
	write(t, disk, "leveldb/log/1")
	if err := os.Symlink(filepath.Join(disk, "leveldb"), filepath.Join(data, "leveldb")); err != nil {
		t.Fatal(err)
	}
	dirs, err := new(recovery).directories(&sockets{}, []string{data})
	want, _ := filepath.EvalSymlinks(filepath.Join(disk, "leveldb"))
	if err != nil || len(dirs) != 1 || dirs[0] != want {
		t.Errorf("%q, %v; want %s", dirs, err, want)
	}
}

// withoutLog makes the store of a node that found its log damaged and put it aside.
func withoutLog(t *testing.T) (dir string, table *seat.Table) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "leveldb")
	table = &seat.Table{Cluster: seat.NewCluster(), Replicas: 1, Version: 1, Seats: []seat.Seat{{Name: "a", ID: 7}}}
	s, err := store.Open(filepath.Join(dir, indexDirectory), store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s.Settle(9, 3, append([]byte{1, 0}, table.Append(nil)...))                     // see replica.encodeMembership
	if _, _, _, err := s.Checkpoint(filepath.Join(t.TempDir(), "x")); err != nil { // has it in the index
		t.Fatal(err)
	}
	log, err := wal.Open(filepath.Join(dir, logDirectory), wal.Options{})
	if err := errors.Join(err, s.Close(), log.Close(), seat.NewIdentity("a").Save(vfs.Default, dir)); err != nil {
		t.Fatal(err)
	}
	return dir, table
}

// A node that found its log damaged has put it aside, and belongs to no cluster. If it has the
// last store, what its index has goes on.
func TestRecoverWithoutLog(t *testing.T) {
	dir, table := withoutLog(t)
	var out strings.Builder
	r := &recovery{ctx: t.Context(), in: strings.NewReader("yes\n"), out: &out}
	if err := r.run([]string{dir}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "after entry 9 of term 3") {
		t.Errorf("announced:\n%s", out.String())
	}
	now, err := seat.LoadIdentity(vfs.Default, dir)
	if err != nil || !seat.Succeeds(now.Cluster, table.Cluster) {
		t.Errorf("%x, %v: it does not follow %x", now.Cluster, err, table.Cluster)
	}
}

// A person who interrupts the command at its question has decided nothing, and nothing is left that would keep the
// room of the store.
func TestRecoverInterrupted(t *testing.T) {
	dir, _ := withoutLog(t)
	ctx, interrupt := context.WithCancel(t.Context())
	silent, w := io.Pipe()
	defer w.Close()
	out := release(func() error { interrupt(); return nil })
	if err := (&recovery{ctx: ctx, in: silent, out: out}).run([]string{dir}); !errors.Is(err, errNotConfirmed) {
		t.Error(err)
	}
	if exists(dir+freshSuffix) || exists(dir+asideSuffix) {
		t.Error("a copy of the store is left")
	}
}

// A second run leaves alone what the first one has made that waits for its answer.
func TestRecoverTwice(t *testing.T) {
	dir, _ := withoutLog(t)
	var second error
	out := release(func() error {
		if exists(dir + freshSuffix) {
			second = errors.Join(second, (&recovery{ctx: t.Context(), out: io.Discard}).run([]string{dir}))
		}
		return nil
	})
	if err := (&recovery{ctx: t.Context(), in: strings.NewReader("yes\n"), out: out}).run([]string{dir}); err != nil {
		t.Error(err)
	}
	if second == nil {
		t.Error("both go on")
	}
}

// How far a store is says nothing beside one of another cluster, such as one that was given up.
func TestRecoverComparesStoresOfOneCluster(t *testing.T) {
	first := seat.NewCluster()
	store := func(name string, cluster [16]byte) *surveyed {
		return &surveyed{Directory: name, survivor: &replica.Survivor{Identity: seat.Identity{Cluster: cluster}}}
	}
	old, next, other := store("old", first), store("next", seat.Successor(first, time.Now())), store("other", seat.NewCluster())
	broken := &surveyed{Directory: "broken", Trouble: "no identity"}
	for _, c := range []struct {
		stores []*surveyed
		want   string
	}{
		{[]*surveyed{old, broken, old}, ""},
		{[]*surveyed{old, next}, "old is of a cluster that a person gave up"},
		{[]*surveyed{broken, next, old}, "old is of a cluster that a person gave up"},
		{[]*surveyed{old, other}, "old and other are of different clusters"},
	} {
		err := sameCluster(c.stores)
		if (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%v; want %q", err, c.want)
		}
	}
}

// On a file system that cannot exchange directories the old store is away for a moment. A command
// that is interrupted then is completed by the next one, and no node begins anew in between.
func TestRecoverWithoutExchange(t *testing.T) {
	data := t.TempDir()
	dir := filepath.Join(data, "leveldb")
	write(t, dir, "log/1", "store/2")
	if err := seat.NewIdentity("a").Save(vfs.Default, dir); err != nil {
		t.Fatal(err)
	}
	fresh, err := copyStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	write(t, fresh, "IDENTITY")
	if err := errors.Join(mark(fresh, ready), replica.Finished(vfs.Default, dir), os.Rename(dir, aside(dir))); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o755); err != nil { // by a node that is started
		t.Fatal(err)
	}
	if err := replica.Finished(vfs.Default, dir); err == nil {
		t.Error("a node begins anew")
	}
	if found, err := storeIn(data); err != nil || found != dir {
		t.Errorf("found %s, %v", found, err)
	}
	if done, err := resume(dir); err != nil || !done {
		t.Errorf("completed: %v, %v", done, err)
	}
	if got, want := files(t, dir), "IDENTITY=IDENTITY log/1=1 store/2=2"; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
