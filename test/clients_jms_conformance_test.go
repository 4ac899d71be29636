package test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// jmsClients are the tested versions of ActiveMQ's Java client, one per release line.
var jmsClients = []string{"5.15.3", "5.19.13", "6.4.1"}

// compatVersions returns the client versions that make suite NAME=compat selects. In other runs it skips
// the test.
func compatVersions(t *testing.T) []string {
	t.Helper()
	which := os.Getenv("QUORATE_COMPAT")
	switch which {
	case "":
		t.Skip("make suite NAME=compat runs this")
	case "all":
		return jmsClients
	}
	return strings.Fields(which)
}

// jmsClient returns the class path for a version of ActiveMQ's client, with the dependencies that
// an application would have. The optional project names a directory in test/clients other than jms.
func jmsClient(t *testing.T, version string, project ...string) string {
	t.Helper()
	out, err := exec.Command("../scripts/jms.sh", append([]string{version}, project...)...).Output()
	if err != nil {
		t.Skipf("ActiveMQ's client %s is not installed: %v (make deps fetches it)", version, err)
	}
	return strings.TrimSpace(string(out))
}

// TestJMSConformance runs the public conformance suite of JMS through the newest client. The client
// connects to a single node, and to a slave of a cluster.
func TestJMSConformance(t *testing.T) {
	t.Parallel()
	classes := jmsClient(t, jmsClients[len(jmsClients)-1])
	for name, nodes := range map[string]int{"alone": 1, "through a slave": 3} {
		t.Run(name, func(t *testing.T) {
			if nodes > 1 {
				proc.OnlyIfLong(t)
			}
			t.Parallel()
			ctx := timeout(t, 5*time.Minute)
			runConformance(ctx, t, classes, jmsEntryOf(ctx, t, proc.Setup{Nodes: nodes, AllClients: nodes > 1}))
		})
	}
}

func testConformance(t *testing.T, classes string) {
	ctx := timeout(t, 5*time.Minute)
	runConformance(ctx, t, classes, jmsEntry(ctx, t))
}

// runConformance runs the conformance suite against the broker at url.
func runConformance(ctx context.Context, t *testing.T, classes, url string) {
	t.Helper()
	out, err := jmsProgram(ctx, classes, "Conformance", url).Output()
	if err != nil {
		t.Errorf("the client: %v", err)
	}
	if !regexp.MustCompile(`(?m)^196 run, 0 failed$`).Match(out) {
		t.Errorf("the suite has 196 tests:\n%s", out)
	}
}

// testContexts exercises the JMS 2.0 API, which ActiveMQ's client supports since 6.0.
func testContexts(t *testing.T, classes string) {
	ctx := timeout(t, 2*time.Minute)
	url := jmsEntry(ctx, t)
	if err := jmsProgram(ctx, classes, "Contexts", url).Run(); err != nil {
		t.Errorf("the client: %v", err)
	}
}

// TestJMSCompatibility tests all client versions and all versions and encodings of OpenWire, and
// prints the results as a table. It takes minutes and is run by make suite NAME=compat.
func TestJMSCompatibility(t *testing.T) {
	clients := compatVersions(t)
	var table strings.Builder
	row := func(cells ...any) { fmt.Fprintf(&table, strings.Repeat("%-14v", len(cells))+"\n", cells...) }
	try := func(name string, f func(*testing.T)) string {
		result := "-"
		t.Run(name, func(t *testing.T) {
			result = "FAILED"
			if f(t); !t.Failed() {
				result = "ok"
			}
		})
		return result
	}
	row("client", "conformance", "features", "failover", "JMS 2.0")
	for _, version := range clients {
		classes := jmsClient(t, version)
		cells := []any{version,
			try(version+"/conformance", func(t *testing.T) { testConformance(t, classes) }),
			try(version+"/features", func(t *testing.T) { testFeatures(t, classes) }),
			try(version+"/failover", func(t *testing.T) { testFailover(t, classes) }), "-"}
		if !strings.HasPrefix(version, "5.") {
			cells[4] = try(version+"/contexts", func(t *testing.T) { testContexts(t, classes) })
		}
		row(cells...)
	}
	row("protocol", "tight, cache", "tight", "cache", "neither")
	// The clients for Jakarta translate the names of exception classes only in version 12 of the protocol.
	classes := jmsClient(t, jmsClients[0])
	for _, version := range []int{1, 3, 5, 9, 10, 11, 12} {
		var options []string
		for _, encoding := range []struct{ tight, cache bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
			options = append(options, fmt.Sprintf("&nested.wireFormat.version=%d&nested.wireFormat.tightEncodingEnabled=%v&nested.wireFormat.cacheEnabled=%v",
				version, encoding.tight, encoding.cache))
		}
		t.Run(fmt.Sprint("protocol", version), func(t *testing.T) {
			cells := []any{version}
			for i, err := range features(t, classes, featuresForVersion(featuresText(t), version), options...) {
				if err == nil {
					cells = append(cells, "ok")
					continue
				}
				cells = append(cells, "FAILED")
				t.Errorf("%s: %v", options[i], err)
			}
			row(cells...)
		})
	}
	t.Log("\n" + table.String())
}

// featuresForVersion adjusts the expected output of Features.java for the features that an older
// OpenWire version lacks.
func featuresForVersion(text string, version int) string {
	if version < 7 { // the client does not report why it rejects a message
		text = strings.Replace(text, "features.poison true", "features.poison false", 1)
	}
	if version < 5 { // the client does not report how far the application has read
		text = strings.Replace(text, "3 again, delivery 2\n4\n", "3 again, delivery 2\n4 again, delivery 2\n", 1)
		text = strings.Replace(text, "== unread messages\n1\n2\n3\n", "== unread messages\n1\n2 again, delivery 2\n3 again, delivery 2\n", 1)
	}
	if before, after, ok := strings.Cut(text, "== pull\n"); version == 1 && ok {
		text = before + after[strings.Index(after, "=="):]
	}
	return text
}
