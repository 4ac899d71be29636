package master

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

func TestOriginal(t *testing.T) {
	a, b, zero := queueNamed("a"), queueNamed("b"), message.Destination{}
	for _, c := range []struct{ said, sent, came, want message.Destination }{
		{zero, a, a, zero}, // delivered where it was sent
		{zero, a, b, a},    // a copy
		{a, b, b, a},       // forwarded
		{a, a, a, a},       // a retried dead letter
	} {
		d := broker.Delivery{Message: &message.Message{Original: c.said, Destination: c.sent}, Destination: c.came}
		if got := d.Original(); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// policyRig returns a broker with a spill and one policy for all destinations.
func policyRig(t *testing.T, change func(*policy.Policy)) *rig {
	t.Helper()
	p := policy.Default()
	change(&p)
	spill, err := store.OpenSpill("spill", store.SpillOptions{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { spill.Close() })
	return newRig(t, func(c *Config) {
		c.Policies = policy.Set{Default: &policy.Entry{Policy: p}}
		c.Spill = spill
	})
}

func withProperty(m *message.Message, name string, value any) *message.Message {
	return m.With(name, value)
}

// A selector finds its messages beyond a window full of other messages, in the store and in the
// spill, in send order. The other messages stay.
func TestSelectorsOverTheWholeQueue(t *testing.T) {
	for _, kind := range []string{"persistent", "non-persistent"} {
		t.Run(kind, func(t *testing.T) {
			r := policyRig(t, func(p *policy.Policy) { p.WindowMessages, p.PendingBytes = 10, 4000 })
			d := queueNamed("q")
			a, b := r.connect("a"), r.connect("b")
			var want []string
			for i := range 3000 {
				m := persistent(d, fmt.Sprint(i))
				m.Persistent = kind == "persistent"
				if i%500 == 499 {
					m = withProperty(m, "hot", true)
					want = append(want, fmt.Sprint(i))
				}
				if err := a.c.Send(broker.Producer{}, m, nil, nil); err != nil {
					t.Fatal(err)
				}
			}
			r.quiet()
			b.subscribe(broker.Spec{Destination: d, Selector: "hot = TRUE", Prefetch: 2})
			for _, w := range want {
				ack(t, b.expect(w)[0], false)
			}
			a.send(withProperty(persistent(d, "late"), "hot", true), nil)
			b.expect("late")
			if n := r.depth(d); n != 3000-uint64(len(want))+1 {
				t.Fatalf("%d messages are left", n)
			}
			c := r.connect("c")
			c.subscribe(broker.Spec{Destination: d, Prefetch: 3})
			c.expect("0", "1", "2")
		})
	}
}

// Many consumers on one queue each select their own reply by correlation id.
func TestAnswersByCorrelation(t *testing.T) {
	r := policyRig(t, func(p *policy.Policy) { p.WindowMessages = 10 })
	d := queueNamed("answers")
	server, client := r.connect("server"), r.connect("client")
	const n = 300
	for i := range n {
		client.subscribe(broker.Spec{Destination: d, Selector: fmt.Sprintf("JMSCorrelationID = '%d'", i), Prefetch: 1})
	}
	for i := n - 1; i >= 0; i-- {
		m := persistent(d, fmt.Sprint(i))
		m.CorrelationID = fmt.Sprint(i)
		server.send(m, nil)
		got := client.expect(fmt.Sprint(i))[0]
		if s := got.Sub.Spec().Selector; s != fmt.Sprintf("JMSCorrelationID = '%d'", i) {
			t.Fatalf("answer %d went to %s", i, s)
		}
		ack(t, got, false)
	}
}

// The messages of a group go to one consumer, in order. They move to another consumer after a
// disconnect or a failover.
func TestGroups(t *testing.T) {
	r := newRig(t, nil)
	d := queueNamed("q")
	a := r.connect("a")
	for i := range 20 {
		m := persistent(d, fmt.Sprint(i))
		m.GroupID = "g" + fmt.Sprint(i%2)
		a.send(m, nil)
	}
	check := func(o *client, want int) *broker.Delivery {
		t.Helper()
		x := await(t, o.got)
		if n, _ := strconv.Atoi(bodyOf(x)); n != want {
			t.Fatalf("got %s, want %d", bodyOf(x), want)
		}
		return x
	}
	b, c := r.connect("b"), r.connect("c")
	b.subscribe(broker.Spec{Destination: d, Prefetch: 1})
	first := check(b, 0)
	c.subscribe(broker.Spec{Destination: d, Prefetch: 1})
	second := check(c, 1)
	if !first.First || !second.First {
		t.Fatal("the first message of a group lacks First")
	}
	ack(t, second, false)
	third := check(c, 3)
	groups, err := r.b.Groups(context.Background(), "q")
	if err != nil || len(groups) != 2 || groups[0].Owner != first.Sub || groups[1].Owner != third.Sub {
		t.Fatalf("groups %+v, %v", groups, err)
	}
	if third.First {
		t.Fatal("the second message of a group has First")
	}
	// b never acknowledges. c receives its own group, and b's group after b disconnects.
	for n := 3; n < 20; n += 2 {
		ack(t, third, false)
		if n < 19 {
			third = check(c, n+2)
		}
	}
	c.nothing(r)
	b.c.Close()
	back := check(c, 0)
	if !back.Redelivered || !back.First {
		t.Fatal("a message from the previous owner lacks Redelivered or First")
	}
	ack(t, back, false)
	check(c, 2)
	r.failover()
	e := r.connect("e")
	e.subscribe(broker.Spec{Destination: d, Prefetch: 9})
	for n := 2; n < 20; n += 2 {
		check(e, n)
	}
}

// A failed message is redelivered after its delay, and does not block other messages.
func TestRedeliveryDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := policyRig(t, func(p *policy.Policy) {
			p.RedeliveryDelay, p.RedeliveryBackOff, p.MaxRedeliveries = 30*time.Millisecond, 2, 2
		})
		d := queueNamed("q")
		a := r.connect("a")
		a.sends(d, 1, 2)
		a.subscribe(broker.Spec{Destination: d, Prefetch: 1})
		one := a.expect("1")[0]
		for _, delay := range []time.Duration{30, 60} {
			began := time.Now()
			if err := wait(t, func(done func(error)) { nack(one, false, nil, done) }); err != nil {
				t.Fatal(err)
			}
			if delay == 30 {
				ack(t, a.expect("2")[0], false)
			}
			one = a.expect("1")[0]
			if took := time.Since(began); took < delay*time.Millisecond-2*time.Millisecond {
				t.Fatalf("redelivered after %v, want at least %v", took, delay*time.Millisecond)
			}
		}
		nack(one, false, nil, nil)
		if m := r.take(queueNamed("ActiveMQ.DLQ")); string(m.Body) != "1" {
			t.Fatalf("got %q", m.Body)
		}
	})
}

