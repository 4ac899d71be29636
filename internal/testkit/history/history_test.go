package history

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func k(n int) Key { return Key{"p", n} }

func sent(h *History, keys ...Key) {
	for _, k := range keys {
		h.Sent(k)
		h.Confirmed(k)
	}
}

// consume has a message come and its acknowledgement confirmed.
func consume(h *History, d Delivery) { h.Acked(h.Received(d)) }

// Each violation must be seen: a judge that never convicts proves nothing.
func TestCheckReportsViolations(t *testing.T) {
	old := Conn{Name: "old", Opened: time.Now().Add(-time.Hour)}
	for _, c := range []struct {
		name  string
		rules Rules
		run   func(h *History)
	}{
		{"lost: p:1 was confirmed and never delivered", Rules{}, func(h *History) { sent(h, k(1)) }},
		{"lost: p:1 was not acknowledged and never came again", Rules{}, func(h *History) { sent(h, k(1)); h.Received(Delivery{Key: k(1)}) }},
		{"lost: p:1", Rules{}, func(h *History) { // rejected, and no dead letter
			sent(h, k(1))
			h.Rejecting(h.Received(Delivery{Key: k(1)}))
		}},
		{"lost: p:1", Rules{}, func(h *History) { // it came again, so the first acknowledgement was in vain
			sent(h, k(1))
			h.Taking(h.Received(Delivery{Key: k(1)}))
			h.Received(Delivery{Key: k(1), Redelivered: true})
		}},
		{"lost: p:1", Rules{}, func(h *History) { // due, and nowhere
			h.SentDue(k(1), time.Now())
			h.Confirmed(k(1))
		}},
		{"invented", Rules{}, func(h *History) { h.Received(Delivery{Key: k(1)}) }},
		{"invented", Rules{}, func(h *History) { // it was rolled back
			h.Sent(k(1))
			h.Never(k(1), "rolled back")
			consume(h, Delivery{Key: k(1)})
		}},
		{"invented", Rules{}, func(h *History) { // it was refused, and had come before
			h.Sent(k(1))
			consume(h, Delivery{Key: k(1)})
			h.Never(k(1), "refused")
		}},
		{"doubled", Rules{}, func(h *History) {
			sent(h, k(1))
			h.Received(Delivery{Key: k(1)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"doubled", Rules{}, func(h *History) { // two messages of one name
			sent(h, k(1))
			h.Received(Delivery{Key: k(1), ID: "a"})
			consume(h, Delivery{Key: k(1), ID: "b", Redelivered: true})
		}},
		{"resurrected", Rules{}, func(h *History) {
			sent(h, k(1))
			consume(h, Delivery{Key: k(1)})
			h.Received(Delivery{Key: k(1), Redelivered: true})
		}},
		{"resurrected", Rules{}, func(h *History) { // on a connection that turns out to be good
			sent(h, k(1))
			consume(h, Delivery{Key: k(1)})
			consume(h, Delivery{Key: k(1), Redelivered: true, Conn: old})
		}},
		{"order", Rules{}, func(h *History) {
			sent(h, k(1), k(2))
			consume(h, Delivery{Key: k(2)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"order", Rules{}, func(h *History) { // on one connection, which broke later
			h.Sent(k(1))
			sent(h, k(2))
			h.Unknown("node", k(1))
			consume(h, Delivery{Key: k(2)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"order", Rules{Lossy: true}, func(h *History) {
			sent(h, k(1), k(2))
			consume(h, Delivery{Key: k(2)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"order", Rules{}, func(h *History) { // of what comes again on one connection
			sent(h, k(1), k(2))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "a"}})
			h.Received(Delivery{Key: k(2), Conn: Conn{Name: "a"}})
			consume(h, Delivery{Key: k(2), Conn: Conn{Name: "b"}, Redelivered: true})
			consume(h, Delivery{Key: k(1), Conn: Conn{Name: "b"}, Redelivered: true})
		}},
		{"skipped: p:2", Rules{Lossy: true, Steady: true}, func(h *History) {
			sent(h, k(1), k(2), k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "a"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "a"}})
		}},
		{"skipped: p:2", Rules{Lossy: true, Steady: true}, func(h *History) { // and is confirmed later
			sent(h, k(1))
			h.Sent(k(2))
			sent(h, k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "a"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "a"}})
			h.Confirmed(k(2))
		}},
		{"torn: p:2", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Sent(k(2))
			h.Unknown("node", k(1), k(2))
			consume(h, Delivery{Key: k(1)})
		}},
		{"both", Rules{}, func(h *History) { // consumed and a dead letter
			h.SentDue(k(1), time.Now())
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1)})
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"both", Rules{}, func(h *History) { // a dead letter and consumed
			h.SentDue(k(1), time.Now())
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
			consume(h, Delivery{Key: k(1)})
		}},
		{"early", Rules{}, func(h *History) { // expired before its time
			h.SentDue(k(1), time.Now().Add(time.Minute))
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"early", Rules{Delayed: true}, func(h *History) {
			h.SentDue(k(1), time.Now().Add(time.Minute))
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1)})
		}},
		{"died", Rules{}, func(h *History) { // without a time to live
			sent(h, k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"died", Rules{}, func(h *History) { // nobody rejected it
			sent(h, k(1))
			consume(h, Delivery{Key: k(1), Cause: Rejected})
		}},
	} {
		h := Under(c.rules)
		c.run(h)
		if found := h.Check(true); len(found) != 1 || !strings.HasPrefix(found[0], c.name) {
			t.Errorf("%s: %q", c.name, found)
		}
	}
}

// What the promises allow is no violation, unknown outcomes above all.
func TestCheckAcceptsValidHistories(t *testing.T) {
	old := Conn{Name: "old", Opened: time.Now().Add(-time.Hour)}
	for _, c := range []struct {
		name  string
		rules Rules
		run   func(h *History)
	}{
		{"unknown, and comes or not", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Sent(k(2))
			h.Unknown("node", k(1))
			h.Unknown("node", k(2))
			consume(h, Delivery{Key: k(2)})
		}},
		{"again after an acknowledgement in vain", Rules{}, func(h *History) {
			sent(h, k(1))
			h.Taking(h.Received(Delivery{Key: k(1)}))
			consume(h, Delivery{Key: k(1), Redelivered: true})
		}},
		{"an acknowledgement without an answer", Rules{}, func(h *History) {
			sent(h, k(1))
			h.Taking(h.Received(Delivery{Key: k(1)}))
		}},
		{"a transaction that is unknown and whole", Rules{}, func(h *History) {
			for _, first := range []int{1, 3} {
				h.Sent(k(first))
				h.Sent(k(first + 1))
				h.Unknown("node", k(first), k(first+1))
			}
			consume(h, Delivery{Key: k(3)})
			consume(h, Delivery{Key: k(4)})
		}},
		{"a connection that broke is overtaken by the next", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Unknown("node", k(1))
			sent(h, k(2))
			consume(h, Delivery{Key: k(2)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"refused, sent again, and overtaken by what was sent behind it", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Sent(k(2))
			h.Declined(k(1))
			h.Unknown("node", k(1), k(2))
			sent(h, k(1), k(2))
			consume(h, Delivery{Key: k(2)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"rolled back", Rules{}, func(h *History) { h.Sent(k(1)); h.Never(k(1), "rolled back") }},
		{"lost where it may be", Rules{Lossy: true}, func(h *History) { sent(h, k(1), k(2)); consume(h, Delivery{Key: k(2)}) }},
		{"lost between two connections", Rules{Lossy: true, Steady: true}, func(h *History) {
			sent(h, k(1), k(2), k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "a"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "b"}})
		}},
		{"overtaken by what another connection got", Rules{Lossy: true, Steady: true}, func(h *History) {
			h.Sent(k(1))
			h.Unknown("node", k(1))
			sent(h, k(2), k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "b"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "b"}})
		}},
		{"unknown, and left out", Rules{Lossy: true, Steady: true}, func(h *History) {
			sent(h, k(1))
			h.Sent(k(2))
			h.Unknown("node", k(2))
			sent(h, k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "a"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "a"}})
		}},
		{"a late frame of a master that was cut off", Rules{}, func(h *History) {
			sent(h, k(1))
			consume(h, Delivery{Key: k(1)})
			h.Taking(h.Received(Delivery{Key: k(1), Conn: old}))
		}},
		{"expired", Rules{}, func(h *History) {
			h.SentDue(k(1), time.Now())
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"expired early, as a clock was set", Rules{Jumped: func() time.Duration { return time.Hour }}, func(h *History) {
			h.SentDue(k(1), time.Now().Add(time.Minute))
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"rejected", Rules{}, func(h *History) {
			sent(h, k(1))
			h.Rejecting(h.Received(Delivery{Key: k(1)}))
			h.Taking(h.Received(Delivery{Key: k(1), Cause: Rejected}))
			consume(h, Delivery{Key: k(1), Cause: Rejected, Redelivered: true})
		}},
		{"sent again until it was confirmed", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Unknown("node", k(1))
			consume(h, Delivery{Key: k(1)})
			sent(h, k(1))
		}},
	} {
		h := Under(c.rules)
		c.run(h)
		if found := h.Check(true); len(found) != 0 || !h.Drained() {
			t.Errorf("%s: %q", c.name, found)
		}
	}
}

