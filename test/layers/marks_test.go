package layers

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestMarks finds marks such as [M8] that docs/dev/rules.md does not define, and definitions
// that no file refers to.
func TestMarks(t *testing.T) {
	const root = "../.."
	raw, err := os.ReadFile(filepath.Join(root, "docs", "dev", "rules.md"))
	if err != nil {
		t.Fatal(err)
	}
	defined := map[string]bool{} // the value is true if the mark is used
	for _, m := range regexp.MustCompile(`(?m)^\| ([MSC]\d+) \|`).FindAllStringSubmatch(string(raw), -1) {
		defined[m[1]] = false
	}
	files, err := exec.Command("git", "-C", root, "ls-files", "*.go", "*.md", "*.pml").Output()
	if err != nil {
		t.Skip("cannot list the files with git: ", err)
	}
	mark := regexp.MustCompile(`\[([MSC]\d+)\]`)
	for _, name := range strings.Fields(string(files)) {
		raw, err := os.ReadFile(filepath.Join(root, name))
		if err != nil || name == "docs/dev/rules.md" || name == "test/layers/marks_test.go" {
			continue // deleted and not committed, or about marks in general
		}
		for _, m := range mark.FindAllStringSubmatch(string(raw), -1) {
			if _, ok := defined[m[1]]; !ok {
				t.Errorf("%s: docs/dev/rules.md does not define [%s]", name, m[1])
				continue
			}
			defined[m[1]] = true
		}
	}
	for m, used := range defined {
		if !used {
			t.Errorf("docs/dev/rules.md defines [%s], and nothing refers to it", m)
		}
	}
}
