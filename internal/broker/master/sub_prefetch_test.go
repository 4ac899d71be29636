package master

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
)

// Each Pull delivers one message, or calls the empty callback if no message is available.
func TestPull(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	q := queueNamed("q")
	s := a.subscribe(broker.Spec{Destination: q, Pull: true})
	empty := make(chan struct{}, 1)
	pull := func(wait time.Duration) {
		t.Helper()
		if err := s.Pull(wait, func() { empty <- struct{}{} }); err != nil {
			t.Fatal(err)
		}
	}
	pull(0)
	await(t, empty)
	pull(time.Millisecond)
	await(t, empty)
	a.sends(q, 1, 3)
	a.nothing(r)
	pull(0)
	ack(t, a.expect("1")[0], false)
	a.nothing(r)
	pull(-1)
	d := a.expect("2")[0]
	pull(time.Hour)
	a.expect("3")
	pull(-1)
	wantKind(t, s.Pull(0, nil), broker.KindInUse)
	nack(d, false, nil, nil)
	if d := a.expect("2")[0]; !d.Redelivered {
		t.Fatal("the message lacks the redelivered flag")
	}
}

// A Pull with a selector finds a message beyond the window.
func TestPullWithSelector(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.WindowMessages = 10 })}
	})
	a := r.connect("")
	q := queueNamed("q")
	a.sends(q, 1, 100)
	m := persistent(q, "wanted").With("color", "red")
	a.send(m, nil)
	a.sends(q, 102, 200)
	s := a.subscribe(broker.Spec{Destination: q, Pull: true, Selector: "color = 'red'"})
	empty := make(chan struct{}, 1)
	for range 2 {
		if err := s.Pull(0, func() { empty <- struct{}{} }); err != nil {
			t.Fatal(err)
		}
		select {
		case d := <-a.got:
			ack(t, d, false)
			if bodyOf(d) != "wanted" {
				t.Fatalf("got %q", bodyOf(d))
			}
		case <-empty:
			if n := r.depth(q); n != 199 {
				t.Fatalf("%d messages are left: empty was called before the message was delivered", n)
			}
			return
		case <-time.After(testTimeout):
			t.Fatal("timed out waiting for the pull")
		}
	}
	await(t, empty)
}

// A consumer starts without a prefetch and sets one later, as after a failover. This works for one
// queue, a list and a wildcard.
func TestSetPrefetch(t *testing.T) {
	for _, name := range []string{"q", "q,other", "*"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil)
			a := r.connect("")
			q := queueNamed("q")
			a.sends(q, 1, 6)
			s := a.subscribe(broker.Spec{Destination: queueNamed(name), Pull: true})
			a.nothing(r)
			s.SetPrefetch(3)
			d := a.expect("1", "2", "3")
			a.nothing(r)
			s.SetPrefetch(1)
			ack(t, d[0], false)
			ack(t, d[1], false)
			a.nothing(r)
			ack(t, d[2], false)
			a.expect("4")
			s.SetPrefetch(2)
			a.expect("5")
			a.nothing(r)
		})
	}
}

// A pull from several queues delivers the requested messages, or calls the empty callback if no
// queue has more.
func TestPullFromSeveralQueues(t *testing.T) {
	for _, name := range []string{"a,b,c", "*", ">"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil)
			o := r.connect("")
			s := o.subscribe(broker.Spec{Destination: queueNamed(name), Pull: true})
			empty := make(chan struct{}, 1)
			pull := func(n int, wait time.Duration) {
				t.Helper()
				if err := s.Flow(n, wait, func() { empty <- struct{}{} }); err != nil {
					t.Fatal(err)
				}
			}
			pull(1, 0)
			await(t, empty)
			pull(1, time.Millisecond)
			await(t, empty)
			o.sends(queueNamed("b"), 1, 2)
			o.sends(queueNamed("c"), 3, 3)
			o.nothing(r)
			pull(1, -1)
			ack(t, await(t, o.got), false)
			o.nothing(r)
			pull(5, 0)
			await(t, o.got)
			await(t, o.got)
			await(t, empty)
			o.sends(queueNamed("a"), 4, 4)
			o.nothing(r)
		})
	}
}

// A new Flow replaces the remaining credit of the previous one.
func TestFlowReplacesEarlierCredit(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	q := queueNamed("q")
	s := a.subscribe(broker.Spec{Destination: q, Pull: true})
	never := func() { t.Error("empty was called for a replaced request") }
	empty := make(chan struct{}, 1)
	if err := s.Flow(9, time.Hour, never); err != nil {
		t.Fatal(err)
	}
	if err := s.Flow(1, 0, func() { empty <- struct{}{} }); err != nil {
		t.Fatal(err)
	}
	await(t, empty)
	if err := s.Flow(2, -1, never); err != nil {
		t.Fatal(err)
	}
	a.sends(q, 1, 3)
	a.expect("1", "2")
	a.nothing(r)
}

// A pull from several queues stops its timer when it is replaced or the subscription closes.
func TestPullLeavesNoTimer(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	s := a.subscribe(broker.Spec{Destination: queueNamed("*"), Pull: true})
	never := func() { t.Error("empty was called unexpectedly") }
	for _, next := range []func() error{
		func() error { return s.Flow(1, time.Hour, never) },
		func() error { return s.Flow(1, -1, never) },
		func() error { return s.Flow(1, time.Hour, never) },
		func() error { return wait(t, s.Close) },
	} {
		before := s.pullTimer
		if err := next(); err != nil {
			t.Fatal(err)
		}
		if before != nil && before.Stop() {
			t.Fatal("a timer still runs")
		}
	}
}
