package cli

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message"
)

// wantLines checks that out contains each of lines, ignoring the widths of columns.
func wantLines(t *testing.T, out string, lines ...string) {
	t.Helper()
	narrow := regexp.MustCompile(` +`).ReplaceAllString(out, " ")
	for _, line := range lines {
		if !strings.Contains(narrow, line) {
			t.Errorf("%q is missing from:\n%s", line, out)
		}
	}
}

func TestMessageTrace(t *testing.T) {
	st, run := startMaster(t)
	const id = "ID:a/b:1?x=%2F"
	if _, err := st.Broker.Post(t.Context(), &message.Message{ID: id, Destination: message.Destination{Kind: message.Queue, Name: "a\x1b[2J"}, Persistent: true}); err != nil {
		t.Fatal(err)
	}
	run("message", "move", "a\x1b[2J", "b", "--all")
	out := run("message", "trace", id)
	wantLines(t, out, "History since 2", `enqueued queue://a\x1b[2J`, "moved: An operator moved the message to another destination.",
		"enqueued queue://b", "Stored copies:\n", `queue://b pending first sent to queue://a\x1b[2J`)
	if strings.Contains(out, "\x1b") {
		t.Errorf("a control character reached the terminal: %q", out)
	}
	var trace api.Trace
	if err := json.Unmarshal([]byte(run("message", "trace", id, "--json")), &trace); err != nil || len(trace.Events) != 3 || len(trace.Copies) != 1 {
		t.Errorf("got %+v, %v", trace, err)
	}
	out, _, code := quorate(t, "message", "trace", "ID:other", "--data", os.Getenv("QUORATE_DATA"))
	if wantLines(t, out, "does not prove that the message never arrived"); code != 3 {
		t.Errorf("an unknown id: exit status %d, want 3", code)
	}
	if _, _, code := quorate(t, "message", "trace", ""); code != 2 {
		t.Errorf("an empty id: exit status %d, want 2", code)
	}
}

func TestIncompleteTrace(t *testing.T) {
	since := time.Now()
	if got := traceStatus(&api.Trace{Since: &since, SearchComplete: true, HistoryMissing: true}); got != exit(3) {
		t.Errorf("a history at its limit: got %v, want exit status 3", got)
	}
	for title, trace := range map[string]api.Trace{" (incomplete):": {Since: &since, SearchComplete: true, HistoryMissing: true, HistoryLost: true}, "Stored copies (incomplete search):": {Since: &since}, "History (disabled):": {SearchComplete: true}} {
		var out strings.Builder
		if err := printTrace(&out, &trace); err != nil {
			t.Fatal(err)
		}
		if wantLines(t, out.String(), title); traceStatus(&trace) != exit(4) {
			t.Errorf("%s got %v, want exit status 4", title, traceStatus(&trace))
		}
	}
}

func TestBalanceCommands(t *testing.T) {
	st, run := startMaster(t)
	for range 3 {
		st.Send(t, "orders", "x")
	}
	run("message", "remove", "orders", "--all", "--count", "2")
	wantLines(t, run("queue", "show", "orders"), "\nenqueued 3 ", "\npending 1 ", "\nexit: removed 2 An operator removed the message.\n", "\nunaccounted 0 ")
	wantLines(t, run("queue", "list", "orders"), " removed=2\n")

	run("subscription", "create", "c", "s", "prices", "--selector", "color = 'red'")
	run("message", "send", "topic://prices", "x", "--property", "color=red")
	run("message", "send", "topic://prices", "x")
	wantLines(t, run("topic", "show", "prices"), "\npending 1 ", "\nnot enqueued: no_subscription 1 No subscription")
	wantLines(t, run("topic", "list", "prices"), "OTHER OUTCOMES\n", " no_subscription=1\n")
	wantLines(t, run("subscription", "show", "c", "s"), "\nenqueued 1 ", "\npending 1 ")
	wantLines(t, run("subscription", "list"), "SELECTOR OWNER\n")
	if _, stderr, code := quorate(t, "subscription", "show", "c", "other"); code != 1 || !strings.Contains(stderr, "no durable subscription") {
		t.Errorf("an unknown subscription: exit status %d, %s", code, stderr)
	}
}
