package broker

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// A fillableSpill refuses all writes while full is set.
type fillableSpill struct {
	*store.Spill
	full atomic.Bool
}

func (s *fillableSpill) Append(key uint64, p store.SpillPlace, header, body []byte) error {
	if s.full.Load() {
		return store.ErrSpillFull
	}
	return s.Spill.Append(key, p, header, body)
}

// spillRig returns a broker and its spill. Each mailbox keeps at most pending bytes of
// non-persistent messages in memory.
func spillRig(t *testing.T, pending int, change func(*Config)) (*rig, *fillableSpill) {
	t.Helper()
	disk, err := store.OpenSpill("spill", store.SpillOptions{FS: memdisk.New()})
	if err != nil {
		t.Fatal(err)
	}
	spill := &fillableSpill{Spill: disk}
	r := newRig(t, func(c *Config) {
		c.Spill = spill
		c.Policies.Default = &Entry{Policy: policyWith(func(p *Policy) { p.PendingBytes = pending; p.PendingLimit = 100 })}
		if change != nil {
			change(c)
		}
	})
	t.Cleanup(func() {
		r.b.Stop(ErrNotMaster)
		if err := spill.Close(); err != nil {
			t.Error(err)
		}
	})
	return r, spill
}

// drain acknowledges deliveries one at a time until no more arrive, and returns their bodies in
// order.
func (o *client) drain(r *rig) (bodies []string) {
	for r.quiet(); len(o.got) > 0; r.quiet() {
		d := <-o.got
		bodies = append(bodies, strings.TrimSpace(bodyOf(d)))
		ack(r.t, d, false)
	}
	return bodies
}

func numbered(d message.Destination, n int) *message.Message {
	return volatileMessage(d, fmt.Sprintf("%-1000d", n))
}

// Messages that the spill refuses stay in memory. They keep their order relative to spilled
// messages and to a later persistent message.
func TestSpillIsFullForAWhile(t *testing.T) {
	for name, freed := range map[string]bool{"space is freed": true, "the spill stays full": false} {
		simulate(t, name, func(t *testing.T) {
			r, spill := spillRig(t, 4000, nil)
			a, b, q := r.connect("a"), r.connect("b"), queueNamed("q")
			for i := range 60 {
				if i%20 == 10 {
					r.quiet()
					spill.full.Store(i != 30)
				}
				a.send(numbered(q, i), nil)
			}
			a.send(persistent(q, "60"), nil)
			r.quiet()
			if freed {
				spill.full.Store(false)
				r.until("the spill has everything", func() bool { return r.b.Usage().InFlight == 0 })
			} else if r.b.Usage().InFlight == 0 {
				t.Error("unwritten messages do not count as in flight")
			}
			b.subscribe(Spec{Destination: q, Prefetch: 1})
			got := b.drain(r)
			for i, body := range got {
				if body != fmt.Sprint(i) {
					t.Fatalf("message %d is %s", i, body)
				}
			}
			if len(got) != 61 {
				t.Fatalf("%d messages of 61", len(got))
			}
			if u := r.b.Usage(); u.InFlight != 0 || spill.Usage() != 0 {
				t.Errorf("%d bytes are in flight, %d in the spill", u.InFlight, spill.Usage())
			}
		})
	}
}

// Messages that the spill refuses block only the senders of non-persistent messages. A consumer's
// commits free space, and are not queued behind the blocked senders.
func TestCommitUnblocksSenders(t *testing.T) {
	r, spill := spillRig(t, 4000, func(c *Config) { c.Limits.InFlight = 20_000 })
	a, b, q := r.connect("a"), r.connect("b"), queueNamed("q")
	spill.full.Store(true)
	const n = 60
	sent := make(chan error, n)
	go func() {
		for i := range n {
			if err := a.c.Send(numbered(q, i), nil, func(err error) { sent <- err }); err != nil {
				sent <- err
			}
		}
	}()
	r.until("a sender waits", func() bool { return r.b.current().usage.blockedCount.Load() > 0 })
	b.send(persistent(queueNamed("other"), strings.Repeat("x", 5000)), nil)
	s := b.subscribe(Spec{Destination: q, Prefetch: 1})
	for range n {
		d := await(t, b.got)
		tx, err := b.c.Begin()
		if err != nil {
			t.Fatal(err)
		}
		s.Ack(d, false, tx, nil)
		if err := wait(t, func(done func(error)) { go tx.Commit(done) }); err != nil {
			t.Fatal(err)
		}
	}
	for range n {
		if err := await(t, sent); err != nil {
			t.Fatal(err)
		}
	}
}

