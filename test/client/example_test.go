package client_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const examplesFile = "../../client/example_test.go"

func read(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestExamples runs all examples in the documentation of package client, as one program.
func TestExamples(t *testing.T) {
	source := strings.Replace(read(t, examplesFile), "package client_test", "package main", 1)
	var calls []string
	for _, example := range regexp.MustCompile(`(?m)^func (Example\w*\(\))`).FindAllStringSubmatch(source, -1) {
		calls = append(calls, example[1])
	}
	program := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(program, []byte(source+"func main() {"+strings.Join(calls, ";")+"}"), 0o644); err != nil {
		t.Fatal(err)
	}

	var stderr strings.Builder
	run := exec.CommandContext(t.Context(), "go", "run", program)
	run.Env, run.Stderr = append(os.Environ(), "CGO_ENABLED=0", "BROKER_URL=failover:("+open(t).urls["tcp"]+")"), &stderr
	const want = "order 42\nAnn pays 500\nHELLO\ninvoiced three apples\n"
	if out, err := run.Output(); err != nil || string(out) != want {
		t.Errorf("the examples print %q (%v), want %q\n%s", out, err, want, &stderr)
	}
}

// TestManualQuotesTheExamples checks that the manual shows only code that TestExamples runs.
func TestManualQuotesTheExamples(t *testing.T) {
	examples := strings.ReplaceAll(read(t, examplesFile), "\n\t", "\n")
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(read(t, "../../docs/go.md"), -1)
	if len(blocks) == 0 {
		t.Error("the manual has no Go code")
	}
	for _, block := range blocks {
		if !strings.Contains(examples, block[1]) {
			t.Errorf("%s lacks this code of the manual:\n%s", examplesFile, block[1])
		}
	}
}
