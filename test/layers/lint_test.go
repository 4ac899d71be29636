package layers

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// TestLinters gives scripts/lint.sh files with known faults and expects a finding from each tool.
func TestLinters(t *testing.T) {
	const untypedJS, untypedPython = "export function twice(n) {\n  return 2 * n;\n}\n", "def twice(n):\n    return 2 * n\n"
	for _, c := range []struct {
		name    string
		files   map[string]string
		finding string // a regular expression, or empty if the files must pass
	}{
		{"shellcheck", map[string]string{"test/tool": "#!/bin/sh\nrm $1\n"}, `test/tool:2.*SC2086`},
		{"eslint", map[string]string{"test/a.js": "undeclared();\n"}, `no-undef`},
		{"tsc", map[string]string{"console/pages/files/a.js": untypedJS}, `a\.js\(1,23\): error TS7006`},
		{"ruff", map[string]string{"test/a.py": "import os\n"}, `test/a\.py:1.*F401`},
		{"mypy", map[string]string{"scripts/a.py": untypedPython}, `scripts/a\.py:1.*no-untyped-def`},
		{"checkstyle", map[string]string{"test/A.java": "import java.util.List;\n\nclass A {}\n"}, `A\.java:1.*UnusedImports`},
		{"tests need no types", map[string]string{"test/a.js": untypedJS, "test/a.py": untypedPython}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, err := lint(t, c.files)
			if err == nil && bytes.Contains(out, []byte("is not installed")) {
				t.Skipf("%s", out)
			}
			if (err != nil) != (c.finding != "") || !regexp.MustCompile(c.finding).Match(out) {
				t.Errorf("got %v, want the finding %q:\n%s", err, c.finding, out)
			}
		})
	}
}

// lint runs a copy of the script on files in a temporary directory, with the linters of this work tree.
func lint(t *testing.T, files map[string]string) ([]byte, error) {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, sub := range []string{"scripts", "tools/lint"} {
		if err := os.CopyFS(filepath.Join(dir, sub), os.DirFS(filepath.Join(root, sub))); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "scripts/lint.sh"))
	cmd.Env = append([]string{"LINTERS=" + filepath.Join(root, ".cache/lint")}, os.Environ()...)
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		cmd.Args = append(cmd.Args, name)
	}
	return cmd.CombinedOutput()
}
