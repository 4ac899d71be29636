package daemon

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestRotate checks that a large log is renamed, that the oldest file is deleted, and that
// the process then writes to a new file.
func TestRotate(t *testing.T) {
	output := filepath.Join(t.TempDir(), "quorate.log")
	testRotate(t, output, output)
	testRotate(t, filepath.Join(t.TempDir(), "activemq.log"), output)
}

func testRotate(t *testing.T, name, output string) {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	files := LogFiles{int(f.Fd()): name}
	for i := range maxOldLogs + 3 {
		if _, err := fmt.Fprintf(f, "line %d", i); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(files.Rotate(output, 5), files.Rotate(output, 5)); err != nil {
			t.Fatal(err)
		}
	}
	kept, err := filepath.Glob(name + ".*")
	last, errLast := os.ReadFile(name + ".1")
	if err != nil || errLast != nil || len(kept) != maxOldLogs || string(last) != fmt.Sprintf("line %d", maxOldLogs+2) {
		t.Errorf("kept %v, the last is %q, %v", kept, last, errLast)
	}
}

func TestFailedOutputDoesNotEndTheLogFile(t *testing.T) {
	reader, closed := io.Pipe()
	reader.Close()
	var file strings.Builder
	if _, err := io.WriteString(everyWriter{closed, &file}, "line"); err == nil || file.String() != "line" {
		t.Errorf("the file has %q, and the error is %v", &file, err)
	}
}
