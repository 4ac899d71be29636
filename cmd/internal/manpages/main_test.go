package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWrite(t *testing.T) {
	dir := t.TempDir()
	if err := write("v1.2.3", dir); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"man/man1/quorate.1":                     "Quorate v1.2.3",
		"man/man1/quorate-cluster-status.1":      "--complete",
		"man/man1/quorate-restore.1":             ".EX\n  quorate restore ", // an example keeps its lines
		"bash-completion/completions/quorate":    "__start_quorate",
		"zsh/site-functions/_quorate":            "#compdef quorate",
		"fish/vendor_completions.d/quorate.fish": "complete -c quorate",
	} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q (%v):\n%.2000s", name, want, err, text)
		}
	}
}
