package resident

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

const (
	// logDelay is how long after a closing the test may read the log line with its reason.
	logDelay = 3 * time.Second
	// dismissalTime is how long a disconnect may continue after its drain has ended.
	dismissalTime = 10 * time.Second
)

// The reasons that are not taken from the text of a log line.
const (
	reasonDrain       = "the node was drained or stopped"
	reasonEnded       = "the node's process was killed"
	reasonDisk        = "a request was refused during a disk fault"
	reasonUnexplained = "unexplained"
)

// A closing is the end of a connection, as the client has seen it. The node has closed the
// connection between aliveAt and at.
type closing struct {
	node    *proc.Node
	pid     int // the process that had the connection
	conn    string
	aliveAt time.Time
	at      time.Time
	cause   error
}

// explain counts a closing under its reason, and reports a violation if it has none.
func (s *Clients) explain(c closing) {
	time.Sleep(logDelay)
	reason := s.Log.reason(c.node.Name, c.aliveAt, c.at)
	switch {
	case reason != "":
	case c.node.Pid() != c.pid:
		reason = reasonEnded
	case errors.As(c.cause, new(*wire.Refusal)) && s.DiskFault(c.aliveAt):
		reason = reasonDisk
	default:
		reason = reasonUnexplained
		s.Report("connection %s was closed between %s and %s, and %s has logged no reason: %v",
			c.conn, c.aliveAt.Format(timeFormat), c.at.Format(timeFormat), c.node.Name, c.cause)
	}
	s.Say("connection %s ended at %s (%v): %s", c.conn, c.at.Format(timeFormat), c.cause, reason)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Closings[reason]++
}

// A Log collects the reasons for which the nodes have closed connections. The zero value is ready
// for use.
type Log struct {
	mu      sync.Mutex
	notices []*notice
}

// A notice is a log line that announces the end of connections.
type notice struct {
	node     string
	reason   string
	from, to time.Time // to is zero during a drain
	left     int       // the closings that the line can still explain; negative means any number
}

var (
	closingLine = regexp.MustCompile(`\| Closing client connections connections=(\d+) reason="?([^"|]*)`)
	portsLine   = regexp.MustCompile(`\| Closing the client ports and connections: (.*?)( holdClients=\S+)? \|`)
	drainEnd    = regexp.MustCompile(`\| (Drained: |The drain is undone|The client ports are open)`)
	address     = regexp.MustCompile(` \S+:\d+`)
)

// Line processes a log line that the test has read from a node at the given time.
func (l *Log) Line(node, line string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := closingLine.FindStringSubmatch(line); m != nil {
		count, _ := strconv.Atoi(m[1]) // the pattern admits only digits
		l.notices = append(l.notices, &notice{node, category(m[2]), now, now, count})
	} else if m := portsLine.FindStringSubmatch(line); m != nil {
		l.notices = append(l.notices, &notice{node, category(m[1]), now, now, -1})
	} else if strings.Contains(line, "| Draining: ") {
		l.notices = append(l.notices, &notice{node, reasonDrain, now, time.Time{}, -1})
	} else if drainEnd.MatchString(line) {
		end := now
		if strings.Contains(line, "undone") {
			end = now.Add(dismissalTime)
		}
		for _, n := range l.notices {
			if n.node == node && n.to.IsZero() {
				n.to = end
			}
		}
	}
}

// category removes the addresses and the underlying error from a reason.
func category(reason string) string {
	reason, _, _ = strings.Cut(address.ReplaceAllString(reason, ""), ": ")
	return strings.TrimSpace(reason)
}

// reason returns the logged reason for a closing between from and to, or "". It prefers the last
// line before to, and otherwise takes the first line after it.
func (l *Log) reason(node string, from, to time.Time) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var best *notice
	for _, n := range slices.Backward(l.notices) {
		if n.node != node || n.left == 0 || n.from.After(to.Add(logDelay)) || !n.to.IsZero() && n.to.Before(from) {
			continue
		}
		if best = n; !n.from.After(to) {
			break
		}
	}
	if best == nil {
		return ""
	}
	best.left--
	return best.reason
}
