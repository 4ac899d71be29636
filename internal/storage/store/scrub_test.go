package store

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

func scrubFindings(t *testing.T, s *Store) (paths []string) {
	t.Helper()
	if err := s.Scrub(t.Context(), scrub.NewPass(t.Context(), 1<<40, func(path string, _ error) { paths = append(paths, path) })); err != nil {
		t.Fatal(err)
	}
	return paths
}

func TestScrubFindsEachDamagedFile(t *testing.T) { synctest.Test(t, scrubFindsEachDamagedFile) }

func scrubFindsEachDamagedFile(t *testing.T) {
	fs := vfs.NewMem()
	x := newRetainRig(t, fs)
	c := x.s.mu.ix.compactions
	c.mu.Lock()
	c.mu.allowed = false // the files must stay
	c.mu.Unlock()
	body := x.body(rigBody)
	x.do(func(b *Batch) { b.Enqueue(Enqueue{Targets: []Target{{Queue: x.a}}, Header: []byte("h"), Body: body}) })
	x.expect(1)
	synctest.Wait() // Pebble reads new tables in the background, and must not find the damage first
	names, err := fs.List(x.s.mu.ix.dir)
	if err != nil || len(names) < 6 {
		t.Fatal(names, err)
	}
	for _, name := range append(names, "../"+currentFile) {
		path := fs.PathJoin(x.s.mu.ix.dir, name)
		data, err := readFile(fs, path)
		if err != nil {
			t.Fatal(err)
		}
		part := data[len(data)/3:]
		if strings.HasSuffix(name, wal.LinkExt) {
			part = body
		}
		for kind, damage := range damages {
			if name == "LOCK" || strings.HasSuffix(name, ".log") || len(data) == 0 && kind != "missing" {
				continue
			}
			if err := damage(fs, path, bytes.Clone(data), part); err != nil {
				t.Fatal(err)
			}
			if got := scrubFindings(t, x.s); !slices.Equal(got, []string{path}) {
				t.Errorf("%s is %s: found %q", path, kind, got)
			}
			if err := replaceFile(fs, path, data); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// Pebble deletes its former, empty write-ahead log in the background after a start.
func TestScrubCatalogIgnoresDeletedLog(t *testing.T) {
	x := newRetainRig(t, vfs.NewMem())
	fs := completedFS{x.s.fs, []string{"000001.log"}} // deleted after the listing
	ix, err := openIncomplete(completedFS{FS: noLockFS{fs}}, x.s.currentIndex().dir)
	if err == nil {
		err = ix.close()
	}
	if err != nil {
		t.Error(err)
	}
}

// Flushes, compactions, releases and restarts replace files. None of that is damage.
func TestScrubOfAChangingStore(t *testing.T) {
	fs := vfs.NewMem()
	x := newRetainRig(t, fs)
	for round := range Seq(12) {
		done := make(chan error)
		go func() {
			done <- x.s.Scrub(t.Context(), scrub.NewPass(t.Context(), 1<<40, func(path string, err error) { t.Error(path, err) }))
		}()
		x.send(5, x.a)
		x.expect(1)
		x.consume(x.a, 5*round+1, 5*round+5)
		x.expect(0)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	if err := x.s.Close(); err != nil {
		t.Fatal(err)
	}
	x.s = x.log.open(t, fs, "store", Options{})
	if got := scrubFindings(t, x.s); got != nil {
		t.Error(got)
	}
}

func TestCheckpointAt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		s, err := Open("store", Options{FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		s.Settle(1, 1, nil)
		err = s.CheckpointAt(t.Context(), "three", func(applied wal.Index) (wal.Index, error) {
			go func() {
				for i := range wal.Index(5) {
					s.Settle(2+i, 1, nil)
				}
			}()
			synctest.Wait()
			if now, _, _ := s.Applied(); now != 1 || applied != 1 {
				t.Errorf("entry %d is applied, and %d was announced", now, applied)
			}
			return 3, nil
		})
		if meta, readErr := readCheckpointMeta(fs, "three"); err != nil || meta.applied != 3 {
			t.Fatal(meta.applied, err, readErr)
		}
		synctest.Wait()

		ctx, cancel := context.WithCancel(t.Context())
		go func() { synctest.Wait(); cancel() }()
		if err := s.CheckpointAt(ctx, "never", func(wal.Index) (wal.Index, error) { return 7, nil }); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		s.Settle(7, 1, nil)
		s.Settle(8, 1, nil) // the canceled call holds nothing back

		empty, err := Open("empty", Options{FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		defer empty.Close()
		restored := make(chan error, 1)
		go func() { synctest.Wait(); restored <- empty.Restore("three") }()
		err = empty.CheckpointAt(t.Context(), "restored", func(wal.Index) (wal.Index, error) { return 3, nil })
		if err := errors.Join(err, <-restored); err != nil {
			t.Errorf("a snapshot brings the awaited entry: %v", err)
		}
	})
}

// A snapshot copies a retained segment even if all of its messages are consumed.
func TestUnreadableSegmentWithoutPendingBodiesIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		x := newRetainRig(t, disk, func(o *Options) { o.Peers = func() []Peer { return nil } })
		x.send(100, x.a)
		x.expect(1)
		x.consume(x.a, 1, 25)
		x.expect(1)
		ix := x.s.currentIndex()
		path := disk.PathJoin(ix.dir, ix.retained.generations[0].files[0].name)
		if err := disk.Damage(path, memdisk.Unreadable, 0); err != nil {
			t.Fatal(err)
		}
		if got := scrubFindings(t, x.s); !slices.Equal(got, []string{path}) {
			t.Fatalf("found %q", got)
		}
		x.s.Damaged(path, ErrCorrupt)
		synctest.Wait()
		x.expect(0)
	})
}
