package audit

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestControlCharactersAreEscaped(t *testing.T) {
	const controls = "\x1b\x7f\u0085\u009b\u202e\u2028\U000e0001"
	path := filepath.Join(t.TempDir(), "audit.log")
	l := Open(path, 1<<20, slog.New(slog.DiscardHandler))
	l.Write(Record{User: "ä" + controls, On: controls})
	l.Close()
	line, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var r Record
	if err := json.Unmarshal(line, &r); err != nil || r.User != "ä"+controls || strings.ContainsAny(string(line), controls) || !strings.Contains(string(line), "ä") {
		t.Errorf("the line is %q: %v", line, err)
	}
}
