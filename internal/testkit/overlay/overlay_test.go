package overlay

import (
	"path/filepath"
	"strings"
	"testing"
)

// Every patch matches its source text exactly once.
func TestPatches(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, patches := range [][]Patch{Simulation, Race} {
		if _, err := Write(root, t.TempDir(), patches...); err != nil {
			t.Error(err)
		}
	}
	for _, m := range Mutants {
		if _, err := Write(root, t.TempDir(), m.Patches...); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
	}
	_, err = Write(root, t.TempDir(), Patch{"wal/doc.go", "no such text", ""})
	if err == nil || !strings.Contains(err.Error(), "0 times") {
		t.Errorf("a patch that does not apply: %v", err)
	}
}
