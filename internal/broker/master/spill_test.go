package master

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/memdisk"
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
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.PendingBytes = pending; p.PendingLimit = 100 })}
		if change != nil {
			change(c)
		}
	})
	t.Cleanup(func() {
		r.b.Stop(broker.ErrNotMaster)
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
			b.subscribe(broker.Spec{Destination: q, Prefetch: 1})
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

// After the spill has refused messages of a subscriber, the subscriber still receives all later
// messages.
func TestSubscriberAfterAFullSpill(t *testing.T) {
	r, spill := spillRig(t, 4000, nil)
	a, b, topic := r.connect("a"), r.connect("b"), topicNamed("t")
	b.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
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
		b.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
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

// A persistent message spills too if its subscriber is not durable. Only its own sender is blocked.
func TestUnwritableSpillOfPersistentMessages(t *testing.T) {
	simulate(t, "durable and non-durable", func(t *testing.T) {
		r, spill := spillRig(t, 4000, func(c *Config) { c.Limits.InFlight, c.Policies.Default.Policy.PendingLimit = 20_000, -1 })
		a, b, topic := r.connect("a"), r.connect("b"), topicNamed("t")
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t"}))
		b.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
		spill.full.Store(true)
		const n = 60
		sent := make(chan error, n)
		go func() {
			for range n {
				<-time.After(time.Millisecond) // virtual time passes when the loader has seen the previous message
				if err := a.c.Send(broker.Producer{}, persistent(topic, strings.Repeat("x", 1000)), nil, func(err error) { sent <- err }); err != nil {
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

const (
	offloadPending = 4000 // bytes that a mailbox keeps in memory
	offloadCount   = 60   // messages of about 1,000 bytes
)

// receiveWithoutAck sends non-persistent messages to a consumer that does not acknowledge them, and
// checks that they leave memory. With mixed, every tenth message is persistent.
func receiveWithoutAck(r *rig, d message.Destination, mixed bool) (*client, []*broker.Delivery, []string) {
	r.t.Helper()
	c := r.connect("hoarder")
	s := c.subscribe(broker.Spec{Destination: d, Prefetch: 1})
	var all []*broker.Delivery
	var bodies []string
	for i := range offloadCount {
		m := numbered(d, i)
		m.ID, m.Persistent = fmt.Sprint("ID:", i), mixed && i%10 == 9
		c.send(m, nil)
		got := c.expect(string(m.Body))[0]
		s.Settle(got.ID, got.ID, broker.Outcome{Result: broker.Received}, nil, nil)
		all, bodies = append(all, got), append(bodies, fmt.Sprint(i))
	}
	r.quiet()
	if memory := r.b.Usage().Memory; memory > 4*offloadPending {
		r.t.Fatalf("%d unacknowledged messages take %d bytes of memory", offloadCount, memory)
	}
	return c, all, bodies
}

func wantBodies(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// receiveAll consumes n messages of a queue.
func receiveAll(r *rig, queue string, n int) (bodies []string) {
	c := r.connect("reader of " + queue)
	c.subscribe(broker.Spec{Destination: queueNamed(queue), Prefetch: 5})
	for range n {
		d := await(r.t, c.got)
		bodies = append(bodies, strings.TrimSpace(bodyOf(d)))
		ack(r.t, d, false)
	}
	c.nothing(r)
	return bodies
}

// A selector and an earlier consumer leave non-persistent messages in memory, offloaded and spilled, in turns.
// Every fifth message of a move is stored.
func TestOperatorsKeepTheOrderOfSpilledMessages(t *testing.T) {
	q := queueNamed("q")
	move := func(r *rig, most int) {
		for r.depth(q) > 0 {
			r.must(errorOf(r.b.Move(r.t.Context(), "q", Selection{Most: most}, queueNamed("to"))))
			r.quiet()
		}
	}
	for name, c := range map[string]struct {
		change func(*rig)
		target string
	}{
		"move":          {func(r *rig) { move(r, 0) }, "to"},
		"move in parts": {func(r *rig) { move(r, 7) }, "to"},
		"purge": {func(r *rig) {
			r.must(r.b.Purge(r.t.Context(), "q"))
			r.restoreAll(Change{Done: offloadCount})
		}, "q"},
	} {
		for _, selector := range []string{"", "k = '0'", "k <> '0'"} {
			t.Run(name+" "+selector, func(t *testing.T) {
				r, _ := spillRig(t, offloadPending, withBin)
				sender, holder := r.connect("sender"), r.connect("holder")
				var bodies []string
				for i := range offloadCount {
					m := numbered(q, i).With("k", fmt.Sprint(i%3))
					m.Persistent = c.target != "q" && i%5 == 0
					sender.send(m, nil)
					bodies = append(bodies, fmt.Sprint(i))
				}
				s := holder.subscribe(broker.Spec{Destination: q, Selector: selector, Prefetch: 1})
				for range offloadCount / 4 {
					d := await(t, holder.got)
					s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Received}, nil, nil)
				}
				r.must(wait(t, s.Close))
				r.quiet()
				c.change(r)
				wantBodies(t, receiveAll(r, c.target, offloadCount), bodies)
			})
		}
	}
}

func TestRefusedMoveLeavesTheBacklogOnDisk(t *testing.T) {
	r, _ := spillRig(t, offloadPending, withBin)
	c, q := r.connect("sender"), queueNamed("q")
	var bodies []string
	for i := range offloadCount {
		c.send(numbered(q, i), nil)
		bodies = append(bodies, fmt.Sprint(i))
	}
	if change, err := r.b.Move(t.Context(), "q", Selection{}, topicNamed("unread")); err != nil || change.Left != offloadCount {
		t.Fatalf("moved %+v: %v", change, err)
	}
	r.quiet()
	if memory := r.b.Usage().Memory; memory > 4*offloadPending {
		t.Errorf("the messages take %d bytes of memory", memory)
	}
	wantBodies(t, receiveAll(r, "q", offloadCount), bodies)
}

func TestOffloadedDeliveries(t *testing.T) {
	q := queueNamed("q")
	settle := func(all []*broker.Delivery, result broker.Result) {
		all[0].Sub.Settle(0, all[len(all)-1].ID, broker.Outcome{Result: result}, nil, nil)
	}
	for name, finish := range map[string]func(t *testing.T, r *rig){
		"acknowledged": func(t *testing.T, r *rig) {
			_, all, _ := receiveWithoutAck(r, q, true)
			ack(t, all[len(all)-1], true)
		},
		"redelivered": func(t *testing.T, r *rig) {
			c, _, bodies := receiveWithoutAck(r, q, true)
			c.c.Close()
			wantBodies(t, receiveAll(r, "q", offloadCount), bodies)
		},
		"returned to a topic subscription": func(t *testing.T, r *rig) {
			c, all, bodies := receiveWithoutAck(r, topicNamed("t"), false)
			settle(all, broker.Returned)
			for _, want := range bodies {
				d := await(t, c.got)
				wantBodies(t, []string{strings.TrimSpace(bodyOf(d))}, []string{want})
				ack(t, d, false)
			}
		},
		"topic subscription closed": func(t *testing.T, r *rig) {
			c, _, _ := receiveWithoutAck(r, topicNamed("t"), false)
			c.c.Close()
		},
		"browsed": func(t *testing.T, r *rig) {
			_, all, bodies := receiveWithoutAck(r, q, true)
			b := r.connect("browser")
			b.subscribe(broker.Spec{Destination: q, Browser: true, Prefetch: 1000})
			var got []string
			for d := await(t, b.got); !d.End; d = await(t, b.got) {
				got = append(got, strings.TrimSpace(bodyOf(d)))
			}
			wantBodies(t, got, bodies)
			ack(t, all[len(all)-1], true)
		},
		"rejected": func(t *testing.T, r *rig) {
			_, all, bodies := receiveWithoutAck(r, q, false)
			settle(all, broker.Poisoned)
			got := receiveAll(r, "ActiveMQ.DLQ", offloadCount)
			wantBodies(t, slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(bodies)))
		},
		"moved": func(t *testing.T, r *rig) {
			c, _, bodies := receiveWithoutAck(r, q, false)
			c.c.Close()
			r.quiet()
			if change, err := r.b.Move(t.Context(), "q", Selection{}, queueNamed("other")); err != nil || change.Done != offloadCount {
				t.Fatalf("moved %+v: %v", change, err)
			}
			wantBodies(t, receiveAll(r, "other", offloadCount), bodies)
		},
		"purged": func(t *testing.T, r *rig) {
			c, _, _ := receiveWithoutAck(r, q, true)
			r.must(r.b.Purge(t.Context(), "q"))
			c.c.Close()
		},
	} {
		for _, full := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, full disk %v", name, full), func(t *testing.T) {
				r, spill := spillRig(t, offloadPending, func(c *Config) { c.Policies.Default.Policy.DeadLetter.ProcessNonPersistent = policy.KeepAll })
				spill.full.Store(full)
				finish(t, r)
				r.until("the spill is empty", func() bool { return spill.Usage() == 0 && r.depth(q) == 0 })
			})
		}
	}
}

func TestLostOffloadedMessagesAreCounted(t *testing.T) {
	r, spill := spillRig(t, offloadPending, nil)
	q := queueNamed("q")
	c, _, _ := receiveWithoutAck(r, q, false)
	r.must(spill.Clear())
	c.c.Close()
	reader := r.connect("reader")
	reader.subscribe(broker.Spec{Destination: q, Prefetch: 1000})
	got := 0
	r.until("the queue is empty", func() bool { got += len(reader.drain(r)); return r.depth(q) == 0 })
	if got == 0 || got >= offloadCount {
		t.Errorf("%d messages arrived, want only those that were in memory", got)
	}
}

func TestDequeueCountIncludesEveryExit(t *testing.T) {
	r := newRig(t, nil)
	c, q := r.connect("c"), queueNamed("q")
	c.sends(q, 1, 4)
	s := c.subscribe(broker.Spec{Destination: q, Prefetch: 2})
	first, second := await(t, c.got), await(t, c.got)
	s.SetPrefetch(0)
	ack(t, first, false)
	reject(second, nil)
	r.untilDepth("q", func(n uint64) bool { return n == 2 })
	r.must(r.b.Purge(t.Context(), "q"))
	r.quiet()
	if d, _ := r.b.Destination(q); d.DequeueCount() != 4 || d.Dequeued != 1 {
		t.Errorf("DequeueCount is %d with %d acknowledged messages, want 4 with 1", d.DequeueCount(), d.Dequeued)
	}
}

// To evaluate a selector, the broker must load each message that was offloaded to disk and then
// returned to its queue. The messages that do not match must be dropped from memory again.
func TestSelectorPassesOverOffloadedMessages(t *testing.T) {
	const count = 600
	r, _ := spillRig(t, offloadPending, nil)
	q, holder := queueNamed("q"), r.connect("hoarder")
	holder.subscribe(broker.Spec{Destination: q, Prefetch: count})
	var bodies []string
	for i := range count {
		m := numbered(q, i)
		if m.Persistent = false; i == count-1 {
			m.Type = "last"
		}
		holder.send(m, nil)
		holder.expect(string(m.Body))
		bodies = append(bodies, fmt.Sprint(i))
	}
	holder.c.Close()
	r.quiet()
	selective := r.connect("picky")
	selective.subscribe(broker.Spec{Destination: q, Selector: "JMSType = 'last'"})
	ack(t, await(t, selective.got), false)
	r.quiet()
	if memory := r.b.Usage().Memory; memory > count*1000/3 {
		t.Errorf("%d messages that no consumer selects take %d bytes of memory", count, memory)
	}
	wantBodies(t, receiveAll(r, "q", count-1), bodies[:count-1])
}

// Offloaded messages that return to their queue stay on disk if the consumer of their group is
// busy, even while the queue is searched for another consumer.
func TestBusyGroupKeepsOffloadedMessagesOnDisk(t *testing.T) {
	const count = 600
	r, _ := spillRig(t, offloadPending, nil)
	q, holder := queueNamed("q"), r.connect("hoarder")
	holder.subscribe(broker.Spec{Destination: q, Prefetch: count})
	for i := range count {
		m := numbered(q, i)
		if m.Persistent = false; i < count-1 {
			m.GroupID = "g"
		}
		holder.send(m, nil)
		holder.expect(string(m.Body))
	}
	holder.c.Close()
	r.quiet()
	owner, other := r.connect("owner"), r.connect("other")
	owner.subscribe(broker.Spec{Destination: q, Prefetch: 1})
	d := await(t, owner.got)
	other.subscribe(broker.Spec{Destination: q, Prefetch: 1})
	ack(t, await(t, other.got), false)
	r.quiet()
	if memory := r.b.Usage().Memory; memory > count*1000/3 {
		t.Errorf("%d messages of a busy group take %d bytes of memory", count, memory)
	}
	for i := range count - 1 {
		if i > 0 {
			d = await(t, owner.got)
		}
		wantBodies(t, []string{strings.TrimSpace(bodyOf(d))}, []string{fmt.Sprint(i)})
		ack(t, d, false)
	}
}

// A damagedSpill returns one message, and then loses the whole list.
type damagedSpill struct {
	Spill
	loads int
}

func (s *damagedSpill) Load(key uint64, after store.SpillPlace, n, bytes int) ([]store.Spilled, error) {
	if s.loads++; s.loads != 2 {
		return s.Spill.Load(key, after, 1, bytes)
	}
	all, err := s.Spill.Load(key, store.SpillPlace{}, 1000, 1<<30)
	return nil, errors.Join(err, s.Drop(key), &store.SpillLostError{Messages: uint64(len(all)), Cause: store.ErrCorrupt})
}

// A message that was read before the spill failed is delivered, and must not also count as lost.
func TestSpillFailsWithinPage(t *testing.T) {
	const sent = 40
	r, _ := spillRig(t, 8000, func(c *Config) { c.Spill = &damagedSpill{Spill: c.Spill} })
	a, q := r.connect("a"), queueNamed("q")
	for i := range sent {
		a.send(numbered(q, i), nil)
	}
	r.quiet()
	a.subscribe(broker.Spec{Destination: q, Prefetch: 1})
	if got := len(a.drain(r)); got == 0 || got == sent {
		t.Errorf("%d of %d messages were delivered", got, sent)
	}
	r.checkBalances()
}

// The spill drops the event of an advisory, which is a part of the advisory's size.
func TestSpilledAdvisoriesLeaveNoBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4000, func(c *Config) {
			c.Policies.Default.Policy.Advise.Delivery = true
			c.Virtual.Composites = []policy.Composite{{Destination: topicNamed("ActiveMQ.Advisory.MessageDelivered.Queue.q"), Forward: []policy.Forward{{Destination: queueNamed("log")}}}}
		})
		a := r.connect("")
		a.sends(queueNamed("q"), 1, 20)
		synctest.Wait()
		box := r.queueBox("log")
		if box.stats.spilled.Load() == 0 {
			t.Fatal("nothing was spilled")
		}
		a.subscribe(broker.Spec{Destination: queueNamed("log")})
		synctest.Wait()
		var size int64
		for len(a.got) > 0 {
			size += int64(deliveryOf(<-a.got).entry.Size)
		}
		if spilled, pending := box.stats.spilled.Load(), box.volume().bytes; spilled != 0 || pending != size {
			t.Errorf("%d bytes count as spilled and %d as pending, want 0 and %d", spilled, pending, size)
		}
	})
}

