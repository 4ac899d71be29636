package platform

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestFiles creates, modifies, replaces and removes a file.
func TestFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users")
	paths, old := []string{path}, time.Unix(1, 0)
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(name, old, old); err != nil {
			t.Fatal(err)
		}
	}
	var f WatchedFiles
	f.Changed(paths)
	f.Take()
	for _, c := range []struct {
		how    string
		change func()
	}{
		{"created", func() { write(path, "ann") }},
		{"extended", func() { write(path, "anna") }},
		{"replaced by a file of the same size and time", func() {
			write(path+".new", "bert")
			if err := os.Rename(path+".new", path); err != nil {
				t.Fatal(err)
			}
		}},
		{"removed", func() { _ = os.Remove(path) }},
	} {
		c.change()
		if f.Changed(paths) {
			t.Errorf("%s: reported at the first poll", c.how)
		}
		if !f.Changed(paths) || !f.Still(paths) {
			t.Errorf("%s: not reported", c.how)
		}
		f.Take()
		if f.Changed(paths) {
			t.Errorf("%s: reported twice", c.how)
		}
	}
}