func TestDepth(t *testing.T) {
	h := New()
	sent(h, k(1), k(2), k(3))
	h.Sent(k(4))
	h.Unknown("node", k(4))
	consume(h, Delivery{Key: k(1)})
	if least, most := h.Depth(); least != 2 || most != 3 {
		t.Errorf("%d to %d", least, most)
	}
	h.Taking(h.Received(Delivery{Key: k(2)})) // and the connection breaks
	if least, most := h.Depth(); least != 1 || most != 3 {
		t.Errorf("with an acknowledgement in doubt: %d to %d", least, most)
	}
}

// What is over is folded away, and still known.
func TestCompact(t *testing.T) {
	h := New()
	const n = 100_000
	for i := 1; i <= n; i++ {
		sent(h, k(i))
		consume(h, Delivery{Key: k(i)})
	}
	h.Sent(k(n + 1))
	h.Unknown("node", k(n+1))
	h.Sent(k(n + 2))
	h.Never(k(n+2), "rolled back")
	h.compact(time.Now())
	p := h.producers["p"]
	if len(p.open) != 0 || len(p.acked.ranges) != 1 {
		t.Fatalf("%d messages are kept in full, %d ranges", len(p.open), len(p.acked.ranges))
	}
	consume(h, Delivery{Key: k(n + 1)})
	if found := h.Verdict(false); len(found) != 0 {
		t.Fatalf("%q", found)
	}
	h.Received(Delivery{Key: k(7), Redelivered: true})
	h.Received(Delivery{Key: k(n + 2)})
	h.Received(Delivery{Key: k(n + 3)})
	found := h.Verdict(false)
	if len(found) != 3 || !strings.HasPrefix(found[0], "resurrected: p:7 ") || !strings.HasPrefix(found[1], "invented") || !strings.HasPrefix(found[2], "invented") {
		t.Fatalf("%q", found)
	}
}

// What was told to be lost is told once, and again when it comes after all.
func TestLate(t *testing.T) {
	h := New()
	sent(h, k(1))
	for i, want := range []string{"lost", "", "late", ""} {
		if i == 2 {
			consume(h, Delivery{Key: k(1)})
		}
		if found := fmt.Sprint(h.Verdict(true)); !strings.HasPrefix(found, "["+want) || want == "" && found != "[]" {
			t.Errorf("verdict %d: %s", i, found)
		}
	}
}
