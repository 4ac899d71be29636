package broker

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// A clock is a fake clock that the test advances.
type clock struct{ ms atomic.Int64 }

func (c *clock) now() time.Time           { return time.UnixMilli(1_000_000 + c.ms.Load()) }
func (c *clock) advance(by time.Duration) { c.ms.Add(by.Milliseconds()) }

// withGC configures the deletion of destinations after ten seconds of inactivity.
func withGC(c *clock, more func(*Config)) func(*Config) {
	return func(cfg *Config) {
		cfg.Now, cfg.GCPeriod = c.now, time.Hour
		cfg.Policies.Default = &Entry{Policy: policyWith(func(p *Policy) { p.GCInactive, p.InactiveTimeout = true, 10*time.Second })}
		if more != nil {
			more(cfg)
		}
	}
}

func (r *rig) sweep() { r.b.current().sweep() }

// names returns the names of all destinations except advisory topics.
func (r *rig) names() string {
	var all []string
	for _, d := range r.b.Destinations() {
		if !isAdvisory(d.Destination) {
			all = append(all, d.Destination.String())
		}
	}
	return fmt.Sprint(all)
}

func TestInactiveDestinationsAreDeleted(t *testing.T) {
	var c clock
	var log logBuffer
	r := newRig(t, withGC(&c, func(cfg *Config) { cfg.Logger = log.logger() }))
	a, b := r.connect("a"), r.connect("b")
	a.sends(queueNamed("empty"), 1, 1)
	r.take(queueNamed("empty"))
	a.sends(queueNamed("full"), 1, 1)
	a.send(volatileMessage(queueNamed("volatile"), "1"), nil)
	b.subscribe(Spec{Destination: queueNamed("consumed")})
	a.sends(topicNamed("quiet"), 1, 1)
	b.subscribe(Spec{Destination: topicNamed("live")})
	s := b.subscribe(Spec{Destination: topicNamed("durable"), DurableName: "s"})
	if err := wait(t, s.Close); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	all := r.names()
	c.advance(9 * time.Second)
	r.sweep()
	if got := r.names(); got != all {
		t.Fatalf("%s are left of %s", got, all)
	}
	c.advance(2 * time.Second)
	r.sweep()
	if got, want := r.names(), "[queue://consumed queue://full queue://volatile topic://durable topic://durable topic://live]"; got != want {
		t.Fatalf("left  %s\nwant  %s", got, want)
	}
	if n := log.count("empty Inactive for longer than 10000 ms - removing ..."); n != 1 {
		t.Fatalf("%d lines, want 1", n)
	}
	a.sends(queueNamed("empty"), 2, 2) // creates the queue again
	r.take(queueNamed("empty"))
	a.sends(topicNamed("quiet"), 1, 1)
}

func TestASweepIsBounded(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, func(cfg *Config) { cfg.GCSweep = 2 }))
	a := r.connect("")
	for i := range 5 {
		d := topicNamed(fmt.Sprint(i))
		a.send(persistent(d, "1"), nil)
	}
	c.advance(time.Minute)
	for _, left := range []int{3, 1, 0} {
		r.sweep()
		if n := len(r.b.Destinations()); n != left {
			t.Fatalf("%d left, want %d", n, left)
		}
	}
}

// A message that is proposed to the log but not yet applied prevents the deletion of its inactive
// queue. A wildcard consumer that attaches in the meantime receives the message.
func TestMessageInFlightKeepsItsQueue(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, nil))
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	r.take(queueNamed("q"))
	c.advance(time.Minute)
	resume := r.log.pause()
	box := r.queueBox("q")
	// Simulate a sender that last marked the queue as used longer ago than the inactivity timeout.
	var b store.Batch
	m := persistent(queueNamed("q"), "2")
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: box.id}}, Header: m.AppendHeader(nil), Body: m.Body})
	r.st.Propose(&b, func(store.Result, error) { box.countEnqueued() })
	swept := make(chan struct{})
	go func() { r.sweep(); close(swept) }()
	r.until("the shard has closed the queue", box.deleted.Load)
	w := r.connect("")
	w.subscribe(Spec{Destination: queueNamed(">")})
	res := make(chan error, 1)
	go func() { res <- a.trySend(persistent(queueNamed("q"), "3"), nil) }() // waits until the deletion succeeds or fails
	resume()
	await(t, swept)
	if err := await(t, res); err != nil {
		t.Fatal(err)
	}
	w.expect("2", "3")
}

