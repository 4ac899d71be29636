package trial

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestWitness checks that the witness detects each kind of violation.
func TestWitness(t *testing.T) {
	var reports []string
	w := newWitness(func(format string, args ...any) { reports = append(reports, fmt.Sprintf(format, args...)) })
	a, b := &proc.Node{Name: "n1"}, &proc.Node{Name: "n2"}
	logs := func(n *proc.Node, text, want string) {
		t.Helper()
		reports = nil
		w.line(n, "2026-12-17 06:21:00,683 | "+text+" | quorate | main")
		if all := strings.Join(reports, "; "); want == "" && all != "" || !strings.Contains(all, want) {
			t.Errorf("%s logs %q: got %q, want %q", n.Name, text, all, want)
		}
	}
	if w.checkLeaderSeen(); len(reports) != 1 {
		t.Errorf("got %q before any leader, want one report", reports)
	}
	logs(a, "INFO  | Became raft leader term=3 id=1", "")
	if w.checkLeaderSeen(); len(reports) != 0 {
		t.Errorf("got %q after a leader, want no report", reports)
	}
	logs(a, "INFO  | Clients are accepted after=2ms term=3", "")
	logs(a, "INFO  | Clients are accepted after=2ms term=3", "") // allowed after a restart
	logs(b, "INFO  | Clients are accepted after=2ms term=3", "two masters: n1 and n2")
	logs(b, "INFO  | Leads the log term=3 id=2", "two masters: n1 and n2")
	logs(b, "INFO  | Leads the log term=4 id=2", "")
	logs(a, "INFO  | Became raft leader term=4 id=1", "two masters: n2 and n1")
	logs(a, "WARN  | Disk is slow", "")
	logs(a, "ERROR | The store failed", "n1 logged")
	w.excuse(a, time.Now().Add(time.Hour))
	logs(a, "ERROR | The store failed", "")
	logs(a, "INFO  | panic: runtime error", "n1 logged")
	logs(b, "ERROR | The store failed", "n2 logged")
}