// A paused queue stays paused across a failover.
func TestPause(t *testing.T) {
	r := newRig(t, nil)
	d := queueNamed("q")
	ctx := context.Background()
	a := r.connect("a")
	a.sends(d, 1, 1)
	if err := r.b.Pause(ctx, "q"); err != nil {
		t.Fatal(err)
	}
	a.subscribe(broker.Spec{Destination: d})
	a.nothing(r)
	r.failover()
	b := r.connect("b")
	b.subscribe(broker.Spec{Destination: d})
	b.sends(d, 2, 2)
	b.nothing(r)
	if s := r.b.Destinations()[0]; !s.Paused {
		t.Fatalf("%+v", s)
	}
	if err := r.b.Resume(ctx, "q"); err != nil {
		t.Fatal(err)
	}
	b.expect("1", "2")
}

// A queue with OverflowDropOldest shrinks to its limit and keeps the newest messages.
func TestDropOldest(t *testing.T) {
	r := policyRig(t, func(p *policy.Policy) {
		p.QueueMessages, p.Overflow, p.WindowMessages = 5, policy.OverflowDropOldest, 10
	})
	d := queueNamed("q")
	a := r.connect("a")
	a.sends(d, 1, 200)
	r.untilDepth("q", func(n uint64) bool { return n <= 5 })
	a.subscribe(broker.Spec{Destination: d})
	a.expect("196", "197", "198", "199", "200")
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n <= 5 }) // the dead letter queue has the same policy
}

// A slow topic subscription keeps the newest messages. It may request a lower limit than the
// policy's. If the policy has no limit, no message is dropped, as in ActiveMQ.
func TestPendingLimit(t *testing.T) {
	for _, test := range []struct {
		policy, own int
		want        []string
	}{
		{3, 0, []string{"0", "7", "8", "9"}},
		{3, 5, []string{"0", "7", "8", "9"}},
		{3, 2, []string{"0", "8", "9"}},
		{-1, 2, []string{"0", "1", "2", "3", "4", "5", "6", "7", "8", "9"}},
	} {
		r := policyRig(t, func(p *policy.Policy) { p.PendingLimit, p.TopicPrefetch, p.Advise.Discarding = test.policy, 1, true })
		d := topicNamed("t")
		a := r.connect("a")
		a.subscribe(broker.Spec{Destination: d, MaxWaiting: test.own})
		for i := range 10 {
			a.send(volatileMessage(d, fmt.Sprint(i)), nil)
			r.quiet()
		}
		for _, want := range test.want {
			ack(t, a.expect(want)[0], false)
		}
		a.nothing(r)
		if got := r.b.Consumers()[0].Discarded; got != uint64(10-len(test.want)) {
			t.Errorf("%d messages are counted as lost, want %d", got, 10-len(test.want))
		}
	}
}

