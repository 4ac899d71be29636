package trial

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A witness reads every log line of the nodes and tracks the current master. It reports two masters
// in one term, and lines that no node should print.
type witness struct {
	report func(format string, args ...any)

	mu      sync.Mutex
	serving map[uint64]*proc.Node // by term
	leading map[uint64]*proc.Node
	master  *proc.Node
	term    uint64
	leader  uint64                   // term of the latest raft leader
	excused map[*proc.Node]time.Time // the node has a disk fault and may log errors until this time
}

func newWitness(report func(string, ...any)) *witness {
	return &witness{report: report, serving: map[uint64]*proc.Node{}, leading: map[uint64]*proc.Node{}, excused: map[*proc.Node]time.Time{}}
}

// A node logs one of these messages when it becomes raft leader.
const (
	leaderLine         = "Became raft leader"
	releasedLeaderLine = "Leads the log" // released binaries
)

var termOf = regexp.MustCompile(` term=(\d+)`)

func (w *witness) line(n *proc.Node, line string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case strings.Contains(line, "| Clients are accepted "):
		w.checkTerm(w.serving, n, line, "accept clients")
		w.master = n
		w.term = max(w.term, term(line))
	case strings.Contains(line, "| "+leaderLine+" "), strings.Contains(line, "| "+releasedLeaderLine+" "):
		w.checkTerm(w.leading, n, line, "lead")
		w.leader = max(w.leader, term(line))
	case strings.Contains(line, "| Master stopped |") && w.master == n:
		w.master = nil
	case forbidden(line) && !(time.Now().Before(w.excused[n]) && aboutDisk(line)):
		w.report("%s logged: %s", n.Name, line)
	}
}

// checkLeaderSeen reports a violation if no node logged that it became leader. That can only mean
// that the text of the log message has changed, in which case the witness cannot detect two leaders
// in one term.
func (w *witness) checkLeaderSeen() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.leading) == 0 {
		w.report("no node logged %q or %q: update the witness to the product's log message", leaderLine, releasedLeaderLine)
	}
}

func term(line string) uint64 {
	var t uint64
	if m := termOf.FindStringSubmatch(line); m != nil {
		_, _ = fmt.Sscan(m[1], &t)
	}
	return t
}

func (w *witness) checkTerm(by map[uint64]*proc.Node, n *proc.Node, line, action string) {
	t := term(line)
	if o := by[t]; o != nil && o != n {
		w.report("two masters: %s and %s both %s in term %d", o.Name, n.Name, action, t)
	}
	by[t] = n
}

// forbidden reports whether a log line indicates a bug.
func forbidden(line string) bool {
	for _, text := range []string{"| ERROR |", "panic", "fatal error: ", "DATA RACE", "corrupt"} {
		if strings.Contains(line, text) {
			return true
		}
	}
	return false
}

// aboutDisk reports whether a disk fault can explain a forbidden line.
func aboutDisk(line string) bool {
	return !strings.Contains(line, "panic") && !strings.Contains(line, "fatal error: ") && !strings.Contains(line, "DATA RACE")
}

func (w *witness) excuse(n *proc.Node, until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.excused[n] = until
}

// exited reports a process that ended by itself. This is allowed during a disk fault, because the
// node may fail to start.
func (w *witness) exited(n *proc.Node, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !time.Now().Before(w.excused[n]) {
		w.report("%s exited unexpectedly: %v", n.Name, err)
	}
}

// Master returns the node that last accepted clients, or nil if that node has stopped.
func (w *witness) Master() *proc.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.master != nil && !w.master.Running() {
		return nil
	}
	return w.master
}

func (w *witness) Term() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.term
}

// leaderTerm returns the term of the latest raft leader.
func (w *witness) leaderTerm() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leader
}

// masterChanges returns the number of terms with a master, except for the first.
func (w *witness) masterChanges() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(len(w.serving)-1, 0)
}

// diskFault reports whether any node has had a disk fault since the given time.
func (w *witness) diskFault(since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, until := range w.excused {
		if until.After(since) {
			return true
		}
	}
	return false
}
