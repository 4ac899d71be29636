package resident

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestAudit plays receipts (r) and deliveries (d) for three sent messages.
func TestAudit(t *testing.T) {
	for events, want := range map[string]string{
		"r1 d1 d2 r2 r3 d3": "",
		"d2 r2":             "", // the broker may still refuse message 1
		"r1 d1 d1":          "duplicated: message:1",
		"r1 r1":             "duplicate: receipt",
		"r1 r2 d2":          "skipped: message:1",
		"d2 r1":             "skipped: message:1",
		"d2 d1":             "order",
		"d4":                "invented",
	} {
		a := newAudit()
		for a.sent < 3 {
			a.send()
			a.pending[strconv.Itoa(a.sent)] = request{seq: a.sent}
		}
		var err error
		for event := range strings.FieldsSeq(events) {
			if err != nil {
				t.Errorf("%s: error before %s: %v", events, event, err)
			}
			if event[0] == 'r' {
				_, err = a.receipt(event[1:])
			} else {
				err = a.delivery(int(event[1] - '0'))
			}
		}
		if (err == nil) != (want == "") || !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", events, err, want)
		}
		if missing := a.waitingFor(time.Now(), 3); err == nil && (missing == "") != strings.HasSuffix(events, "d3") {
			t.Errorf("%s: the connection is waiting for %q", events, missing)
		}
	}
}

func TestReasons(t *testing.T) {
	start := time.Now()
	at := func(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }
	var l Log
	for _, line := range []struct {
		second int
		text   string
	}{
		{10, `Closing client connections connections=1 reason="the new master cannot resume it: no such queue"`},
		{20, `Closing the client ports and connections: this node is not attached to the master 10.0.0.1:61619 yet holdClients=5s`},
		{30, `Draining: moving the clients to other nodes connections=9`},
		{40, `Drained: this node has no clients`},
	} {
		l.Line("n1", "2026-12-17 06:21:00,683 | WARN  | "+line.text+" | quorate | main", at(line.second))
	}
	for _, c := range []struct {
		node     string
		from, to int
		want     string
	}{
		{"n1", 1, 2, ""},
		{"n2", 9, 11, ""},
		{"n1", 11, 12, ""}, // the connection has worked after the line
		{"n1", 9, 11, "the new master cannot resume it"},
		{"n1", 9, 11, ""}, // the line has announced only one connection
		{"n1", 15, 19, "this node is not attached to the master yet"},
		{"n1", 35, 36, reasonDrain},
		{"n1", 41, 42, ""},
	} {
		if got := l.reason(c.node, at(c.from), at(c.to)); got != c.want {
			t.Errorf("closing on %s between %d and %d s: got %q, want %q", c.node, c.from, c.to, got, c.want)
		}
	}
}