// After the spill has refused messages of a subscriber, the subscriber still receives all later
// messages.
func TestSubscriberAfterAFullSpill(t *testing.T) {
	r, spill := spillRig(t, 4000, nil)
	a, b, topic := r.connect("a"), r.connect("b"), topicNamed("t")
	b.subscribe(Spec{Destination: topic, Prefetch: 1})
	r.quiet()
	spill.full.Store(true)
	for i := range 300 {
		a.send(numbered(topic, i), nil)
	}
	if n := len(b.drain(r)); n < 100 {
		t.Errorf("%d messages, want at least the pending limit of 100", n)
	}
	for range 2 {
		for i := range 5 {
			a.send(numbered(topic, i), nil)
		}
		if got := b.drain(r); len(got) != 5 {
			t.Fatalf("%d messages of 5", len(got))
		}
	}
}

// A failover clears the spill, including the lists of subscriptions that were just closing.
func TestSpillIsClearedAtFailover(t *testing.T) {
	r, spill := spillRig(t, 4000, nil)
	a, topic := r.connect("a"), topicNamed("t")
	var subs []*client
	for range 50 {
		b := r.connect("")
		b.subscribe(Spec{Destination: topic, Prefetch: 1})
		subs = append(subs, b)
	}
	r.quiet()
	for i := range 20 {
		a.send(numbered(topic, i), nil)
	}
	r.quiet()
	if spill.Usage() == 0 {
		t.Fatal("nothing was spilled")
	}
	for _, b := range subs {
		b.c.Close()
	}
	r.failover()
	if n := spill.Usage(); n != 0 {
		t.Errorf("%d bytes are left", n)
	}
}

// Each copy of a non-persistent message counts toward the in-flight limit, so the spill exceeds its
// own limit only slightly.
func TestCopiesAreAdmitted(t *testing.T) {
	const queues, limit = 50, 100_000
	r, spill := spillRig(t, 1000, func(c *Config) {
		c.Limits = Limits{Temp: limit, InFlight: limit, SendTimeout: -1}
	})
	a := r.connect("a")
	for i := range queues {
		a.send(volatileMessage(queueNamed(fmt.Sprintf("Consumer.%d.VirtualTopic.t", i)), "x"), nil)
	}
	r.quiet()
	sent := 0
	for ; ; sent++ {
		if err := a.c.Send(numbered(topicNamed("VirtualTopic.t"), sent), nil, nil); err != nil {
			wantKind(t, err, KindResourceLimit)
			break
		}
	}
	r.quiet()
	if n := spill.Usage(); n > queues/5*limit { // allows for the copies in flight; uncounted copies would reach 50 times the limit
		t.Errorf("%d bytes are in the spill, its limit is %d", n, limit)
	}
	for i := range queues {
		b := r.connect("")
		b.subscribe(Spec{Destination: queueNamed(fmt.Sprintf("Consumer.%d.VirtualTopic.t", i)), Prefetch: 1})
		if got := b.drain(r); len(got) != sent+1 {
			t.Fatalf("%d messages of %d", len(got), sent+1)
		}
	}
}

// A persistent message spills too if its subscriber is not durable. Only its own sender is blocked.
func TestUnwritableSpillOfPersistentMessages(t *testing.T) {
	simulate(t, "durable and non-durable", func(t *testing.T) {
		r, spill := spillRig(t, 4000, func(c *Config) { c.Limits.InFlight, c.Policies.Default.Policy.PendingLimit = 20_000, -1 })
		a, b, topic := r.connect("a"), r.connect("b"), topicNamed("t")
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t"}))
		b.subscribe(Spec{Destination: topic, Prefetch: 1})
		spill.full.Store(true)
		const n = 60
		sent := make(chan error, n)
		go func() {
			for range n {
				<-time.After(time.Millisecond) // virtual time passes when the loader has seen the previous message
				if err := a.c.Send(persistent(topic, strings.Repeat("x", 1000)), nil, func(err error) { sent <- err }); err != nil {
					sent <- err
				}
			}
		}()
		r.until("the sender waits for the spill", func() bool { return r.b.current().usage.blockedCount.Load() > 0 })
		b.send(persistent(queueNamed("other"), strings.Repeat("x", 5000)), nil)
		spill.full.Store(false)
		for range n {
			r.must(await(t, sent))
		}
	})
}
