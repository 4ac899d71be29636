package checker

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

// consume records a delivery and its confirmed acknowledgement.
func consume(h *History, d Delivery) { h.Acked(h.Received(d)) }

// The checker must detect every kind of violation. Otherwise a passing run proves nothing.
func TestCheckReportsViolations(t *testing.T) {
	old := Conn{Name: "old", Opened: time.Now().Add(-time.Hour)}
	for _, c := range []struct {
		name  string
		rules Rules
		run   func(h *History)
	}{
		{"lost: p:1 was confirmed and never delivered", Rules{}, func(h *History) { sent(h, k(1)) }},
		{"lost: p:1 was not acknowledged and never redelivered", Rules{}, func(h *History) { sent(h, k(1)); h.Received(Delivery{Key: k(1)}) }},
		{"lost: p:1", Rules{}, func(h *History) { // rejected but not dead-lettered
			sent(h, k(1))
			h.Rejecting(h.Received(Delivery{Key: k(1)}))
		}},
		{"lost: p:1", Rules{}, func(h *History) { // redelivered, so the first acknowledgement had no effect
			sent(h, k(1))
			h.Taking(h.Received(Delivery{Key: k(1)}))
			h.Received(Delivery{Key: k(1), Redelivered: true})
		}},
		{"lost: p:1", Rules{}, func(h *History) { // expired but neither delivered nor dead-lettered
			h.SentDue(k(1), time.Now())
			h.Confirmed(k(1))
		}},
		{"invented", Rules{}, func(h *History) { h.Received(Delivery{Key: k(1)}) }},
		{"invented", Rules{}, func(h *History) { // delivered after a rollback
			h.Sent(k(1))
			h.Never(k(1), "rolled back")
			consume(h, Delivery{Key: k(1)})
		}},
		{"invented", Rules{}, func(h *History) { // delivered, and then the send was rejected
			h.Sent(k(1))
			consume(h, Delivery{Key: k(1)})
			h.Never(k(1), "refused")
		}},
		{"duplicated", Rules{}, func(h *History) {
			sent(h, k(1))
			h.Received(Delivery{Key: k(1)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"duplicated", Rules{}, func(h *History) { // one key with two message ids
			sent(h, k(1))
			h.Received(Delivery{Key: k(1), ID: "a"})
			consume(h, Delivery{Key: k(1), ID: "b", Redelivered: true})
		}},
		{"resurrected", Rules{}, func(h *History) {
			sent(h, k(1))
			consume(h, Delivery{Key: k(1)})
			h.Received(Delivery{Key: k(1), Redelivered: true})
		}},
		{"resurrected", Rules{}, func(h *History) { // on an old connection that turns out to be live
			sent(h, k(1))
			consume(h, Delivery{Key: k(1)})
			consume(h, Delivery{Key: k(1), Redelivered: true, Conn: old})
		}},
		{"resurrected", Rules{}, func(h *History) { // both consumers had the message before either acknowledged it
			sent(h, k(1))
			first := h.Received(Delivery{Key: k(1)})
			consume(h, Delivery{Key: k(1), Redelivered: true})
			h.Acked(first)
		}},
		{"order", Rules{}, func(h *History) {
			sent(h, k(1), k(2))
			consume(h, Delivery{Key: k(2)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"order", Rules{}, func(h *History) { // both sent on one connection, which broke later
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
		{"order", Rules{}, func(h *History) { // redeliveries on one connection are out of order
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
		{"skipped: p:2", Rules{Lossy: true, Steady: true}, func(h *History) { // the skipped message is confirmed later
			sent(h, k(1))
			h.Sent(k(2))
			sent(h, k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "a"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "a"}})
			h.Confirmed(k(2))
		}},
		{"partial: p:2", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Sent(k(2))
			h.Unknown("node", k(1), k(2))
			consume(h, Delivery{Key: k(1)})
		}},
		{"partial: p:2", Rules{}, func(h *History) { // the first message arrives long after the connection broke
			h.Sent(k(1))
			h.Sent(k(2))
			h.Unknown("node", k(1), k(2))
			h.compact(time.Now().Add(time.Hour))
			consume(h, Delivery{Key: k(1)})
		}},
		{"both", Rules{}, func(h *History) { // consumed, then dead-lettered
			h.SentDue(k(1), time.Now())
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1)})
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"both", Rules{}, func(h *History) { // dead-lettered, then consumed
			h.SentDue(k(1), time.Now())
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
			consume(h, Delivery{Key: k(1)})
		}},
		{"early", Rules{}, func(h *History) { // expired too early
			h.SentDue(k(1), time.Now().Add(time.Minute))
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"early", Rules{Delayed: true}, func(h *History) {
			h.SentDue(k(1), time.Now().Add(time.Minute))
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1)})
		}},
		{"dead-lettered", Rules{}, func(h *History) { // expired without a time to live
			sent(h, k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"dead-lettered", Rules{}, func(h *History) { // dead-lettered as rejected without a NACK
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

// The checker must accept everything that the guarantees allow, especially unknown outcomes.
func TestCheckAcceptsValidHistories(t *testing.T) {
	old := Conn{Name: "old", Opened: time.Now().Add(-time.Hour)}
	for _, c := range []struct {
		name  string
		rules Rules
		run   func(h *History)
	}{
		{"unknown outcome, delivered or not", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Sent(k(2))
			h.Unknown("node", k(1))
			h.Unknown("node", k(2))
			consume(h, Delivery{Key: k(2)})
		}},
		{"redelivered after an unconfirmed acknowledgement", Rules{}, func(h *History) {
			sent(h, k(1))
			h.Taking(h.Received(Delivery{Key: k(1)}))
			consume(h, Delivery{Key: k(1), Redelivered: true})
		}},
		{"unconfirmed acknowledgement", Rules{}, func(h *History) {
			sent(h, k(1))
			h.Taking(h.Received(Delivery{Key: k(1)}))
		}},
		{"transaction with an unknown outcome, delivered completely or not at all", Rules{}, func(h *History) {
			for _, first := range []int{1, 3} {
				h.Sent(k(first))
				h.Sent(k(first + 1))
				h.Unknown("node", k(first), k(first+1))
			}
			consume(h, Delivery{Key: k(3)})
			consume(h, Delivery{Key: k(4)})
		}},
		{"message on a broken connection is overtaken by the next connection", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Unknown("node", k(1))
			sent(h, k(2))
			consume(h, Delivery{Key: k(2)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"rejected, sent again, and overtaken by a later message", Rules{}, func(h *History) {
			h.Sent(k(1))
			h.Sent(k(2))
			h.Declined(k(1))
			h.Unknown("node", k(1), k(2))
			sent(h, k(1), k(2))
			consume(h, Delivery{Key: k(2)})
			consume(h, Delivery{Key: k(1)})
		}},
		{"rolled back", Rules{}, func(h *History) { h.Sent(k(1)); h.Never(k(1), "rolled back") }},
		{"lost under lossy rules", Rules{Lossy: true}, func(h *History) { sent(h, k(1), k(2)); consume(h, Delivery{Key: k(2)}) }},
		{"lost between two connections", Rules{Lossy: true, Steady: true}, func(h *History) {
			sent(h, k(1), k(2), k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "a"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "b"}})
		}},
		{"overtaken by a message that another connection received", Rules{Lossy: true, Steady: true}, func(h *History) {
			h.Sent(k(1))
			h.Unknown("node", k(1))
			sent(h, k(2), k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "b"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "b"}})
		}},
		{"unknown outcome and skipped", Rules{Lossy: true, Steady: true}, func(h *History) {
			sent(h, k(1))
			h.Sent(k(2))
			h.Unknown("node", k(2))
			sent(h, k(3))
			h.Received(Delivery{Key: k(1), Conn: Conn{Name: "a"}})
			h.Received(Delivery{Key: k(3), Conn: Conn{Name: "a"}})
		}},
		{"late frame from a partitioned master", Rules{}, func(h *History) {
			sent(h, k(1))
			consume(h, Delivery{Key: k(1)})
			h.Taking(h.Received(Delivery{Key: k(1), Conn: old}))
		}},
		{"expired", Rules{}, func(h *History) {
			h.SentDue(k(1), time.Now())
			h.Confirmed(k(1))
			consume(h, Delivery{Key: k(1), Cause: Expired})
		}},
		{"expired early because a clock was adjusted", Rules{Jumped: func() time.Duration { return time.Hour }}, func(h *History) {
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
	h := Under(Rules{})
	sent(h, k(1), k(2), k(3))
	h.Sent(k(4))
	h.Unknown("node", k(4))
	consume(h, Delivery{Key: k(1)})
	if least, most := h.Depth(); least != 2 || most != 3 {
		t.Errorf("Depth() = %d to %d, want 2 to 3", least, most)
	}
	h.Taking(h.Received(Delivery{Key: k(2)})) // never confirmed, as if the connection broke
	if least, most := h.Depth(); least != 1 || most != 3 {
		t.Errorf("with an unconfirmed acknowledgement, Depth() = %d to %d, want 1 to 3", least, most)
	}
}

// Finished messages are compacted and are still recognized afterwards.
func TestCompact(t *testing.T) {
	h := Under(Rules{})
	const n = 5000 // enough events for several periodic compactions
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
		t.Fatalf("%d full records and %d ranges, want 0 and 1", len(p.open), len(p.acked.ranges))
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

// A lost message is reported once as lost, and once more as late if it arrives.
func TestLate(t *testing.T) {
	h := Under(Rules{})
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
