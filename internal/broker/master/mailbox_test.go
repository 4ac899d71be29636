package master

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// After priorities are disabled for a queue, new messages are delivered after all pending ones.
func TestPrioritiesSwitchedOff(t *testing.T) {
	for name, spec := range map[string]broker.Spec{
		"queue":                {Destination: queueNamed("q")},
		"durable subscription": {Destination: topicNamed("t"), DurableName: "s"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil)
			prioritized := func(on bool) {
				r.cfg.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Prioritized = on })}
				r.failover()
			}
			send := func(from, to int, priority uint8, kind func(message.Destination, string) *message.Message) {
				a := r.connect("")
				for i := from; i <= to; i++ {
					m := kind(spec.Destination, fmt.Sprint(i))
					m.Priority = priority
					a.send(m, nil)
				}
			}
			prioritized(true)
			if err := wait(t, r.connect("b").subscribe(spec).Close); err != nil { // creates the durable subscription
				t.Fatal(err)
			}
			send(1, 2, 4, persistent)
			send(3, 4, 1, persistent)
			send(5, 6, 9, persistent)
			prioritized(false)
			send(7, 8, 9, persistent)
			if spec.Destination.Kind == message.Queue {
				send(9, 9, 9, volatileMessage)
			} else {
				send(9, 9, 9, persistent)
			}
			b := r.connect("b")
			s := b.subscribe(spec)
			b.expect("5", "6", "1", "2", "3", "4", "7", "8", "9")
			send(10, 10, 9, persistent)
			ack(t, b.expect("10")[0], true)
			if err := wait(t, s.Close); err != nil {
				t.Fatal(err)
			}
			r.failover()
			for _, b := range r.b.current().registry.boxes() {
				if lane := b.baseLane(); lane != 0 {
					t.Errorf("%s uses lane %d although it was empty, want 0", b.dest, lane)
				}
			}
		})
	}
}

// A browser sees all messages of a queue whose priorities were disabled.
func TestBrowseWithPrioritiesSwitchedOff(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Prioritized = true })}
	})
	a := r.connect("")
	const n = 2*browsePage + 10
	for i := range n {
		m := persistent(queueNamed("q"), fmt.Sprint(i))
		m.Priority = uint8(i % 10)
		a.send(m, nil)
	}
	r.cfg.Policies.Default = nil
	r.failover()
	b := r.connect("")
	b.subscribe(broker.Spec{Destination: queueNamed("q"), Browser: true, Prefetch: 10 * n})
	for range n {
		if d := await(t, b.got); d.End {
			t.Fatal("the browser ends early")
		}
	}
}

func TestUnreadableLaneIsNotOvertaken(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Prioritized = true })}
	})
	q := queueNamed("q")
	r.connect("").sends(q, 1, 1)
	bad := &badHeader{Store: r.cfg.Store, failRead: true}
	bad.seq.Store(1)
	r.cfg.Store, r.cfg.Policies.Default = bad, nil
	r.failover()
	r.connect("").sends(q, 2, 2)
	bad.seq.Store(0)
	r.wantBodies("q", "1", "2")
}
