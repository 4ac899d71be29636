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

// A keyChecker tracks the message keys that a program in test/clients reports.
type keyChecker struct {
	*program
	event string // the event to track: "confirmed" or "received"
	done  bool

	keys                  []string // in order of first occurrence
	seen                  map[string]bool
	duplicates, unflagged int // all duplicates, and duplicates without the redelivered flag
	last                  time.Time
	gap                   time.Duration // longest time between two new keys
}

// startKeyChecker starts a program and tracks its reports of one event.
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

// killMasters kills and restarts the master the given number of times. Before each kill, it waits
// until the client has reported interval more messages.
func (j *keyChecker) killMasters(ctx context.Context, t *testing.T, c *proc.Cluster, kills, interval int) {
	t.Helper()
	for i := range kills {
		j.until(ctx, "the next kill", func() bool { return len(j.keys) >= (i+1)*interval })
		master := c.Master(ctx)
		kill(t, master)
		c.Master(ctx) // wait for the next master
		restart(ctx, c, master)
	}
}

// finish waits until the client reports that it is done.
func (j *keyChecker) finish(ctx context.Context) {
	j.t.Helper()
	j.until(ctx, "completion", func() bool { return j.done })
}

// wantAllReceived checks that exactly the confirmed messages were received, in order.
func wantAllReceived(t *testing.T, sent, received *keyChecker) {
	t.Helper()
	t.Logf("%d messages confirmed, %d received, %d duplicates; the longest time without a confirmation was %v", len(sent.keys), len(received.keys), received.duplicates, sent.gap)
	for i, key := range sent.keys {
		if i == len(received.keys) {
			t.Errorf("%s was confirmed and not received", key)
			return
		}
		if received.keys[i] != key {
			t.Errorf("received %s, want %s", received.keys[i], key)
			return
		}
	}
	if more := received.keys[len(sent.keys):]; len(more) > 0 {
		t.Errorf("%v were received but not confirmed", more)
	}
}
