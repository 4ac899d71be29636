package cli

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/testkit/lone"
)

func TestUntil(t *testing.T) {
	now := time.Date(2026, 12, 23, 14, 0, 0, 0, time.UTC)
	at := func(day, hour, minute int) backup.Until {
		return backup.Until{Time: time.Date(2026, 12, day, hour, minute, 0, 0, time.UTC)}
	}
	for text, want := range map[string]backup.Until{
		"": {}, "123456": {Position: 123456}, "90m": at(23, 12, 30), "11:59": at(23, 11, 59), "23:59": at(22, 23, 59), "2026-12-22 11:59": at(22, 11, 59),
	} {
		if got, err := parseUntil(text, now); err != nil || got.Position != want.Position || !got.Time.Equal(want.Time) {
			t.Errorf("%q is %v, want %v, %v", text, got, want, err)
		}
	}
	for _, text := range []string{"2026-12-24 11:59", "2026-12-24T11:59:00Z"} { // must not be moved to the previous day
		if got, err := parseUntil(text, now); err == nil || !strings.Contains(err.Error(), "is in the future") {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
}

// Restore prints the contents of the selected backup, because the newest backup may belong to a
// cluster that started empty after a data loss. An unreadable backup must not hide the other
// backups. In this test all messages are in the log, because the node stopped before it wrote a
// table.
func TestRestoreReportsContents(t *testing.T) {
	disk, dir := vfs.NewMem(), t.TempDir()
	h := lone.Start(t, disk)
	h.Send(5)
	h.Stop()
	node, err := backup.OpenStopped(disk, lone.Dir, "")
	if err != nil {
		t.Fatal(err)
	}
	r, err := backup.Open(disk, "/backup")
	if err != nil {
		t.Fatal(err)
	}
	made, err := r.Make(t.Context(), node, backup.Options{})
	if err = errors.Join(err, r.Close(), node.Close()); err != nil {
		t.Fatal(err)
	}
	if ok, err := vfs.Clone(disk, vfs.Default, "/backup", dir); !ok || err != nil {
		t.Fatal(ok, err)
	}
	restored := filepath.Join(t.TempDir(), "a")
	if out, errs, code := quorate(t, "restore", dir, "--store", restored); code != 0 || !strings.HasPrefix(out, made.Name+": 0 messages") || !strings.Contains(out, "extends to entry 4") {
		t.Errorf("exit code %d: %s%s", code, out, errs)
	}
	if _, errs, code := quorate(t, "restore", dir, "--store", restored); code != 1 || !strings.Contains(errs, "stop that node") {
		t.Errorf("exit code %d: %s", code, errs)
	}
	// The former cluster may still serve, so its backups must remain the newest.
	if _, errs, code := quorate(t, "backup", dir, "--store", restored); code != 1 || !strings.Contains(errs, "has not served yet") {
		t.Errorf("exit code %d: %s", code, errs)
	}
	must(t, "backup", t.TempDir(), "--store", restored)
	if err := os.Mkdir(filepath.Join(dir, "20261201T000000.000Z"), 0o750); err != nil {
		t.Fatal(err)
	}
	if _, errs, code := quorate(t, "restore", dir, "--store", filepath.Join(t.TempDir(), "b")); code == 0 || !strings.Contains(errs, "the newest is "+filepath.Join(dir, made.Name)) {
		t.Errorf("exit code %d: %s", code, errs)
	}
	if out, _, code := quorate(t, "backup", "check", dir); code == 0 || !strings.Contains(out, made.Name+": intact") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

// If an empty cluster was backed up after a data loss, the operator may need the backup before that
// one.
func TestEarlierUnrelatedCopy(t *testing.T) {
	lost, empty := membership.NewCluster(), membership.NewCluster()
	var all []*backup.Copy
	for _, cluster := range [][16]byte{lost, empty, membership.Successor(empty, time.Now())} {
		all = append(all, &backup.Copy{Cluster: hex.EncodeToString(cluster[:])})
	}
	for i, want := range []*backup.Copy{nil, all[0], all[0]} {
		if got := earlierUnrelatedCopy(all, all[i]); got != want {
			t.Errorf("backup %d: got %p, want %p", i, got, want)
		}
	}
}

// An empty input must fail, even if a killed command has left another archive unpacked.
func TestNoArchive(t *testing.T) {
	disk, dir := vfs.NewMem(), filepath.Join(t.TempDir(), "store")
	h := lone.Start(t, disk)
	h.Send(5)
	h.Stop()
	node, err := backup.OpenStopped(disk, lone.Dir, "")
	if err != nil {
		t.Fatal(err)
	}
	var archive bytes.Buffer
	_, err = backup.Stream(t.Context(), node, &archive, backup.Options{})
	if err = errors.Join(err, node.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Unpack(t.Context(), vfs.Default, dir+".quorate-unpack.tmp", &archive); err != nil {
		t.Fatal(err)
	}
	if err := (restoreRun{}).restoreStream(t.Context(), io.Discard, strings.NewReader(""), "", dir); !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("empty input: %v", err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	silent, w := io.Pipe()
	defer w.Close()
	time.AfterFunc(time.Millisecond, interrupt)
	if err := (restoreRun{}).restoreStream(ctx, io.Discard, silent, "", dir); err == nil || exists(dir+".quorate-unpack.tmp") {
		t.Errorf("interrupted: %v", err)
	}
}

// A restoreWatcher collects the output that a restore prints before a node can start from its store.
type restoreWatcher struct {
	store string
	early bytes.Buffer
}

func (w *restoreWatcher) Write(b []byte) (int, error) {
	if _, err := membership.LoadIdentity(vfs.Default, w.store); err == nil {
		return len(b), nil
	}
	return w.early.Write(b)
}

// A restore that is killed at its end leaves a usable store.
func TestRestorePrintsAfterBeforeTheStoreIsUsable(t *testing.T) {
	dir, w := t.TempDir(), &restoreWatcher{store: t.TempDir()}
	must(t, "backup", dir, "--store", stoppedStore(t))
	all, err := backup.Copies(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	at := all[0].End().Position
	if err := (restoreRun{}).restore(t.Context(), w, all[0], at, w.store); err != nil {
		t.Fatal(err)
	}
	if _, end := (&restoredStore{Store: w.store, Position: at}).describe(all[0]); !strings.Contains(w.early.String(), "--after "+end.String()+"\n") {
		t.Errorf("got %q, want --after %v", &w.early, end)
	}
	var refused strings.Builder // the value must not seem to describe the existing store
	if err := (restoreRun{}).restore(t.Context(), &refused, all[0], at, w.store); err == nil || refused.Len() > 0 {
		t.Errorf("a second restore printed %q: %v", &refused, err)
	}
}

// An archive holds a single point in time, so --until must be rejected.
func TestArchiveHasNoLog(t *testing.T) {
	if _, errs, code := quorate(t, "restore", "-", "--until", "90m", "--store", t.TempDir()); code == 0 || !strings.Contains(errs, "--until requires a backup directory") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

func TestBackupKeepsOtherFiles(t *testing.T) {
	disk, store, dir := vfs.NewMem(), t.TempDir(), t.TempDir()
	h := lone.Start(t, disk)
	h.Send(5)
	h.Stop()
	_, err := vfs.Clone(disk, vfs.Default, lone.Dir, store)
	others := []string{dir + "/database.partial/tables", dir + "/digest/2026"}
	if err = errors.Join(err, os.MkdirAll(others[0], 0o700), os.MkdirAll(others[1], 0o700)); err != nil {
		t.Fatal(err)
	}
	must(t, "backup", dir, "--store", store)
	must(t, "backup", "check", dir, "--digest")
	for _, name := range others {
		if !exists(name) {
			t.Errorf("%s was deleted", name)
		}
	}
}
