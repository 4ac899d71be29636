package faultfs

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A program performs random operations below a root directory. The same seed produces the same
// operations on every file system.
type program struct {
	rng   *rand.Rand
	fs    vfs.FS
	root  string
	dirs  []string
	files []string
	open  map[string]vfs.File
	log   []string
}

func newProgram(seed uint64, fs vfs.FS, root string) *program {
	return &program{rng: rand.New(rand.NewPCG(seed, 0)), fs: fs, root: root, dirs: []string{""}, open: map[string]vfs.File{}}
}

func (p *program) path(name string) string { return p.fs.PathJoin(p.root, name) }

func pick(rng *rand.Rand, names []string) (int, string) {
	if len(names) == 0 {
		return 0, ""
	}
	i := rng.IntN(len(names))
	return i, names[i]
}

func (p *program) fresh(kind string) string {
	_, dir := pick(p.rng, p.dirs)
	return p.fs.PathJoin(dir, fmt.Sprintf("%s%d", kind, p.rng.IntN(1<<30)))
}

func (p *program) bytes(n int) []byte {
	b := make([]byte, 1+p.rng.IntN(n))
	for i := range b {
		b[i] = byte(p.rng.Uint32())
	}
	return b
}

// step performs one random operation. It never reuses a removed name, but a rename may replace an
// existing file.
func (p *program) step() error {
	k, name := pick(p.rng, p.files)
	action, err := "", error(nil)
	switch op := p.rng.IntN(16); {
	case op == 0 || name == "":
		name = p.fresh("f")
		action = "create " + name
		p.files = append(p.files, name)
		p.open[name], err = p.fs.Create(p.path(name), vfs.WriteCategoryUnspecified)
	case op == 1:
		name = p.fresh("d")
		action = "mkdir " + name
		p.dirs = append(p.dirs, name)
		err = p.fs.MkdirAll(p.path(name), 0o755)
	case op == 2:
		action = "remove " + name
		delete(p.open, name)
		p.files = append(p.files[:k], p.files[k+1:]...)
		err = p.fs.Remove(p.path(name))
	case op <= 4:
		to := p.fresh("f")
		if _, over := pick(p.rng, p.files); op == 3 && p.open[over] != p.open[name] { // renaming a file onto its own hard link would keep both names
			to = over
		} else {
			p.files = append(p.files, to)
		}
		action = "rename " + name + " " + to
		p.open[to] = p.open[name]
		delete(p.open, name)
		p.files = append(p.files[:k:k], p.files[k+1:]...)
		err = p.fs.Rename(p.path(name), p.path(to))
	case op == 5:
		to := p.fresh("l")
		action = "link " + name + " " + to
		p.files = append(p.files, to)
		p.open[to] = p.open[name]
		err = p.fs.Link(p.path(name), p.path(to))
	case op <= 8:
		_, dir := pick(p.rng, p.dirs)
		action = "sync directory " + dir
		err = flushDir(p.fs, p.path(dir))
	case op <= 11:
		action = "sync " + name
		err = p.open[name].Sync()
	default:
		b := p.bytes(5000)
		info, serr := p.open[name].Stat()
		if serr != nil {
			return serr
		}
		at := p.rng.Int64N(info.Size() + 1)
		action = fmt.Sprintf("write %s at %d, %d bytes", name, at, len(b))
		_, err = p.open[name].WriteAt(b, at)
	}
	p.log = append(p.log, action)
	if err != nil {
		return fmt.Errorf("%s: %w", action, err)
	}
	return nil
}

func flushDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

// tree adds the files below a directory, with their content, and the subdirectories to into.
func tree(t *testing.T, fs vfs.FS, root, name string, into map[string]string) map[string]string {
	t.Helper()
	names, err := fs.List(fs.PathJoin(root, name))
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		path := fs.PathJoin(name, n)
		info, err := fs.Stat(fs.PathJoin(root, path))
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			into[path] = "directory"
			tree(t, fs, root, path, into)
			continue
		}
		f, err := fs.Open(fs.PathJoin(root, path))
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(f)
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		into[path] = string(b)
	}
	return into
}

