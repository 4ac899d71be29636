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
	for _, patches := range [][]Patch{Simulation, Race, Orders, AllMutants()} {
		if _, err := Write(root, t.TempDir(), patches...); err != nil {
			t.Error(err)
		}
	}
	named := map[string]bool{}
	for _, m := range Mutants {
		if named[m.Name] {
			t.Errorf("two mutants are named %s, so finding one would hide the other", m.Name)
		}
		named[m.Name] = true
		for _, p := range m.Patches {
			if !strings.Contains(p.New, "PLANTED") {
				t.Errorf("the mutant %s changes %s even if it is not selected", m.Name, p.File)
			}
		}
	}
	_, err = Write(root, t.TempDir(), Patch{"internal/storage/wal/doc.go", "no such text", ""})
	if err == nil || !strings.Contains(err.Error(), "0 times") {
		t.Errorf("a patch that does not apply: %v", err)
	}
}