func TestAbandonedPollersBlockNoProducer(t *testing.T) {
	for name, change := range map[string]func(*policy.Policy){
		"limit": func(p *policy.Policy) { p.PendingLimit = 10 },
		"abort": func(p *policy.Policy) {
			p.PendingLimit, p.Slow.Abort, p.Slow.CheckPeriod, p.Slow.MaxDuration = -1, true, time.Second, time.Second
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r, _ := spillRig(t, 4<<20, func(c *Config) {
				c.Limits.Temp, c.Limits.Memory = 256<<10, 256<<10
				change(&c.Policies.Default.Policy)
			})
			a, d := r.connect("a"), topicNamed("t")
			for range 10 {
				poller := r.connectAs(broker.ConnInfo{Polls: true})
				poller.subscribe(broker.Spec{Destination: d, Prefetch: 1})
				go func() {
					select {
					case <-poller.closed:
						poller.c.Close()
					case <-t.Context().Done():
					}
				}()
			}
			for range 300 {
				a.send(volatileMessage(d, strings.Repeat("x", 1000)), nil)
				synctest.Wait()
			}
		})
	}
}

func TestPendingLimitWhileDeliveriesFillTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4000, func(c *Config) { c.Policies.Default.Policy.PendingLimit = 10 })
		a, d := r.connect("a"), topicNamed("t")
		r.connect("b").subscribe(broker.Spec{Destination: d, Prefetch: 5})
		for i := range 50 {
			a.send(numbered(d, i), nil)
			synctest.Wait()
		}
		if got := r.b.Consumers()[0].Discarded; got != 35 {
			t.Errorf("%d messages were discarded, want 35", got)
		}
	})
}