func newFS(t *testing.T) (*FS, string) {
	t.Helper()
	top, err := os.MkdirTemp("/dev/shm", "faultfs-") // flushes are instant on tmpfs
	if err != nil {
		top = t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(top) })
	root := filepath.Join(top, "disk")
	if err := os.Mkdir(root, 0o755); err != nil {
		t.Fatal(err)
	}
	f, err := New(root)
	if err != nil {
		t.Fatal(err)
	}
	return f, root
}

// A power cut leaves the same files in faultfs and memdisk as in Pebble's crashable in-memory file
// system.
func TestCutMatchesMemoryFileSystems(t *testing.T) {
	for seed := range uint64(60) {
		f, root := newFS(t)
		mem := vfs.NewCrashableMem()
		small := memdisk.New()
		real, model, third := newProgram(seed, f, root), newProgram(seed, mem, "/"), newProgram(seed, small, "/")
		for range 20 + 3*seed {
			if err := real.step(); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if err := model.step(); err != nil {
				t.Fatalf("seed %d, in memory: %v", seed, err)
			}
			if err := third.step(); err != nil {
				t.Fatalf("seed %d, memdisk: %v", seed, err)
			}
		}
		if err := f.Cut(0); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		got := tree(t, vfs.Default, root, "", map[string]string{})
		want := tree(t, mem.CrashClone(vfs.CrashCloneCfg{}), "/", "", map[string]string{})
		compare(t, seed, got, want, real.log)
		compare(t, seed, tree(t, small.Cut(memdisk.Loss{}), "/", "", map[string]string{}), want, third.log)
		if t.Failed() {
			return
		}
	}
}

func compare(t *testing.T, seed uint64, got, want map[string]string, log []string) {
	t.Helper()
	for path, content := range want {
		if g, ok := got[path]; !ok {
			t.Errorf("seed %d: %s is missing", seed, path)
		} else if g != content {
			t.Errorf("seed %d: %s has %d bytes that differ from the %d flushed bytes", seed, path, len(g), len(content))
		}
	}
	for path := range got {
		if _, ok := want[path]; !ok {
			t.Errorf("seed %d: %s exists but was not flushed", seed, path)
		}
	}
	for i := 0; t.Failed() && i < len(log); i++ {
		t.Log(log[i])
	}
}

// Files that were flushed and not modified afterwards survive, regardless of which unflushed data
// survives.
func TestCutKeepsFlushedData(t *testing.T) {
	partly := 0
	for seed := uint64(1); seed <= 25; seed++ {
		f, root := newFS(t)
		p := newProgram(seed, f, root)
		steps := func(n int) {
			for range n {
				if err := p.step(); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
		}
		steps(60)
		for _, dir := range p.dirs {
			if err := flushDir(f, p.path(dir)); err != nil {
				t.Fatal(err)
			}
		}
		for _, file := range p.open {
			if err := file.Sync(); err != nil {
				t.Fatal(err)
			}
		}
		before := tree(t, f, root, "", map[string]string{})
		p.dirs = []string{""} // the remaining steps use only new names
		p.files, p.open = nil, map[string]vfs.File{}
		steps(60)
		now := tree(t, f, root, "", map[string]string{})
		if err := f.Cut(2*seed + 1); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		got := tree(t, vfs.Default, root, "", map[string]string{})
		for path, content := range before {
			if got[path] != content {
				t.Errorf("seed %d: %s was flushed but its content changed", seed, path)
			}
		}
		if len(got) > len(before) && len(got) < len(now) {
			partly++
		}
	}
	if partly == 0 {
		t.Error("no power cut kept only a part of the unflushed files")
	}
}

// A node replaces its start record without the FS, and so removes the temporary file of an interrupted start.
func TestCutAfterAnUntrackedRemoval(t *testing.T) {
	root := filepath.Join(t.TempDir(), "disk")
	leftover := filepath.Join(root, "record.tmp")
	if err := errors.Join(os.Mkdir(root, 0o755), os.WriteFile(leftover, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	f, err := New(root)
	if err = errors.Join(err, os.Remove(leftover)); err != nil {
		t.Fatal(err)
	}
	if err := f.Cut(0); err != nil {
		t.Error(err)
	}
}
