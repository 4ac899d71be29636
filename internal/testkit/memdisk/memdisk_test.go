package memdisk

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// script runs one command per line. The write command writes the file's name and the line number to
// the file.
func script(t *testing.T, f *FS, text string) {
	t.Helper()
	for i, line := range strings.Split(strings.TrimSpace(text), "\n") {
		w := strings.Fields(line)
		var err error
		switch w[0] {
		case "mkdir":
			err = f.MkdirAll(w[1], 0o755)
		case "write":
			var file vfs.File
			if file, err = f.OpenReadWrite(w[1], ""); err == nil {
				_, err = file.WriteAt(fmt.Appendf(nil, "%s %d", w[1], i+1), 0)
			}
		case "rename":
			err = f.Rename(w[1], w[2])
		case "remove":
			err = f.RemoveAll(w[1])
		case "sync", "fail":
			view := f
			if w[0] == "fail" {
				view = f.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
					if op.Kind == errorfs.OpFileSync {
						return errorfs.ErrInjected
					}
					return nil
				}))
			}
			var file vfs.File
			if file, err = view.OpenDir(w[1]); err == nil {
				if err = file.Sync(); w[0] == "fail" && errors.Is(err, errorfs.ErrInjected) {
					err = nil
				}
			}
		default:
			t.Fatalf("unknown command %q", line)
		}
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
}

// show lists the files with their content.
func show(t *testing.T, f *FS, dir string) string {
	t.Helper()
	names, err := f.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, name := range names {
		path := f.PathJoin(dir, name)
		if info, err := f.Stat(path); err != nil {
			t.Fatal(err)
		} else if info.IsDir() {
			out = append(out, name+"/", show(t, f, path))
			continue
		}
		file, err := f.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(file)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, fmt.Sprintf("%s=%q", name, b))
	}
	return strings.Join(slices.DeleteFunc(out, func(s string) bool { return s == "" }), " ")
}

func TestCut(t *testing.T) {
	for _, c := range []struct{ name, script, strict, journal string }{
		{"file flushed, directory not flushed", "write a\nsync a", ``, `a="a 1"`},
		{"directory flushed, file not flushed", "write a\nsync .", `a=""`, `a=""`},
		{"a removal", "write a\nwrite b\nsync a\nsync b\nsync .\nremove a\nwrite b\nsync b", `a="a 1" b="b 7"`, `b="b 7"`},
		{"a removal before older data", "write a\nwrite b\nsync a\nsync b\nsync .\nwrite b\nremove a\nwrite c\nsync c", `a="a 1" b="b 2"`, `b="b 2" c="c 8"`},
		{"rename over an existing file", "write a\nsync a\nsync .\nwrite b\nsync b\nrename b a", `a="a 1"`, `a="a 1" b="b 4"`},
		{"a new directory", "mkdir x/y\nwrite x/y/a\nsync x/y/a\nsync x/y\nsync x", ``, `x/ y/ a="x/y/a 2"`},
		{"a flush that fails", "write a\nsync a\nsync .\nwrite a\nfail a\nsync a", `a="a 1"`, `a="a 1"`},
		{"a write after a failed flush", "write a\nsync a\nsync .\nwrite a\nfail a\nwrite a\nsync a", `a="a 6"`, `a="a 6"`},
	} {
		f := New()
		script(t, f, c.script)
		if got := show(t, f.Cut(Loss{}), "/"); got != c.strict {
			t.Errorf("%s: %s, want %s", c.name, got, c.strict)
		}
		if got := show(t, f.Cut(Loss{Journal: true}), "/"); got != c.journal {
			t.Errorf("%s, with a journal: %s, want %s", c.name, got, c.journal)
		}
		if got, want := show(t, f.Cut(Loss{Kept: 100}), "/"), show(t, f, "/"); got != want && !strings.Contains(c.script, "fail") {
			t.Errorf("%s, with nothing lost: %s, want %s", c.name, got, want)
		}
	}
}

// A power cut can leave any combination of old and new entries. The same seed always produces the
// same result.
func TestCutByChance(t *testing.T) {
	f := New()
	script(t, f, "write a\nsync a\nsync .\nwrite b\nsync b\nrename b c\nremove a")
	seen := map[string]bool{}
	for seed := range uint64(200) {
		draw := func() string {
			rng := rand.New(rand.NewPCG(seed, 1))
			return show(t, f.Cut(Loss{Kept: 50, RNG: rng}), "/")
		}
		if first := draw(); first != draw() {
			t.Fatalf("seed %d has two outcomes", seed)
		} else {
			seen[first] = true
		}
	}
	for _, want := range []string{``, `a="a 1"`, `c="b 4"`, `b="b 4"`, `b="b 4" c="b 4"`, `a="a 1" b="b 4"`, `a="a 1" c="b 4"`, `a="a 1" b="b 4" c="b 4"`} {
		if !seen[want] {
			t.Errorf("no seed produced %q", want)
		}
		delete(seen, want)
	}
	if len(seen) > 0 {
		t.Errorf("unexpected outcomes: %v", seen)
	}
}
