package ledger

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/message"
)

func TestExitLogIsBoundedOverDestinations(t *testing.T) {
	var out strings.Builder
	l := NewLog(slog.New(slog.NewTextHandler(&out, nil)))
	for i := range maxSubjects + 500 {
		l.Note(Subject{Destination: message.Destination{Kind: message.Queue, Name: strings.Repeat("q", i+1)}, Reason: Rejected}, 1, nil)
	}
	l.Close()
	// The other destinations share one immediate line and one summary.
	lines := out.String()
	if n := strings.Count(lines, "reason="); n != maxSubjects+2 || strings.Count(lines, "(others) reason=rejected messages=499") != 1 {
		t.Errorf("the log has %d lines, want %d with one summary for the other destinations", n, maxSubjects+2)
	}
}
