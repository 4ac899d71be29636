package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestCommandsShareTheSelection(t *testing.T) {
	st, run := startMaster(t)
	for _, queue := range []string{"orders.eu", "orders.us", "other"} {
		for _, body := range []string{"old alice", "old bob", "new alice", "new bob"} {
			run("message", "send", queue, body, "--correlation-id", "c")
		}
		st.Consume(t, queue, 2)
	}
	for _, c := range []struct{ args, want string }{
		{"list orders.*", "new alice"}, {"export orders.*", "new alice"},
		{"history orders.*", "old alice"}, {"export orders.* --from 1h", "old alice"},
		{"copy orders.* copies", "copied 2 messages"}, {"move orders.* orders.all --dry-run", "2 messages would"}, {"remove orders.*", "removed 2 messages"},
	} {
		out := run(append(strings.Fields("message "+c.args), "--text", "alice", "--correlation-id", "c")...)
		listed := strings.HasSuffix(c.want, "alice")
		if !strings.Contains(out, c.want) || listed && (strings.Count(out, "alice") != 2 || !strings.Contains(out, "orders.us")) {
			t.Errorf("%s: got %s", c.args, out)
		}
	}
	if _, stderr, status := quorate(t, "message", "remove", "other", "--text", "alice", "--id="); status == 0 || !strings.Contains(stderr, "--id is empty") {
		t.Errorf("got %s", stderr)
	}
}

func TestErase(t *testing.T) {
	st, run := startMaster(t)
	for _, body := range []string{"alice 1", "bob", "alice 2"} {
		st.Send(t, "orders", body)
	}
	st.Consume(t, "orders", 2)
	erase := []string{"message", "remove", ">", "--erase", "--text", "alice"}
	const counts = "DESTINATION STATE MESSAGES queue://orders history 1 queue://orders pending 1 "
	for _, c := range []struct {
		args []string
		want string
	}{
		{append(erase[:6:6], "--dry-run"), counts + "dry run: would erase 2 messages"},
		{erase, counts + "erased 2 messages this cannot be undone"},
		{erase, "erased 0 messages"},
	} {
		if got := strings.Join(strings.Fields(run(c.args...)), " "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
	quorate(t, "message", "remove", ">", "--erase", "--selector", "alice 'alice")
	run("message", "remove", "orders", "--force", "--selector", "name = 'alice'")
	if audit := fmt.Sprint(st.Changes()); strings.Contains(audit, "alice") || !strings.Contains(audit, "2 messages erased; queue://orders: 1 history") {
		t.Errorf("got %s", audit)
	}
	if out := run("message", "history", "orders"); strings.Contains(out, "alice") || !strings.Contains(out, "bob") {
		t.Errorf("got %s", out)
	}
}

func TestForceEndsTheHistory(t *testing.T) {
	st, run := startMaster(t)
	st.Send(t, "orders", "first")
	st.Send(t, "orders", "second")
	st.Consume(t, "orders", 2)
	id := strings.Fields(strings.Split(run("message", "history", "orders", "--text", "first"), "\n")[1])[2]
	if _, stderr, status := quorate(t, "message", "remove", "orders", "--id", id); status != 1 || !strings.Contains(stderr, "--erase") {
		t.Errorf("got %s", stderr)
	}
	run("topic", "create", "news")
	for _, c := range []struct{ args, want string }{
		{"topic delete news --dry-run", "the consumed messages of the selection would be erased"},
		{"message remove orders --text first --count 1", "the history stays, because a count"},
		{"message remove orders --dry-run --id " + id, "no pending one destroyed; 1 consumed messages would be erased"},
		{"message remove orders --id " + id, "erased 1 consumed message\nthis cannot be undone"},
	} {
		if out := run(strings.Fields(c.args + " --force")...); !strings.Contains(out, c.want) {
			t.Errorf("%s: got %s", c.args, out)
		}
	}
	if audit := fmt.Sprint(st.Changes()); strings.Count(audit, "read consumed messages") != 2 { // the list and the dry run
		t.Errorf("got %s", audit)
	}
	run("queue", "purge", "orders")
	if out := run("message", "history", "orders"); strings.Contains(out, "first") || !strings.Contains(out, "second") {
		t.Errorf("got %s", out)
	}
	if out := run("queue", "purge", "orders", "--force"); !strings.Contains(out, "ended the history") || strings.Contains(run("message", "history", "orders"), "second") {
		t.Errorf("got %s", out)
	}
}