func TestPendingLimitSparesMessagesThatWaitForTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := policyRig(t, func(p *policy.Policy) { p.PendingLimit = 1 })
		c, d := r.connect(""), topicNamed("t")
		c.subscribe(broker.Spec{Destination: d, Prefetch: 10})
		tx, err := c.c.Begin()
		r.must(err)
		for i := range 10 {
			m := volatileMessage(d, fmt.Sprint(i))
			m.Body = make([]byte, broker.MaxUnwritten/2)
			c.send(m, tx)
		}
		r.must(wait(t, tx.Commit))
		if synctest.Wait(); r.b.Consumers()[0].Discarded != 0 {
			t.Errorf("%d messages within the prefetch were discarded", r.b.Consumers()[0].Discarded)
		}
	})
}

func TestPendingLimitKeepsTheAdvisoriesOfBridges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := policyRig(t, func(p *policy.Policy) { p.PendingLimit = 1 })
		for i := range 5 {
			r.connect("").subscribe(broker.Spec{Destination: queueNamed(fmt.Sprint(i))})
		}
		c := r.connect("")
		s := c.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.Consumer.>,ActiveMQ.Advisory.TempQueue"), Prefetch: 1})
		synctest.Wait()
		s.SetPrefetch(10)
		if synctest.Wait(); len(c.got) != 5 {
			t.Errorf("%d advisories, want 5", len(c.got))
		}
	})
}

// The Java client restores a consumer with a prefetch of 0, and raises it afterwards.
func TestPendingLimitWaitsForTheCreditOfAReturningConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := policyRig(t, func(p *policy.Policy) { p.PendingLimit = 1 })
		spec := broker.Spec{ID: "s", Destination: topicNamed("t"), Prefetch: 10}
		r.connectAs(resuming).subscribe(spec)
		r.transfer()
		r.connect("").sends(spec.Destination, 1, 2)
		spec.Prefetch, spec.Pull = 0, true
		c := r.connectAs(resuming)
		s := c.subscribe(spec)
		r.connect("").sends(spec.Destination, 3, 5)
		synctest.Wait()
		s.SetPrefetch(1)
		c.wantSettled("1")
		s.SetPrefetch(3)
		c.wantSettled("2 3")
		time.Sleep(2 * creditWait)
		s.SetPrefetch(10)
		c.wantSettled("5")
	})
}

// Messages beyond the window expire even if the queue has no consumer.
func TestExpiryBeyondTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := policyRig(t, func(p *policy.Policy) { p.WindowMessages, p.ExpirePeriod = 5, 20*time.Millisecond })
		d := queueNamed("q")
		a := r.connect("a")
		for i := range 100 {
			m := persistent(d, fmt.Sprint(i))
			if i%2 == 1 {
				m.Expiration = time.Now().UnixMilli() + 50
			}
			a.send(m, nil)
		}
		r.untilDepth(d.Name, func(n uint64) bool { return n <= 50 })
		r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n >= 50 })
	})
}

// Strict priority order applies to messages in the store, in memory and in the spill.
func TestPriorities(t *testing.T) {
	for _, kind := range []string{"persistent", "non-persistent"} {
		t.Run(kind, func(t *testing.T) {
			r := policyRig(t, func(p *policy.Policy) { p.Prioritized, p.WindowMessages, p.PendingBytes = true, 10, 4000 })
			d := queueNamed("q")
			a := r.connect("a")
			for i := range 200 {
				m := persistent(d, fmt.Sprint(i))
				m.Priority, m.Persistent = uint8(i%10), kind == "persistent"
				if err := a.c.Send(broker.Producer{}, m, nil, nil); err != nil {
					t.Fatal(err)
				}
			}
			r.quiet()
			b := r.connect("b")
			b.subscribe(broker.Spec{Destination: d, Browser: true, Prefetch: 300})
			var want []string
			for p := 9; p >= 0; p-- {
				for i := p; i < 200; i += 10 {
					want = append(want, fmt.Sprint(i))
				}
			}
			b.expect(append(want, "end")...)
			c := r.connect("c")
			c.subscribe(broker.Spec{Destination: d, Prefetch: 1})
			for _, w := range want {
				ack(t, c.expect(w)[0], false)
			}
		})
	}
}
