package client_test

import (
	"bytes"
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestExample runs the example in the documentation of package client.
func TestExample(t *testing.T) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "../../client/example_test.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	var source bytes.Buffer
	if err := format.Node(&source, fset, doc.Examples(file)[0].Play); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(program, source.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}

	run := exec.CommandContext(t.Context(), "go", "run", program)
	run.Env = append(os.Environ(), "CGO_ENABLED=0", "BROKER_URL=failover:("+open(t).urls["tcp"]+")")
	const want = "three apples for customer 7\ninvoiced\n"
	if out, err := run.CombinedOutput(); err != nil || string(out) != want {
		t.Errorf("the example prints %q (%v), want %q", out, err, want)
	}
}
