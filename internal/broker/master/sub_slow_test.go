package master

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
)

// An aborter is an Outlet that can end one subscription.
type aborter struct {
	*client
	aborted chan error
}

func (a *aborter) Abort(_ broker.Subscription, reason error) { a.aborted <- reason }

func slowPolicy(c *clock, change func(*policy.Policy)) func(*Config) {
	return func(cfg *Config) {
		cfg.Now = c.now
		cfg.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
			p.Slow.Abort = true
			change(p)
		})}
	}
}

func TestSlowConsumersAreAborted(t *testing.T) {
	var c clock
	var log logBuffer
	r := newRig(t, func(cfg *Config) { slowPolicy(&c, func(*policy.Policy) {})(cfg); cfg.Logger = log.logger() })
	w := newSlowMonitor(r.b.current())
	if p := w.period(); p != 30*time.Second {
		t.Fatalf("the check period is %v, want 30s", p)
	}
	a, full, idle, live, east := r.connect("a"), r.connect("full"), r.connect("idle"), r.connect("live"), r.connect("east")
	full.subscribe(broker.Spec{Destination: queueNamed("q"), Prefetch: 2})
	idle.subscribe(broker.Spec{Destination: queueNamed("q2"), Prefetch: 2})
	live.subscribe(broker.Spec{Destination: topicNamed("t"), Prefetch: 1})
	east.subscribe(broker.Spec{Destination: queueNamed("q3"), Prefetch: 2, Via: "[east]"})
	r.quiet()
	a.sends(queueNamed("q"), 1, 3)
	a.sends(queueNamed("q3"), 1, 3)
	a.sends(queueNamed("q2"), 1, 2) // the prefetch is full, but no further message is pending
	a.send(volatileMessage(topicNamed("t"), "1"), nil)
	a.send(volatileMessage(topicNamed("t"), "2"), nil)
	list := full.expect("1", "2")
	r.quiet()
	w.check()
	ack(t, live.expect("1")[0], false)
	live.expect("2")
	c.advance(29 * time.Second)
	w.check() // too early
	c.advance(time.Second)
	w.check()
	err := await(t, full.closed)
	wantKind(t, err, broker.KindResourceLimit)
	if want := "consume: the consumer of queue://q is slow: its prefetch of 2 has been full for 30s with messages pending, in 2 consecutive checks (maxSlowDuration is 30s, maxSlowCount is 0)"; err.Error() != want {
		t.Fatalf("got  %v\nwant %v", err, want)
	}
	if len(idle.closed)+len(live.closed)+len(east.closed) > 0 {
		t.Fatal("a consumer that is not slow was aborted")
	}
	if n := log.count("aborting connection:" + full.c.Info().ID + " with 1 slow consumers"); n != 1 {
		t.Fatalf("%d lines, want 1", n)
	}
	if n := log.count("is no longer slow"); n != 1 {
		t.Fatalf("%d are no longer slow, want 1", n)
	}
	_ = list
}

func TestSlowConsumersByCount(t *testing.T) {
	var c clock
	r := newRig(t, slowPolicy(&c, func(p *policy.Policy) { p.Slow.MaxDuration, p.Slow.MaxCount = 0, 3 }))
	w := newSlowMonitor(r.b.current())
	a := &aborter{client: &client{t: t, got: make(chan *broker.Delivery, 100), closed: make(chan error, 1)}, aborted: make(chan error, 1)}
	conn, err := r.b.Connect(broker.ConnInfo{ClientID: "a"}, a)
	if err != nil {
		t.Fatal(err)
	}
	a.c = conn
	a.sends(queueNamed("q"), 1, 3)
	a.subscribe(broker.Spec{Destination: queueNamed("q"), Prefetch: 2})
	a.expect("1", "2")
	r.quiet()
	for range 2 {
		w.check()
		c.advance(30 * time.Second)
	}
	if len(a.aborted) > 0 {
		t.Fatal("the consumer was aborted too early")
	}
	w.check()
	wantKind(t, await(t, a.aborted), broker.KindResourceLimit)
	// Only the subscription has ended. The next subscription receives its messages.
	a.subscribe(broker.Spec{Destination: queueNamed("q")})
	if d := a.expect("1", "2", "3")[0]; d.Count != 0 || !d.Redelivered {
		t.Fatalf("count %d, redelivered %v, want only the flag", d.Count, d.Redelivered)
	}
}

