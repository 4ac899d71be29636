package stomp

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/foreign"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// An event is one line of output from a program in test/clients.
type event struct {
	Event, Key, Reason string
	Redelivered        bool
	Keys               []string
}

// drive runs a program to completion and returns its events. If each is not nil, it is called for
// every event as the event arrives.
func drive(t *testing.T, program []string, each func(event), args ...string) []event {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program[0], append(program[1:], args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var events []event
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			t.Errorf("%q: %v", lines.Text(), err)
		}
		events = append(events, e)
		if each != nil {
			each(e)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v: %v\n%v\n%s", args, err, events, stderr.String())
	}
	return events
}

func keysOf(events []event, kind string) string {
	var keys []string
	for _, e := range events {
		if e.Event == kind {
			keys = append(append(keys, e.Keys...), strings.Fields(e.Key)...)
		}
	}
	return strings.Join(keys, " ")
}

func names(prefix string, n int) string {
	var keys []string
	for i := range n {
		keys = append(keys, fmt.Sprintf("%s-%d", prefix, i))
	}
	return strings.Join(keys, " ")
}

// TestForeignClients runs third-party client libraries. Each client sends messages across a cut
// connection, receives and acknowledges them, commits one transaction, and aborts another.
func TestForeignClients(t *testing.T) {
	for name, program := range foreign.Clients(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			solo.TestOverTCP(t, func(t *testing.T) {
				h := newTestServer(t, master.Limits{}, nil)
				at := h.address
				confirmed := 0
				sent := drive(t, program, func(e event) {
					if e.Event == "confirmed" {
						if confirmed++; confirmed == 5 {
							h.log.Cut()
						}
					}
				}, "send", at, "/queue/q", "10", "k", "20")
				if got := keysOf(sent, "confirmed"); got != names("k", 10) {
					t.Errorf("confirmed %s", got)
				}
				got := keysOf(drive(t, program, nil, "receive", at, "/queue/q", "10", "k"), "received")
				for key := range strings.FieldsSeq(names("k", 10)) {
					if !strings.Contains(got+" ", key+" ") {
						t.Errorf("received %s, without %s", got, key)
					}
				}
				drive(t, program, nil, "tx", at, "/queue/tx", "3", "k")
				if got := keysOf(drive(t, program, nil, "receive", at, "/queue/tx", "3", "k"), "received"); got != names("k-c", 3) {
					t.Errorf("received %s after one committed and one aborted transaction", got)
				}
			})
		})
	}
}
