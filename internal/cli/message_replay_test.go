package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

func TestHistoryExportAndReplay(t *testing.T) {
	st, run := startMaster(t)
	run("message", "send", "orders", "order 1", "--correlation-id", "a", "--property", "region:short=1")
	run("message", "send", "orders", "order 2", "--correlation-id", "b")
	st.Consume(t, "orders", 2)
	stdout, stderr, _ := quorate(t, "message", "history", "orders", "--from", "90m", "--correlation-id", "b")
	if strings.Count(stdout, "\n") != 2 || !strings.Contains(stdout, "order 2") || !strings.Contains(stderr, "consumed from 20") {
		t.Errorf("got %s%s", stdout, stderr)
	}
	var listed []api.Message
	if err := json.Unmarshal([]byte(run("message", "history", "orders", "--json", "--text", "r 1")), &listed); err != nil || len(listed) != 1 || listed[0].Consumed == nil || listed[0].Consumer == "" {
		t.Errorf("got %+v, %v", listed, err)
	}
	if out := run("message", "send", "copy", "--file", fileWith(t, run("message", "export", "orders", "--from", "2d"))); withoutUndo(out) != "2 sent to queue://copy\n" {
		t.Errorf("got %s", out)
	}
	replay := []string{"message", "replay", "orders", "--from", "90m", "--selector", "region = 1", "--to", "repair"}
	if out := run(append(replay, "--dry-run")...); !strings.Contains(out, "would replay 1 messages of queue://orders to queue://repair") || !strings.Contains(out, "the replay creates it") {
		t.Errorf("got %s", out)
	}
	for range 2 {
		if out := run(replay...); withoutUndo(out) != "1 sent to queue://repair\n" {
			t.Errorf("got %s", out)
		}
	}
	if got := run("message", "export", "repair"); strings.Count(got, `{"region":{"short":1},"QuorateReplay":"`) != 2 {
		t.Errorf("got %s", got)
	}
	audited := slices.DeleteFunc(st.Changes(), func(c console.Change) bool { return !strings.Contains(c.Do, "replay") })
	if len(audited) != 4 || !strings.Contains(audited[0].On, "queue://orders region = 1 to queue://repair, consumed from") || !strings.HasSuffix(audited[1].On, "sent 1 of 1 messages") {
		t.Errorf("got %+v", audited)
	}
}

func TestReplayRefusesMistakes(t *testing.T) {
	st, _ := startMaster(t)
	st.Send(t, "orders", "1")
	st.Consume(t, "orders", 1)
	for args, want := range map[string]string{
		"message replay orders":                               "--from is required",
		"message replay orders --from 90":                     "neither a time",
		"message replay orders --from 2999-01-01":             "in the future",
		"message replay orders --from 1h --until 2h":          "is empty",
		"message replay orders --from 1h --selector=":         "--selector is empty",
		"message replay orders --from 1h --to topic://nobody": "would not keep the messages; nothing was sent",
		"message replay orders --from 2h --to 20:41":          "end the period with --until",
		"message replay orders --from 2h --to auto.>":         "has a wildcard",
		"message replay orders --from 2h --to a.*,b":          "has a wildcard",
		"message replay orders --from 1h --text absent":       "no matching message",
		"message replay other.* --from 1h":                    "no destination matches",
		"message replay orders --resume":                      "is unfinished",
		"message replay ordres --from 1h":                     "queue://ordres does not exist",
		"message history ordres":                              "queue://ordres does not exist",
		"subscription replay c s --from 1h":                   `subscription "s" of client "c" does not exist`,
		"subscription history c s":                            `subscription "s" of client "c" does not exist`,
	} {
		if _, stderr, code := quorate(t, strings.Fields(args)...); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: status %d: %s", args, code, stderr)
		}
	}
}

func TestParsePast(t *testing.T) {
	zone := time.FixedZone("", 3600)
	now := time.Date(2026, 12, 23, 17, 0, 0, 0, zone)
	for text, want := range map[string]string{
		"90m": "23 15:30", "-90m": "23 15:30", "2d": "21 17:00", "09:30": "23 09:30", "17:00": "23 17:00", "17:01": "22 17:01",
		"2026-12-20": "20 00:00", "2026-12-20T08:00:00Z": "20 09:00", "yesterday": "22 00:00", "today": "23 00:00", "now": "23 17:00",
	} {
		if got, err := parsePast(text, now); err != nil || got.In(zone).Format("02 15:04") != want {
			t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
		}
		if !api.ReadsAsTime(text) {
			t.Errorf("a replay would take %q for its target", text)
		}
	}
	for _, name := range []string{"orders", "2024", "2030-01-31.orders", "today.orders", "d", "queue://20:41"} {
		if api.ReadsAsTime(name) {
			t.Errorf("a replay would refuse the target %q", name)
		}
	}
}

func TestReplayOfAWildcardWithNewIDs(t *testing.T) {
	st, run := startMaster(t)
	for _, queue := range []string{"orders.eu", "orders.us"} {
		st.Send(t, queue, "alice in "+queue)
		st.Send(t, queue, "bob")
		st.Consume(t, queue, 2)
	}
	if out := run("message", "replay", "orders.*", "--from", "1h", "--text", "alice", "--new-ids"); !strings.HasPrefix(out, "2 sent to queue://orders.*\n") {
		t.Errorf("got %s", out)
	}
	if got := run("message", "export", "orders.us"); strings.Count(got, "\n") != 1 || !strings.Contains(got, "alice in orders.us") || !strings.Contains(got, "QuorateReplayOriginalId") {
		t.Errorf("got %s", got)
	}
	if out := run("message", "replay", "orders.eu", "--from", "1h", "--to", "queue://20:41"); withoutUndo(out) != "2 sent to queue://20:41\n" {
		t.Errorf("got %s", out)
	}
}
