package model

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A history is a model with one mailbox and one open request that sends the messages a and b.
type history struct {
	Model
	box  Mailbox
	send *Request
	a, b Message
}

func (h *history) deliver(m *Message, again bool) *Copy {
	return h.Deliver(&h.box, "q", m.Body(), again)
}

func (h *history) ack(c *Copy) *Request {
	r := h.Begin()
	r.Ack(c)
	r.Submit()
	return r
}

func (h *history) consume(m *Message) { h.ack(h.deliver(m, false)).Confirm() }

func TestRules(t *testing.T) {
	for _, c := range []struct {
		name, want string
		run        func(h *history)
	}{
		{"consumed", "", func(h *history) { h.consume(&h.a); h.consume(&h.b) }},
		{"unanswered send", "", func(*history) {}},
		{"unanswered acknowledgement", "", func(h *history) { h.consume(&h.a); h.ack(h.deliver(&h.b, false)) }},
		{"non-persistent in a crash", "", func(h *history) { h.Crashes = true; h.consume(&h.a) }},
		{"persistent in a crash", "missing message 0", func(h *history) { h.Crashes = true; h.send.Confirm() }},
		{"half a transaction", "missing message 1", func(h *history) { h.consume(&h.a) }},
		{"acknowledgement without its send", "missing message 0", func(h *history) { h.ack(h.deliver(&h.a, false)).Send(new(Message), &h.box) }},
		{"lost after a redelivery", "missing message 0", func(h *history) { h.ack(h.deliver(&h.a, false)); h.deliver(&h.a, true) }},
		{"late acknowledgement", "", func(h *history) {
			h.Crashes, h.Takeovers = true, true
			h.ack(h.deliver(&h.a, false))
			h.deliver(&h.a, true)
		}},
		{"refused first", "send was refused", func(h *history) { h.send.Refuse(); h.consume(&h.a) }},
		{"refused later", "has taken effect", func(h *history) { h.consume(&h.a); h.send.Refuse() }},
		{"uncommitted", "not committed", func(h *history) { m := new(Message); h.Begin().Send(m, &h.box); h.consume(m) }},
		{"duplicate", "after it was consumed", func(h *history) { h.consume(&h.a); h.deliver(&h.a, true) }},
		{"two consumers", "consumed twice", func(h *history) { c := h.deliver(&h.a, false); h.ack(c).Confirm(); h.ack(c).Confirm() }},
		{"no flag", "redelivered flag", func(h *history) { h.deliver(&h.a, false); h.deliver(&h.a, false) }},
		{"order", "after message 1", func(h *history) { h.consume(&h.b); h.consume(&h.a) }},
		{"two lanes of a limited queue", "", func(h *history) { h.box.Limited = true; h.consume(&h.b); h.consume(&h.a) }},
		{"one lane of a limited queue", "after message 1", func(h *history) { h.box.Limited, h.b.Persistent = true, true; h.consume(&h.b); h.consume(&h.a) }},
		{"early", "early", func(h *history) { h.a.Due = time.Now().Add(time.Hour); h.consume(&h.a) }},
		{"wrong body", "not sent", func(h *history) { h.Deliver(&h.box, "q", h.a.Body()[:5], false) }},
	} {
		var failures []string
		h := &history{box: Mailbox{Name: "q", Ordered: true}, a: Message{Persistent: true, Size: 10}}
		h.Fail = func(format string, args ...any) { failures = append(failures, fmt.Sprintf(format, args...)) }
		h.send = h.Begin()
		h.send.Send(&h.a, &h.box)
		h.send.Send(&h.b, &h.box)
		h.send.Submit()
		c.run(h)
		for _, lost := range h.Missing() {
			h.Fail("missing %v", lost)
		}
		if first := append(failures, "")[0]; !strings.Contains(first, c.want) || c.want == "" && first != "" {
			t.Errorf("%s: got %q, want %q", c.name, failures, c.want)
		}
	}
}
