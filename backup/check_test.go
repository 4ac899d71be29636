package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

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

// Earlier versions made backups of damaged stores, with matching checksums. Such a backup replaces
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
