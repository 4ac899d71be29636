package checker

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A scene is a history with one target, and one unanswered request that sends the messages a and b.
type scene struct {
	*History
	target Target
	send   *Request
}

var a, b = k(1), k(2)

func (s *scene) deliver(key Key, again bool) *Delivery {
	return s.Received(Delivery{Key: key, Target: &s.target, Queue: "q", Redelivered: again})
}

// ack submits a request that acknowledges a delivery, and sends the given messages.
func (s *scene) ack(d *Delivery, sends ...Message) *Request {
	r := s.Begin()
	r.Ack(d)
	for _, m := range sends {
		r.Send(m, &s.target)
	}
	r.Submit()
	return r
}

func (s *scene) consume(keys ...Key) {
	for _, key := range keys {
		s.ack(s.deliver(key, false)).Confirm()
	}
}

func TestRequests(t *testing.T) {
	type setup struct {
		rules  Rules
		target Target
		a, b   Message
	}
	volatileB := setup{b: Message{Volatile: true}}
	optionalB := setup{b: Message{Optional: true}}
	for _, c := range []struct {
		name, want string
		setup      setup
		run        func(s *scene)
	}{
		{"consumed", "", setup{}, func(s *scene) { s.consume(a, b) }},
		{"unanswered send", "", setup{}, func(*scene) {}},
		{"unanswered acknowledgement", "", setup{}, func(s *scene) { s.consume(a); s.ack(s.deliver(b, false)) }},
		{"refused acknowledgement", "lost: p:2", setup{}, func(s *scene) { s.consume(a); s.ack(s.deliver(b, false)).Refuse() }},
		{"optional", "", optionalB, func(s *scene) { s.consume(a) }},
		{"required", "lost: p:1", optionalB, func(s *scene) { s.send.Confirm() }},
		{"emptied", "", setup{}, func(s *scene) { s.send.Confirm(); s.Emptied(&s.target) }},
		{"half a transaction", "partial: p:2", setup{}, func(s *scene) { s.consume(a) }},
		{"one of two targets", "lost: p:1", optionalB, func(s *scene) { s.Expect(a, new(Target), 1, 1); s.consume(a) }},
		{"acknowledgement without its send", "lost: p:1", optionalB, func(s *scene) { s.ack(s.deliver(a, false), Message{Key: k(3)}) }},
		{"send without its acknowledgement", "resurrected: p:1", optionalB, func(s *scene) {
			s.ack(s.deliver(a, false), Message{Key: k(3)})
			s.consume(k(3))
			s.deliver(a, true)
		}},
		{"lost after a redelivery", "lost: p:1", optionalB, func(s *scene) { s.ack(s.deliver(a, false)); s.deliver(a, true) }},
		{"late acknowledgement", "", setup{rules: Rules{LateAcks: true}, b: optionalB.b}, func(s *scene) { s.ack(s.deliver(a, false)); s.deliver(a, true) }},
		{"refused first", "although it was refused", setup{}, func(s *scene) { s.send.Refuse(); s.consume(a) }},
		{"refused later", "although it was refused", setup{}, func(s *scene) { s.consume(a); s.send.Refuse() }},
		{"uncommitted", "not committed", setup{}, func(s *scene) { s.Begin().Send(Message{Key: k(3)}, &s.target); s.consume(k(3)) }},
		{"duplicate", "resurrected: p:1", optionalB, func(s *scene) { s.consume(a); s.deliver(a, true) }},
		{"restored", "", setup{target: Target{Repeats: true, Unflagged: true}}, func(s *scene) { s.consume(a, b, a) }},
		{"two consumers", "resurrected: p:1", optionalB, func(s *scene) {
			first, second := s.deliver(a, false), s.deliver(a, true)
			s.ack(first).Confirm()
			s.ack(second).Confirm()
		}},
		{"two deliveries in one acknowledgement", "", optionalB, func(s *scene) {
			r := s.Begin()
			r.Ack(s.deliver(a, false))
			r.Ack(s.deliver(a, true))
			r.Submit()
			r.Confirm()
		}},
		{"no flag", "redelivered flag", optionalB, func(s *scene) { s.deliver(a, false); s.consume(a) }},
		{"no flag after an unread delivery", "", optionalB, func(s *scene) { s.Unread(s.deliver(a, false)); s.consume(a) }},
		{"no flag in another queue", "", optionalB, func(s *scene) { s.Received(Delivery{Key: a, Target: &s.target, Queue: "before"}); s.consume(a) }},
		{"first delivery in the instant of the second", "", optionalB, func(s *scene) { s.deliver(a, true); s.consume(a) }},
		{"first delivery after the second", "redelivered flag", optionalB, func(s *scene) { s.deliver(a, true); time.Sleep(time.Nanosecond); s.consume(a) }},
		{"order", "order: p:1", setup{}, func(s *scene) { s.consume(b, a) }},
		{"overtaken by a non-persistent message", "order: p:1", volatileB, func(s *scene) { s.consume(b, a) }},
		{"overtaken by a persistent message", "", setup{a: volatileB.b}, func(s *scene) { s.consume(b, a) }},
		{"two delivery modes of a limited queue", "", setup{target: Target{Limited: true}, b: volatileB.b}, func(s *scene) { s.consume(b, a) }},
		{"one delivery mode of a limited queue", "order: p:1", setup{target: Target{Limited: true}}, func(s *scene) { s.consume(b, a) }},
		{"early", "early: p:3", setup{}, func(s *scene) {
			r := s.Begin()
			r.Send(Message{Key: k(3), Due: time.Now().Add(time.Millisecond)}, &s.target)
			r.Submit()
			s.consume(k(3))
		}},
		{"wrong target", "not sent there", setup{}, func(s *scene) { s.Received(Delivery{Key: a, Target: new(Target)}) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			var found []string
			rules := c.setup.rules
			rules.Simulated, rules.Delayed, rules.Fail = true, true, func(violation string) { found = append(found, violation) }
			s := &scene{History: Under(rules), target: c.setup.target}
			s.target.Ordered, c.setup.a.Key, c.setup.b.Key = true, a, b
			s.send = s.Begin()
			s.send.Send(c.setup.a, &s.target)
			s.send.Send(c.setup.b, &s.target)
			s.send.Submit()
			c.run(s)
			found = append(found, s.Check(true)...)
			if first := append(found, "")[0]; !strings.Contains(first, c.want) || c.want == "" && first != "" {
				t.Errorf("%s: got %q, want %q", c.name, found, c.want)
			}
		})
	}
}

// A late first delivery is accepted once, and only after redeliveries.
func TestOvertaken(t *testing.T) {
	s := &scene{History: Under(Rules{})}
	r := s.Begin()
	r.Send(Message{Key: a}, &s.target)
	r.Send(Message{Key: b}, &s.target)
	r.Submit()
	s.deliver(a, true)
	s.deliver(b, false)
	if !s.Overtaken(a, &s.target) || s.Overtaken(a, &s.target) || s.Overtaken(b, &s.target) {
		t.Error("want only the first call for the redelivered message to succeed")
	}
}
