package test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestPermissions tries every operation as users with each set of permissions, with ActiveMQ's
// client and over STOMP. The expected results were recorded from ActiveMQ.
func TestPermissions(t *testing.T) {
	t.Parallel()
	classes := activemq(t)
	ctx := timeout(t, 3*time.Minute)
	elements, err := os.ReadFile("clients/java/rights.xml")
	if err != nil {
		t.Fatal(err)
	}
	expected, err := os.ReadFile("clients/java/rights.txt")
	if err != nil {
		t.Fatal(err)
	}
	c := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true, OpenWire: true, Elements: string(elements), Broker: `schedulerSupport="true"`})
	c.Start()
	n := c.Master(ctx)
	out, err := jmsProgram(ctx, classes, "Rights", "tcp://"+n.OpenWire, n.Stomp).Output()
	if err != nil {
		t.Errorf("the client: %v", err)
	}
	got, want := parseResults(string(out)), parseResults(string(expected))
	for key, theirs := range want {
		if ours := got[key]; ours != theirs && ours != intendedDifference(key, theirs) {
			t.Errorf("%s: got %q, want %q", key, ours, theirs)
		}
	}
	if len(got) != len(want) {
		t.Errorf("got %d results, want %d", len(got), len(want))
	}
}

// parseResults returns the output of Rights.java, keyed by operation and user.
func parseResults(printed string) map[string]string {
	all := map[string]string{}
	label := ""
	for line := range strings.Lines(printed) {
		line = strings.TrimSuffix(line, "\n")
		if name, ok := strings.CutPrefix(line, "== "); ok {
			label = name
		} else if user, answer, ok := strings.Cut(line, ": "); ok && line[0] != '#' {
			all[label+" by "+user] = answer
		}
	}
	return all
}

// intendedDifference returns the result that deliberately differs from ActiveMQ's, or "" if there
// is none.
func intendedDifference(key, theirs string) string {
	operation, user, _ := strings.Cut(key, " by ")
	before, _, _ := strings.Cut(theirs, ": ")
	switch operation {
	case "delete a queue", "delete a topic": // ActiveMQ checks no permission if the destination is in use
		kind := strings.TrimPrefix(operation, "delete a ")
		if !strings.Contains(user, "a") {
			return "JMSSecurityException User " + user + " is not authorized to remove: " + kind + "://t.new"
		}
	case "send to several": // the error names only the denied destination
		return before + ": queue://t.q"
	case "send to several, one forbidden":
		if !strings.Contains(user, "w") {
			return before + ": queue://t.q"
		}
		return before + ": queue://hidden.q"
	case "subscribe to several, one forbidden":
		if !strings.Contains(user, "r") {
			return before + ": queue://t.p"
		}
		return before + ": queue://hidden.q"
	case "STOMP: create a temporary queue": // the connection stays open, as after any other denial
		return strings.TrimSuffix(theirs, ", connection closed")
	case "send through a composite to a new queue": // a forward-only composite has no queue of its own to create
		return before + ": queue://hidden.new"
	}
	return ""
}