func TestSlowAcknowledgements(t *testing.T) {
	for _, ignore := range []bool{true, false} {
		var c clock
		r := newRig(t, slowPolicy(&c, func(p *policy.Policy) {
			p.Slow.MaxDuration, p.Slow.MaxCount, p.Slow.MaxSinceAck, p.Slow.CheckPeriod = 0, 1, 40*time.Second, 10*time.Second
			p.Slow.IgnoreIdle = ignore
		}))
		w := newSlowMonitor(r.b.current())
		a, slow, quick, idle := r.connect("a"), r.connect("s"), r.connect("q"), r.connect("i")
		a.sends(queueNamed("q"), 1, 1)
		a.sends(queueNamed("r"), 1, 9)
		slow.subscribe(broker.Spec{Destination: queueNamed("q")})
		quick.subscribe(broker.Spec{Destination: queueNamed("r")})
		idle.subscribe(broker.Spec{Destination: queueNamed("empty")})
		slow.expect("1")
		list := quick.expect("1", "2", "3", "4", "5", "6", "7", "8", "9")
		for i := range 5 {
			w.check()
			if len(slow.closed) > 0 {
				t.Fatalf("aborted at check %d", i)
			}
			ack(t, list[i], false)
			c.advance(10 * time.Second)
		}
		w.check()
		err := await(t, slow.closed)
		if !strings.Contains(err.Error(), "it has acknowledged nothing for 50s (maxTimeSinceLastAck is 40s)") {
			t.Fatal(err)
		}
		if len(quick.closed) > 0 {
			t.Fatal("the fast consumer was aborted")
		}
		if (len(idle.closed) > 0) == ignore {
			t.Fatalf("idle consumers ignored %v, aborted %v", ignore, len(idle.closed) > 0)
		}
	}
}

func TestSlowConsumerAdvisory(t *testing.T) {
	var c clock
	r := newRig(t, func(cfg *Config) {
		cfg.Now = c.now
		cfg.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Advise.SlowConsumers = true })}
	})
	watch := r.watch("SlowConsumer.Queue.q")
	w := newSlowMonitor(r.b.current())
	a := r.connect("a")
	a.sends(queueNamed("q"), 1, 2)
	s := a.subscribe(broker.Spec{Destination: queueNamed("q"), Prefetch: 1})
	a.expect("1")
	r.quiet()
	for range 3 {
		w.check()
		c.advance(time.Minute)
	}
	watch.expectAdvisories("SlowConsumer.Queue.q event=SlowConsumer consumerId=" + s.ID())
	watch.expectNoAdvisory(r)
	if len(a.closed) > 0 {
		t.Fatal("the consumer was aborted although the policy only requests an advisory")
	}
}

// A consumer is not slow if all its unacknowledged deliveries have the result Kept.
func TestKeptIsNotSlow(t *testing.T) {
	var c clock
	r := newRig(t, slowPolicy(&c, func(p *policy.Policy) {
		p.Slow.MaxSinceAck, p.Slow.MaxDuration, p.Slow.IgnoreIdle = time.Second, time.Second, true
	}))
	w := newSlowMonitor(r.b.current())
	a := r.connect("a")
	a.subscribe(broker.Spec{Destination: queueNamed("q"), Prefetch: 10})
	a.sends(queueNamed("q"), 1, 2)
	all := a.expect("1", "2")
	for _, d := range all {
		d.Sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Kept}, nil, nil)
	}
	for range 3 {
		w.check()
		c.advance(time.Minute)
	}
	if len(a.closed) > 0 {
		t.Errorf("the consumer is aborted: %v", <-a.closed)
	}
	first := all[0]
	first.Sub.Settle(0, all[1].ID, broker.Outcome{}, nil, nil) // settling a range skips deliveries with the result Kept
	if err := wait(t, func(done func(error)) { first.Sub.Settle(first.ID, first.ID, broker.Outcome{}, nil, done) }); err != nil {
		t.Fatal(err)
	}
	if n := first.Sub.Outstanding(); n != 1 {
		t.Errorf("the client holds %d messages, want 1", n)
	}
}

func TestIdlePlaceholderIsNotSlow(t *testing.T) {
	var c clock
	r := newRig(t, slowPolicy(&c, func(p *policy.Policy) {
		p.Slow.MaxSinceAck, p.Slow.MaxCount, p.Slow.IgnoreIdle, p.Slow.IgnoreNetworking = time.Second, 1, false, false
	}))
	w := newSlowMonitor(r.b.current())
	idle := r.connect("idle")
	idle.subscribe(broker.Spec{Destination: queueNamed("q"), Pull: true, Via: "[east]"})
	placeholder := r.connect("east").subscribe(broker.Spec{Destination: queueNamed("q"), Pull: true, Via: "[east]", Priority: -128})
	r.quiet()
	w.check()
	c.advance(time.Minute)
	w.check()
	wantKind(t, await(t, idle.closed), broker.KindResourceLimit)
	if state := w.seen[placeholder]; state == nil || state.count > 0 {
		t.Fatal("the placeholder counts as slow")
	}
}