// A queue that is used during its deletion is created again: by a sender, by a consumer, or by a
// transaction that sent to it long before the commit.
func TestUseWhileAQueueIsDeleted(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, nil))
	a, b, d := r.connect(""), r.connect(""), r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	r.take(queueNamed("q"))
	a.sends(topicNamed("t"), 1, 1)
	tx, _ := d.c.Begin()
	d.send(persistent(queueNamed("q"), "tx"), tx)
	d.send(volatileMessage(topicNamed("t"), "tt"), tx)
	old := r.queueBox("q").id
	c.advance(time.Minute)
	resume := r.log.pause()
	swept := make(chan struct{})
	go func() { r.sweep(); close(swept) }()
	r.until("no queue is left", func() bool { return len(r.b.current().registry.boxes()) == 0 })
	res := make(chan error, 3)
	go func() { res <- a.trySend(persistent(queueNamed("q"), "2"), nil) }()
	go func() {
		_, err := b.c.Subscribe(Spec{Destination: queueNamed("q")})
		res <- err
	}()
	resume()
	await(t, swept)
	for range 2 {
		if err := await(t, res); err != nil {
			t.Fatal(err)
		}
	}
	b.expect("2")
	e := r.connect("")
	e.subscribe(Spec{Destination: topicNamed("t")})
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	b.expect("tx")
	e.expect("tt")
	if id := r.queueBox("q").id; id == old {
		t.Fatal("the queue was not deleted")
	}
}

// No message is lost while senders, consumers and the deletion of inactive destinations run
// concurrently.
func TestCollectionUnderLoad(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, nil))
	stop, swept := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(swept)
		for {
			select {
			case <-stop:
				return
			default:
				c.advance(20 * time.Second)
				r.sweep()
			}
		}
	}()
	a := r.connect("")
	for i := range 300 {
		d := queueNamed(fmt.Sprint("q", i%2))
		m := persistent(d, fmt.Sprint(i))
		m.Persistent = i%3 > 0
		// The fake clock is fast, so the queue may become inactive before the message is logged.
		r.until("a message is sent", func() bool { return a.trySend(m, nil) == nil })
		if got := r.takeNoWait(d); got == nil || string(got.Body) != fmt.Sprint(i) {
			t.Errorf("message %d is lost", i)
			break
		}
	}
	close(stop)
	await(t, swept)
}

// takeNoWait is like take, but does not wait for the broker to become idle.
func (r *rig) takeNoWait(d message.Destination) *message.Message {
	a := r.connect("")
	defer a.c.Close()
	a.subscribe(Spec{Destination: d, Prefetch: 1})
	select {
	case got := <-a.got:
		m := got.Message
		ack(r.t, got, false)
		return m
	case <-time.After(testTimeout):
		return nil
	}
}

func TestIdleDurableSubscriptionsAreDeleted(t *testing.T) {
	var c clock
	var log logBuffer
	r := newRig(t, func(cfg *Config) { cfg.Now, cfg.IdleDurables, cfg.Logger = c.now, time.Hour, log.logger() })
	a, b := r.connect("A"), r.connect("B")
	spec := Spec{Destination: topicNamed("t"), DurableName: "s"}
	a.subscribe(spec)
	b.subscribe(spec)
	a.c.Close()
	r.quiet()
	c.advance(59 * time.Minute)
	r.failover() // the new master restarts the offline time
	b = r.connect("B")
	b.subscribe(spec)
	c.advance(2 * time.Minute)
	r.sweep()
	if n := len(r.st.Queues()); n != 2 {
		t.Fatalf("%d subscriptions, want 2", n)
	}
	c.advance(time.Hour)
	r.sweep()
	if q := r.st.Queues(); len(q) != 1 || q[0].Subscription.Client != "B" {
		t.Fatalf("left %+v", q)
	}
	if n := log.count("Destroying durable subscriber due to inactivity: A, s"); n != 1 {
		t.Fatalf("%d lines, want 1", n)
	}
}

// A consumer attaches just before its inactive queue is closed for deletion. A message in flight
// then prevents the deletion, and the consumer receives that message.
func TestConsumerOfAQueueThatIsKept(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, nil))
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	r.take(queueNamed("q"))
	s := a.subscribe(Spec{Destination: queueNamed("other")})
	c.advance(time.Minute)
	resume := r.log.pause()
	box := r.queueBox("q")
	var b store.Batch
	m := persistent(queueNamed("q"), "2")
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: box.id}}, Header: m.AppendHeader(nil), Body: m.Body})
	r.st.Propose(&b, func(store.Result, error) { box.countEnqueued() })
	swept := make(chan struct{})
	go func() { r.sweep(); close(swept) }()
	r.until("the shard has closed the queue", box.deleted.Load)
	s.attach(s.newSource(box))
	resume()
	await(t, swept)
	if box.lastUse.ended() {
		t.Fatal("the queue was deleted")
	}
	a.expect("2")
}
