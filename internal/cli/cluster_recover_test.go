package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// If the store directory is a symbolic link, the new store is created next to the link's target, on
// the same disk.
func TestRecoverThroughSymlink(t *testing.T) {
	fsys, data := t.TempDir(), t.TempDir()
	if err := os.MkdirAll(filepath.Join(fsys, "leveldb", disk.LogDir), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(fsys, "leveldb"), filepath.Join(data, "leveldb")); err != nil {
		t.Fatal(err)
	}
	dirs, err := new(recoverRun).directories(&sockets{}, []string{data})
	want, _ := filepath.EvalSymlinks(filepath.Join(fsys, "leveldb"))
	if err != nil || len(dirs) != 1 || dirs[0] != want {
		t.Errorf("%q, %v; want %s", dirs, err, want)
	}
}

// storeWithoutLog creates the store of a node that has detected a damaged log and has moved the log
// aside.
func storeWithoutLog(t *testing.T) (dir string, table *membership.Table) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "leveldb")
	table = &membership.Table{Cluster: membership.NewCluster(), Replicas: 1, Version: 1, Members: []membership.Member{{Name: "a", ID: 7}}}
	s, err := store.Open(filepath.Join(dir, disk.StateDir), store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s.Settle(9, 3, append([]byte{1, 0}, table.Append(nil)...))                     // see replica.encodeMembership
	if _, _, _, err := s.Checkpoint(filepath.Join(t.TempDir(), "x")); err != nil { // flushes the state to the index
		t.Fatal(err)
	}
	log, err := wal.Open(filepath.Join(dir, disk.LogDir), wal.Options{})
	if err := errors.Join(err, s.Close(), log.Close(), membership.NewIdentity("a").Save(vfs.Default, dir)); err != nil {
		t.Fatal(err)
	}
	return dir, table
}

// A node that has moved its damaged log aside belongs to no cluster. If its store is the only one
// left, the recovery continues with the contents of its index.
func TestRecoverWithoutLog(t *testing.T) {
	dir, table := storeWithoutLog(t)
	var out strings.Builder
	r := &recoverRun{ctx: t.Context(), in: strings.NewReader("yes\n"), out: &out}
	if err := r.run([]string{dir}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "after entry 9 of term 3") {
		t.Errorf("unexpected report:\n%s", out.String())
	}
	now, err := membership.LoadIdentity(vfs.Default, dir)
	if err != nil || !membership.Succeeds(now.Cluster, table.Cluster) {
		t.Errorf("cluster %x, %v: not a successor of %x", now.Cluster, err, table.Cluster)
	}
}

// Ctrl-C at the confirmation prompt changes nothing, and leaves no copy that would occupy disk
// space.
func TestRecoverInterrupted(t *testing.T) {
	dir, _ := storeWithoutLog(t)
	ctx, interrupt := context.WithCancel(t.Context())
	silent, w := io.Pipe()
	defer w.Close()
	out := writeHook(func() error { interrupt(); return nil })
	if err := (&recoverRun{ctx: ctx, in: silent, out: out}).run([]string{dir}); !errors.Is(err, errNotConfirmed) {
		t.Error(err)
	}
	if exists(dir+replica.Fresh) || exists(dir+".old") {
		t.Error("a copy of the store is left")
	}
}

// A second run must not touch the copy of a first run that is waiting for confirmation.
func TestRecoverTwice(t *testing.T) {
	dir, _ := storeWithoutLog(t)
	var second error
	out := writeHook(func() error {
		if exists(dir + replica.Fresh) {
			second = errors.Join(second, (&recoverRun{ctx: t.Context(), out: io.Discard}).run([]string{dir}))
		}
		return nil
	})
	if err := (&recoverRun{ctx: t.Context(), in: strings.NewReader("yes\n"), out: out}).run([]string{dir}); err != nil {
		t.Error(err)
	}
	if second == nil {
		t.Error("the second run did not fail")
	}
}
