package backup

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/lone"
)

// restartWithSnapshot restarts h, and returns a snapshot of the stopped node's disk.
func restartWithSnapshot(t *testing.T, h *host) *vfs.MemFS {
	t.Helper()
	h.Stop()
	snapshot := vfs.NewMem()
	if ok, err := vfs.Clone(h.FS, snapshot, lone.Dir, lone.Dir); !ok || err != nil {
		t.Fatal(ok, err)
	}
	*h = start(t, h.FS)
	return snapshot
}

func stopped(t *testing.T, h host) *Stopped {
	t.Helper()
	h.Stop()
	s, err := OpenStopped(h.FS, lone.Dir, "")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func growNewest(t *testing.T, r *Repository, src Source, o Options) error {
	t.Helper()
	c, err := r.Newest()
	if err != nil {
		t.Fatal(err)
	}
	gap, err := r.Grow(t.Context(), src, c, 0, o)
	if gap {
		return ErrCut
	}
	return err
}

// A sourceWithoutHistory yields backups whose manifests have no history.
type sourceWithoutHistory struct{ Source }

func (o sourceWithoutHistory) Begin(ctx context.Context) (Shot, error) {
	s, err := o.Source.Begin(ctx)
	s.History = nil
	return s, err
}

func (o sourceWithoutHistory) Log(ctx context.Context, from wal.Index, reader string) (Part, error) {
	p, err := o.Source.Log(ctx, from, reader)
	if from > p.Last {
		p.Entries = nil
	}
	return p, err
}

// A node that has returned to a disk snapshot neither extends nor replaces a backup of its lost entries.
func TestRevertedSource(t *testing.T) {
	for _, name := range []string{"checkpoint", "archive", "encrypted archive", "idle", "later term", "stopped"} {
		t.Run(name, func(t *testing.T) {
			h, fs := start(t, vfs.NewMem()), vfs.NewMem()
			r, o := open(t, fs), Options{}
			if name == "encrypted archive" {
				_, o = newKey(t)
			}
			source := func() Source {
				if name != "stopped" {
					return h
				}
				s := stopped(t, h)
				t.Cleanup(func() { _ = s.Close() })
				return s
			}
			h.Send(10)
			makeWith(t, r, h, o)
			snapshot := restartWithSnapshot(t, &h)
			h.Send(10)
			if !strings.HasSuffix(name, "archive") {
				makeWith(t, r, source(), o)
			} else if err := growNewest(t, r, h, o); err != nil {
				t.Fatal(err)
			}
			if _, err := r.Prune(1); err != nil {
				t.Fatal(err)
			}
			want := copies(t, fs, 1)[0].End().Position

			h = start(t, snapshot)
			if h.Send(10); name == "later term" {
				restartWithSnapshot(t, &h)
			}
			if name != "idle" {
				h.Send(50)
			}
			reverted := source()
			if err := growNewest(t, r, reverted, o); !errors.Is(err, errDiverged) {
				t.Errorf("Grow: %v", err)
			}
			o.Keep = 1
			if made, err := r.Make(t.Context(), reverted, o); !errors.Is(err, errDiverged) || made.Linked > 0 {
				t.Errorf("Make linked %d bytes: %v", made.Linked, err)
			}
			if got := copies(t, fs, 1)[0].End().Position; got != want {
				t.Errorf("the backup ends at entry %d, want %d", got, want)
			}

			empty, err := Open(fs, "/empty")
			if err != nil {
				t.Fatal(err)
			}
			defer empty.Close()
			if err := fs.Rename(makeWith(t, empty, reverted, o).dir, "/backup/99990101T000000.000Z"); err != nil {
				t.Fatal(err)
			}
			if removed, err := r.Prune(1); len(removed) > 0 || err != nil {
				t.Errorf("Prune removed %v: %v", removed, err)
			}
		})
	}
}

// Without a history in the manifest, the archived entries identify their leader.
func TestRevertedSourceOfOldBackup(t *testing.T) {
	h, r := start(t, vfs.NewMem()), open(t, vfs.NewMem())
	makeCopy(t, r, sourceWithoutHistory{h})
	snapshot := restartWithSnapshot(t, &h)
	h.Send(10)
	if err := growNewest(t, r, sourceWithoutHistory{h}, Options{}); err != nil {
		t.Fatal(err)
	}
	h = start(t, snapshot)
	h.Send(50)
	if err := growNewest(t, r, h, Options{}); !errors.Is(err, errDiverged) && !errors.Is(err, ErrCut) { // ErrCut if the terms differ
		t.Errorf("Grow: %v", err)
	}
}

// Restarts, upgrades, downgrades and backups of the stopped node continue one history.
func TestOneHistory(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	r := open(t, fs)
	makeCopy(t, r, sourceWithoutHistory{h})
	backUp := func(src Source) {
		t.Helper()
		if err := growNewest(t, r, src, Options{}); err != nil {
			t.Fatal(err)
		}
		made := makeCopy(t, r, src)
		if removed, err := r.Prune(1); made.Gap || len(removed) != 1 || err != nil {
			t.Fatalf("gap %v, removed %v: %v", made.Gap, removed, err)
		}
	}
	for range 2 {
		h.Send(10) // also waits until a restarted node has applied its log
		backUp(h)
		h.Send(10)
		backUp(sourceWithoutHistory{h})
		h.Send(10)
		s := stopped(t, h)
		backUp(s)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		h = start(t, h.FS)
	}
}
