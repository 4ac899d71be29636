package cli

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message"
)

// shellCommands returns the arguments of each command in a line, as a shell reads them.
func shellCommands(t *testing.T, line string) (all [][]string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "bash", "-c", `quorate() { printf '%s\0' "$@" '&&'; }; `+line).Output()
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	for command := range strings.SplitSeq(strings.TrimSuffix(string(out), "\x00&&\x00"), "\x00&&\x00") {
		all = append(all, strings.Split(command, "\x00"))
	}
	return all
}

// withoutUndo returns the description of a change without the line that follows it.
func withoutUndo(out string) string {
	text, _, _ := strings.Cut(out, "to undo: ")
	return strings.TrimSuffix(text, permanent.note())
}

// The printed command brings back the state before a change, whatever the names are.
func TestUndo(t *testing.T) {
	st, run := startMaster(t)
	const odd = "it's $HOME"
	run("queue", "create", "empty")
	run("subscription", "create", "c", "idle", "t", "--selector", "a = 'b'")
	run("subscription", "create", "c", "s", "t")
	for _, m := range []*message.Message{
		{Destination: message.Topics("t"), Persistent: true},
		{Destination: message.Destination{Kind: message.Queue, Name: "q"}},
		(&message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true}).With("AMQ_SCHEDULED_DELAY", time.Hour.Milliseconds()),
	} {
		if _, err := st.Broker.Post(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	for _, queue := range []string{"q", "q", odd, "queue/x", "busy"} { // these wait for the non-persistent message
		st.Send(t, queue, "text")
	}
	list := func(into any, what string) {
		if err := json.Unmarshal([]byte(run(what, "list", "--json")), into); err != nil {
			t.Fatal(err)
		}
	}
	var jobs []console.Job
	state := func() (lines []string) {
		var queues []console.Destination
		var subscriptions []api.Subscription
		list(&queues, "queue")
		list(&subscriptions, "subscription")
		list(&jobs, "job")
		for _, d := range queues {
			if d.Name != "queue://target" || d.Pending > 0 {
				lines = append(lines, fmt.Sprint(d.Name, d.Pending, d.Paused))
			}
		}
		for _, s := range subscriptions {
			lines = append(lines, s.Name+s.Selector)
		}
		for _, j := range jobs {
			lines = append(lines, j.At.String())
		}
		slices.Sort(lines)
		return lines
	}
	before := state()
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"queue", "purge", "q"}, "purged q: 3 messages"},
		{[]string{"queue", "pause", odd}, "paused " + odd + ", which has 1 pending message"},
		{[]string{"queue", "pause", "queue://queue/x"}, "paused queue/x"},
		{[]string{"queue", "delete", "q"}, "deleted queue://q with 3 messages"},
		{[]string{"queue", "delete", "empty"}, "with 0 messages"},
		{[]string{"queue", "create", "queue://-new"}, "exists now"},
		{[]string{"topic", "create", "new"}, "exists now"},
		{[]string{"message", "remove", "q", "--all", "--count", "2"}, "removed 2 messages from q"},
		{[]string{"message", "move", odd, "target", "--selector", "a IS NULL OR a = '$x'"}, "moved 1 message from " + odd + " to queue://target"},
		{[]string{"message", "copy", "q", "target", "--all"}, "copied 3 messages"},
		{[]string{"subscription", "create", "c", "new", "t"}, "exists now"},
		{[]string{"subscription", "delete", "c", "s"}, "with 1 message"},
		{[]string{"subscription", "delete", "c", "idle"}, "with 0 messages"},
		{[]string{"job", "move", jobs[0].Name, "5h"}, "moved"},
		{[]string{"job", "remove", jobs[0].Name}, "removed"},
	} {
		text, undo, _ := strings.Cut(run(c.args...), "\nto undo: ")
		if !strings.Contains(text, c.want) || !strings.Contains(undo, " --data ") || slices.Equal(state(), before) {
			t.Fatalf("%q printed %q and the command %q, want %q", c.args, text, undo, c.want)
		}
		for _, args := range shellCommands(t, undo) {
			must(t, args...)
		}
		if after := state(); !slices.Equal(after, before) {
			t.Fatalf("after %q and %s:\n%q, want\n%q", c.args, undo, after, before)
		}
	}
	// No command is offered if it would affect more than the change.
	for line, want := range map[string]string{
		"queue create q":            "queue://q exists already\n",
		"queue resume q":            "q is not paused\n",
		"queue purge empty":         "purged empty: 0 messages\n",
		"message move busy q --all": "moved 1 message from busy to queue://q\nthis cannot be undone\n",
	} {
		if out := run(strings.Fields(line)...); out != want {
			t.Errorf("%s: got %q, want %q", line, out, want)
		}
	}
}

func TestShellWord(t *testing.T) {
	for _, text := range []string{"a", "", "a b", "it's", `'"`, "$(x)`y`!", "~", "#", "a>", "*", "\x1b[2J\n'", "é\u202e"} {
		word := shellWord(text)
		if got := shellCommands(t, "quorate "+word); word != printable(word) || len(got) != 1 || !slices.Equal(got[0], []string{text}) {
			t.Errorf("%q is quoted as %s, and read as %q", text, word, got)
		}
	}
}
