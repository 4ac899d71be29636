package test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A keyJudge follows what a program of test/clients says of its messages.
type keyChecker struct {
	*program
	event string // that counts: "confirmed" or "received"
	done  bool

	keys                  []string // in the order in which they came first
	seen                  map[string]bool
	duplicates, unflagged int // that came more than once, and those without the mark
	last                  time.Time
	gap                   time.Duration // the longest time between two
}

// drive starts a program, and follows what it says of an event.
func startKeyChecker(ctx context.Context, t *testing.T, event string, argv ...string) *keyChecker {
	t.Helper()
	j := &keyChecker{event: event, seen: map[string]bool{}}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	j.program = startProgram(t, cmd, func(line string) { j.record(t, line) })
	return j
}

func (j *keyChecker) record(t *testing.T, line string) {
	var e event
	if err := json.Unmarshal([]byte(line), &e); err != nil {
		t.Errorf("the client prints %q: %v", line, err)
	}
	switch {
	case e.Event == "failed":
		t.Errorf("the client: %s", e.Reason)
	case e.Event == "done":
		j.done = true
	case e.Event != j.event:
	case j.seen[e.Key]:
		if j.duplicates++; !e.Redelivered {
			j.unflagged++
		}
	default:
		now := time.Now()
		if len(j.keys) > 0 {
			j.gap = max(j.gap, now.Sub(j.last))
		}
		j.seen[e.Key], j.last, j.keys = true, now, append(j.keys, e.Key)
	}
}

// killMasters kills a master each time that the client has got so many messages further.
func (j *keyChecker) killMasters(ctx context.Context, t *testing.T, c *proc.Cluster, kills, interval int) {
	t.Helper()
	for i := range kills {
		j.until(ctx, "the next kill", func() bool { return len(j.keys) >= (i+1)*interval })
		master := c.Master(ctx)
		kill(t, master)
		c.Master(ctx) // another one
		restart(ctx, c, master)
	}
}

// finish waits until the client has done all.
func (j *keyChecker) finish(ctx context.Context) {
	j.t.Helper()
	j.until(ctx, "its end", func() bool { return j.done })
}

// allCame demands that what was sent has come, in order.
func wantAllReceived(t *testing.T, sent, received *keyChecker) {
	t.Helper()
	t.Logf("%d messages confirmed, %d received, %d of them again; the longest time without a confirmation was %v", len(sent.keys), len(received.keys), received.duplicates, sent.gap)
	for i, key := range sent.keys {
		if i == len(received.keys) {
			t.Errorf("%s was confirmed and not received", key)
			return
		}
		if received.keys[i] != key {
			t.Errorf("%s came in the place of %s", received.keys[i], key)
			return
		}
	}
	if more := received.keys[len(sent.keys):]; len(more) > 0 {
		t.Errorf("%v came and were not confirmed", more)
	}
}
