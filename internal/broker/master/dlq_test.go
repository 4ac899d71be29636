package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// reject rejects the next message of a subscription.
func (r *rig) reject(spec broker.Spec, client string) {
	r.t.Helper()
	a := r.connect(client)
	a.subscribe(spec)
	d := await(r.t, a.got)
	if err := wait(r.t, func(done func(error)) { reject(d, done) }); err != nil {
		r.t.Fatal(err)
	}
	a.c.Close()
	r.quiet()
}

// take consumes one message of d.
func (r *rig) take(d message.Destination) *message.Message {
	r.t.Helper()
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: d, Prefetch: 1})
	got := await(r.t, a.got)
	m := got.Message
	ack(r.t, got, false)
	a.c.Close()
	r.quiet()
	return m
}

func deadLetters(change func(*policy.DeadLetter)) func(*Config) {
	return func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { change(&p.DeadLetter) })}
	}
}

func TestIndividualDeadLetters(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*policy.DeadLetter)
		spec   broker.Spec
		want   string
	}{
		{"queue", func(*policy.DeadLetter) {}, broker.Spec{Destination: queueNamed("orders")}, "ActiveMQ.DLQ.Queue.orders"},
		{"affixes", func(d *policy.DeadLetter) { d.QueuePrefix, d.QueueSuffix = "DLQ.", ".dead" }, broker.Spec{Destination: queueNamed("orders")}, "DLQ.orders.dead"},
		{"durable", func(*policy.DeadLetter) {}, broker.Spec{Destination: topicNamed("news"), DurableName: "s"}, "ActiveMQ.DLQ.Topic.news"},
		{"per durable", func(d *policy.DeadLetter) { d.PerDurable, d.TopicSuffix = true, "!" }, broker.Spec{Destination: topicNamed("news"), DurableName: "s"}, "ActiveMQ.DLQ.Topic.news.C:s!"},
		{"named like an MQTT queue", func(d *policy.DeadLetter) { d.QueuePrefix, d.QueueSuffix = "", ".DLQ" }, broker.Spec{Destination: queueNamed("Consumer.a:AT_LEAST_ONCE.VirtualTopic.t")}, "ActiveMQ.DLQ"},
		{"too long", func(*policy.DeadLetter) {}, broker.Spec{Destination: queueNamed(strings.Repeat("x", maxDLQName))}, "ActiveMQ.DLQ"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, deadLetters(func(d *policy.DeadLetter) { d.Kind = policy.DeadLetterIndividual; c.change(d) }))
			a := r.connect("C")
			a.subscribe(c.spec)
			a.send(persistent(c.spec.Destination, "1"), nil)
			a.expect("1")
			a.c.Close()
			r.reject(c.spec, "C")
			m := r.take(queueNamed(c.want))
			if m.Original != c.spec.Destination || m.Destination.Name != c.want {
				t.Fatalf("original %v, destination %v", m.Original, m.Destination)
			}
			if cause, _ := m.Property(propCause); cause != "Rejected by the consumer" {
				t.Fatalf("cause %v", cause)
			}
		})
	}
}

// A dead letter topic delivers to both durable and non-durable subscriptions.
func TestDeadLettersToATopic(t *testing.T) {
	r := newRig(t, deadLetters(func(d *policy.DeadLetter) { d.Kind, d.TopicForQueues = policy.DeadLetterIndividual, true }))
	dlqTopic := topicNamed("ActiveMQ.DLQ.Queue.q")
	live, durable, other := r.connect(""), r.connect("D"), r.connect("E")
	live.subscribe(broker.Spec{Destination: dlqTopic})
	durable.subscribe(broker.Spec{Destination: dlqTopic, DurableName: "s"})
	other.subscribe(broker.Spec{Destination: dlqTopic, DurableName: "s"})
	r.quiet()
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	r.reject(broker.Spec{Destination: queueNamed("q")}, "")
	live.expect("1")
	other.expect("1")
	if d := durable.expect("1")[0]; d.Message.Original != queueNamed("q") {
		t.Fatalf("original %v", d.Message.Original)
	}
	if n := r.depth(queueNamed("q")); n != 0 {
		t.Fatalf("%d left", n)
	}
}

func TestDiscardedDeadLetters(t *testing.T) {
	seen := make(chan Event, 100)
	r := newRig(t, func(c *Config) {
		deadLetters(func(d *policy.DeadLetter) { d.Kind = policy.DeadLetterDiscard })(c)
		c.Observe = func(e Event) { seen <- e }
	})
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	r.reject(broker.Spec{Destination: queueNamed("q")}, "")
	if n := r.depth(queueNamed("q")); n != 0 || len(r.st.Queues()) != 1 {
		t.Fatalf("%d left in %d queues", n, len(r.st.Queues()))
	}
	for e := await(t, seen); e.Kind != MessageDiscarded; e = await(t, seen) {
		if e.Kind == MessageDead {
			t.Fatal("a discarded message was dead-lettered")
		}
	}
}

// Without ProcessFailed, a rejected message is discarded.
func TestFailedDeadLetters(t *testing.T) {
	seen := make(chan Event, 100)
	r := newRig(t, func(c *Config) {
		deadLetters(func(d *policy.DeadLetter) { d.ProcessFailed = false })(c)
		c.Observe = func(e Event) { seen <- e }
	})
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	r.reject(broker.Spec{Destination: queueNamed("q")}, "")
	for e := await(t, seen); e.Kind != MessageDiscarded; e = await(t, seen) {
		if e.Kind == MessageDead {
			t.Fatal("a discarded message was dead-lettered")
		}
	}
	if n := r.depth(queueNamed("q")); n != 0 || len(r.st.Queues()) != 1 {
		t.Fatalf("%d left in %d queues", n, len(r.st.Queues()))
	}
}

// A non-persistent message becomes persistent when it is dead-lettered, as in ActiveMQ.
func TestNonPersistentDeadLetters(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.send(volatileMessage(queueNamed("q"), "1"), nil)
	r.reject(broker.Spec{Destination: queueNamed("q")}, "")
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n > 0 }) // the queue is created first
	r.failover()
	m := r.take(queueNamed("ActiveMQ.DLQ"))
	if mode, _ := m.Property(propMode); mode != "NON_PERSISTENT" || !m.Persistent || string(m.Body) != "1" {
		t.Fatalf("mode %v, persistent %v, body %q", mode, m.Persistent, m.Body)
	}
}

// A message that fails in a dead letter queue moves to the shared dead letter queue, and stays
// there.
func TestDeadLetterFailsAgain(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	r := newRig(t, func(c *Config) {
		c.Now = func() time.Time { return now }
		c.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
			p.DeadLetter.Queue, p.DeadLetter.Expiration = "mine", time.Second
		})}}
	})
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 2)
	r.reject(broker.Spec{Destination: queueNamed("q"), Prefetch: 1}, "")
	r.reject(broker.Spec{Destination: queueNamed("q"), Prefetch: 1}, "")
	r.reject(broker.Spec{Destination: queueNamed("mine"), Prefetch: 1}, "")
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 1 })
	r.reject(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ"), Prefetch: 1}, "")
	if m := r.take(queueNamed("ActiveMQ.DLQ")); string(m.Body) != "1" {
		t.Fatalf("the shared queue has %q, want 1", m.Body)
	}
	if n := r.depth(queueNamed("mine")); n != 1 {
		t.Fatalf("%d dead letters, want 1", n)
	}
	if m := r.take(queueNamed("mine")); m.Expiration != 1_001_000 {
		t.Fatalf("expires at %d", m.Expiration)
	}
	// A message that was sent directly to a dead letter queue is dead-lettered like any other.
	a.send(persistent(queueNamed("mine"), "3"), nil)
	r.reject(broker.Spec{Destination: queueNamed("mine")}, "")
	r.take(queueNamed("ActiveMQ.DLQ"))
}

// An expired backlog is moved in batches, and its queue continues to deliver.
func TestABurstOfDeadLetters(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	r := newRig(t, func(c *Config) { c.Now = func() time.Time { return now } })
	a := r.connect("")
	const n = 3*maxPendingMoves + 10
	ch := make(chan error, n)
	for i := range n {
		m := persistent(queueNamed("q"), fmt.Sprint(i))
		m.Expiration = 999_999
		if err := a.c.Send(broker.Producer{}, m, nil, func(err error) { ch <- err }); err != nil {
			t.Fatal(err)
		}
	}
	for range n {
		if err := await(t, ch); err != nil {
			t.Fatal(err)
		}
	}
	a.sends(queueNamed("q"), n, n)
	r.log.mu.Lock()
	before := len(r.log.entries)
	r.log.mu.Unlock()
	a.subscribe(broker.Spec{Destination: queueNamed("q")})
	a.expect(fmt.Sprint(n))
	r.untilDepth("q", func(n uint64) bool { return n <= 1 })
	if d := r.depth(queueNamed("ActiveMQ.DLQ")); d != n {
		t.Fatalf("%d dead letters, want %d", d, n)
	}
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	if e := len(r.log.entries) - before; e > n/10 {
		t.Fatalf("%d log entries for %d dead letters", e, n)
	}
}

// A deleted dead letter queue is created again.
func TestDeletedDeadLetterQueue(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 2)
	r.reject(broker.Spec{Destination: queueNamed("q"), Prefetch: 1}, "")
	a.subscribe(broker.Spec{Destination: queueNamed("q"), Prefetch: 1})
	d := a.expect("2")[0]
	// The deletion of the dead letter queue enters the log first, but is applied only after the
	// move to that queue has been proposed.
	box := r.queueBox("ActiveMQ.DLQ")
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n >= 1 })
	resume := r.log.pause()
	var b store.Batch
	b.DeleteQueue(box.id)
	deleted := make(chan error, 1)
	r.st.Propose(&b, func(_ store.Result, err error) {
		box.unregister("ActiveMQ.DLQ")
		deleted <- err
	})
	reject(d, nil)
	r.syncShards()
	resume()
	if err := await(t, deleted); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if m := r.take(queueNamed("ActiveMQ.DLQ")); string(m.Body) != "2" {
		t.Fatalf("got %q", m.Body)
	}
}

// queueBox waits until a queue exists, and returns its mailbox.
func (r *rig) queueBox(name string) (b *mailbox) {
	r.t.Helper()
	reg := &r.b.current().registry
	r.until(name+" exists", func() bool {
		reg.mu.RLock()
		defer reg.mu.RUnlock()
		b = reg.queues[name]
		return b != nil
	})
	return b
}

// syncShards waits until the shards have handled all posted events. It works while the log is
// paused.
func (r *rig) syncShards() {
	r.t.Helper()
	for _, s := range r.b.current().shards {
		seen := make(chan struct{}, 1)
		s.inbox.post(event{kind: evFunc, call: func() {
			s.inbox.post(event{kind: evFunc, call: func() { seen <- struct{}{} }})
		}})
		await(r.t, seen)
	}
}

// Moves that the log has refused are retried, and later moves succeed too.
func TestDeadLettersThatTheLogRefused(t *testing.T) {
	r := newRig(t, nil)
	a, dlq := r.connect(""), r.connect("")
	a.sends(queueNamed("q"), 1, 8)
	a.sends(queueNamed("ActiveMQ.DLQ"), 0, 0)
	dlq.subscribe(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ")})
	dlq.expect("0")
	a.subscribe(broker.Spec{Destination: queueNamed("q")})
	got := a.expect("1", "2", "3", "4", "5", "6", "7", "8")
	r.log.failWith(store.ErrRefused)
	for _, d := range got[:6] {
		reject(d, nil)
		r.quiet()
	}
	r.log.failWith(nil)
	reject(got[6], nil)
	reject(got[7], nil)
	seen := map[string]bool{}
	for range got {
		seen[bodyOf(await(t, dlq.got))] = true
	}
	if len(seen) != len(got) {
		t.Fatalf("got %v", seen)
	}
	r.quiet()
	if n := r.depth(queueNamed("q")); n != 0 {
		t.Errorf("%d messages are left", n)
	}
}

func deadLetterTopics(p *policy.Policy) {
	p.DeadLetter.Kind, p.DeadLetter.TopicForQueues = policy.DeadLetterIndividual, true
}

func TestCompositeDeadLetterDestinationForwards(t *testing.T) {
	q, all, red, alerts := queueNamed("q"), queueNamed("all"), queueNamed("red"), topicNamed("alerts")
	for to, settings := range map[message.Destination]func(*policy.Policy){
		sharedDLQ:                          func(*policy.Policy) {},
		topicNamed("ActiveMQ.DLQ.Queue.q"): deadLetterTopics,
	} {
		t.Run(to.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					withPolicy(settings)(c)
					c.Virtual.Composites = []policy.Composite{{Destination: to, ForwardOnly: true, Forward: []policy.Forward{
						{Destination: all}, {Destination: red, Selector: "color = 'red'"}, {Destination: alerts}, {Destination: q},
					}}}
				})
				a, watcher := r.connect(""), r.connect("")
				watcher.subscribe(broker.Spec{Destination: alerts})
				old := persistent(q, "1").With("color", "red")
				old.Expiration = time.Now().Add(time.Second).UnixMilli()
				a.send(old, nil)
				advance(2 * time.Minute) // the expiry scan reads no bodies
				a.send(persistent(q, "2"), nil)
				a.subscribe(broker.Spec{Destination: q})
				r.settleAs(a.expect("2")[0], broker.Outcome{Result: broker.Poisoned})
				r.wantBalance(q, 2, 0, counted{ledger.Expired: 1, ledger.Rejected: 1})
				r.wantBalance(all, 2, 2, counted{})
				watcher.expect("1", "2")
				r.failover()
				r.wantBodies("all", "1", "2")
				r.wantBodies("red", "1")
				if n := r.depth(sharedDLQ); n != 0 {
					t.Errorf("the shared queue has %d messages", n)
				}
			})
		})
	}
}

func TestDeadLetterThatNoFilterSelectsStays(t *testing.T) {
	r, q := newRig(t, func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("red"), Selector: "color = 'red'"}}}}
	}), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 1)
	a.subscribe(broker.Spec{Destination: q})
	r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
	r.wantBalance(sharedDLQ, 1, 1, counted{})
}

func TestRejectedDuplicateUsesTheBinUnderADiscardingPolicy(t *testing.T) {
	for _, spec := range []broker.Spec{{Destination: queueNamed("q")}, {Destination: topicNamed("t"), DurableName: "s"}} {
		simulate(t, spec.Destination.Name, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterDiscard }))
			a := r.connect("a")
			a.subscribe(spec)
			a.sends(spec.Destination, 1, 2)
			got := a.expect("1", "2")
			r.settleAs(got[0], broker.Outcome{Result: broker.Poisoned})
			r.settleAs(got[1], broker.Outcome{Result: broker.Poisoned, Cause: broker.CauseDuplicate + " twice"})
			r.wantTotals(counted{ledger.FailedDiscarded: 2})
			r.wantInBin(1)
			_, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)
			r.must(err)
			a.expect("2")
		})
	}
}

func TestHeldDeadLetterShowsItsNextDelivery(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("")
		a.sends(sharedDLQ, 1, 1)
		a.subscribe(broker.Spec{Destination: sharedDLQ})
		r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
		advance(time.Second)
		if page, err := r.b.Browse(t.Context(), sharedDLQ.Name, Question{}); err != nil || page.Messages[0].Due.IsZero() {
			t.Errorf("Browse = %+v, %v", page, err)
		}
	})
}

func TestDeadLetterThatNoSubscriberSelectsUsesTheBin(t *testing.T) {
	r, q := newRig(t, withPolicy(deadLetterTopics)), queueNamed("q")
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.DLQ.>"), Selector: "color = 'red'"})
	a.sends(q, 1, 1)
	a.subscribe(broker.Spec{Destination: q})
	r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
	r.wantBalance(q, 1, 0, counted{ledger.DeadLetterTopic: 1})
	r.wantInBin(1)
}

func TestExpiredDeadLettersDoNotMultiply(t *testing.T) {
	readers := []string{"Consumer.A.VirtualTopic.DLQ.>", "Consumer.B.VirtualTopic.DLQ.>"}
	for name, change := range map[string]func(*Config){
		"virtual topic": withPolicy(func(p *policy.Policy) {
			deadLetterTopics(p)
			p.DeadLetter.QueuePrefix, p.DeadLetter.Expiration = "VirtualTopic.DLQ.", time.Minute
		}),
		"composite queue": func(c *Config) {
			withPolicy(func(p *policy.Policy) { p.DeadLetter.Expiration = time.Minute })(c)
			c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("a")}, {Destination: queueNamed("b")}}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, q := newRig(t, change), queueNamed("q")
				for _, reader := range readers {
					r.visit(reader, "")
				}
				a := r.connect("")
				a.sends(q, 1, 1)
				a.subscribe(broker.Spec{Destination: q})
				r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
				advance(6 * time.Minute)
				r.wantTotals(counted{ledger.Rejected: 1, ledger.Expired: 2, ledger.ExpiredDiscarded: 2})
			})
		})
	}
}

func TestIndividualDeadLetterQueueIsNamedAfterTheTopicOfTheMessage(t *testing.T) {
	for _, c := range []struct{ subscribed, sent, want string }{
		{"prices.>", "prices.eu", "ActiveMQ.DLQ.Topic.prices.eu"},
		{"a,b", "b", "ActiveMQ.DLQ.Topic.b"},
		{"a,b", "b,c", "ActiveMQ.DLQ.Topic.b"},
	} {
		t.Run(c.sent, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterIndividual }))
			a := r.connect("a")
			a.subscribe(broker.Spec{Destination: topicNamed(c.subscribed), DurableName: "s"})
			a.sends(topicNamed(c.sent), 1, 1)
			r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
			r.wantBalance(queueNamed(c.want), 1, 1, counted{})
		})
	}
}

func TestDeadLetterUsesTheBinAfterItsEntryWasDeleted(t *testing.T) {
	r, q := newRig(t, withPolicy(deadLetterTopics)), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 2)
	a.subscribe(broker.Spec{Destination: q})
	for i, d := range a.expect("1", "2") {
		r.settleAs(d, broker.Outcome{Result: broker.Poisoned})
		r.wantBalance(q, 2, uint64(1-i), counted{ledger.DeadLetterTopic: uint64(1 + i)})
		r.wantInBin(1)
		r.must(r.b.Forget(t.Context(), r.b.InBin()[0].ID))
	}
}

// When a consumer rejects its copy of a forwarded dead letter, the copy is not forwarded again,
// because the other consumers already have their own copies.
func TestRejectedDeadLettersDoNotMultiply(t *testing.T) {
	one, other := "Consumer.A.VirtualTopic.DLQ.>", "Consumer.B.VirtualTopic.DLQ.>"
	for name, c := range map[string]struct {
		one, other string
		change     func(*Config)
	}{
		"virtual topic": {one, other, withPolicy(func(p *policy.Policy) {
			deadLetterTopics(p)
			p.DeadLetter.QueuePrefix = "VirtualTopic.DLQ."
		})},
		"composite queue": {"a", "b", func(c *Config) {
			c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("a")}, {Destination: queueNamed("b")}}}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, q := newRig(t, c.change), queueNamed("q")
				r.visit(c.one, "")
				r.visit(c.other, "")
				r.connect("").sends(q, 1, 1)
				r.reject(broker.Spec{Destination: q}, "")
				r.reject(broker.Spec{Destination: queueNamed(c.one), Prefetch: 1}, "")
				synctest.Wait()
				r.wantBodies(c.other, "1")
				r.wantBodies(c.one)
				r.wantBodies(sharedDLQ.Name, "1")
			})
		})
	}
}

// A move is not proposed behind the deletions of all its targets, so no log entry is without the message.
func TestMessageWhoseTargetsAreAllDeletedSurvives(t *testing.T) {
	q, both := queueNamed("q"), queueNamed("a,b")
	for _, leave := range []string{"dead letter", "move"} {
		simulate(t, leave, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: both}}}}
			})
			for _, name := range []string{"a", "b", sharedDLQ.Name} {
				r.visit(name, "")
			}
			m := persistent(q, "1")
			if leave == "dead letter" {
				m.Expiration = r.b.current().now() + 1000
			}
			r.connect("").send(m, nil)
			resume := r.log.pause()
			for _, name := range []string{"a", "b"} {
				go func() { r.must(r.b.Delete(t.Context(), name)) }()
			}
			synctest.Wait()
			if leave == "move" {
				go func() {
					if c, err := r.b.Move(t.Context(), q.Name, Selection{}, both); c != (Change{Left: 1}) || err != nil {
						t.Errorf("moved %+v, %v", c, err)
					}
				}()
			}
			time.Sleep(2 * time.Minute)
			resume()
			time.Sleep(time.Minute)
			r.failover()
			if leave == "move" {
				r.wantBodies("q", "1")
			} else {
				r.wantBodies("a", "1")
				r.wantBodies("b", "1")
			}
		})
	}
}

// rejectInTemporaryQueue sends a persistent message to a new temporary queue, and rejects it.
func (o *client) rejectInTemporaryQueue(name, body string) {
	d := o.temp(message.TempQueue, name)
	o.subscribe(broker.Spec{Destination: d})
	m := persistent(d, "x")
	m.Body = []byte(body)
	o.send(m, nil)
	reject(await(o.t, o.got), nil)
	time.Sleep(time.Second)
}

// Any client can choose the name of another user's queue for its temporary queue.
func TestTemporaryQueueHasNoIndividualDLQ(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
				p.DeadLetter.Kind, p.DeadLetter.QueuePrefix = policy.DeadLetterIndividual, "DLQ."
			})}
		})
		r.connect("").rejectInTemporaryQueue("payments", "forged")
		r.wantBodies("ActiveMQ.DLQ", "forged")
	})
}

func TestDeadLettersFromMemoryRespectTheStoreLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		r := newRig(t, func(c *Config) { c.Limits.Store = limit })
		o := r.connect("")
		for range 20 {
			o.rejectInTemporaryQueue("", strings.Repeat("x", limit/8))
		}
		if n := r.depth(queueNamed("ActiveMQ.DLQ")); n != 7 { // the eighth would enter the reserve
			t.Errorf("the dead letter queue has %d messages", n)
		}
	})
}

// A policy or a permission may name the queue as the strategy does.
func TestDeadLetterQueueKeepsItsPathSeparator(t *testing.T) {
	var log logBuffer
	r := newRig(t, func(c *Config) {
		c.Virtual.PathSeparators, c.Logger = "/", log.logger()
		withPolicy(func(p *policy.Policy) { p.DeadLetter.Queue = "dead/letters" })(c)
	})
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	c.sends(queueNamed("q"), 1, 1)
	r.settleAs(c.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
	c.subscribe(broker.Spec{Destination: queueNamed("dead/letters")})
	if c.expect("1"); log.count("keeps a path separator") != 1 {
		t.Error("the broker has not warned once")
	}
}

func TestHeldDeadLettersLeaveTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4096, func(c *Config) {
			c.Policies.Default.Policy.DeadLetter.ProcessNonPersistent = policy.KeepAll
			c.Policies.Entries = []policy.Entry{{Pattern: "ActiveMQ.DLQ", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}}
		})
		o, q := r.connect(""), queueNamed("q")
		for i := range 100 {
			m := volatileMessage(q, fmt.Sprint(i))
			m.Expiration = time.Now().UnixMilli() + 1000
			o.send(m, nil)
		}
		time.Sleep(40 * time.Second)
		box := r.queueBox("q")
		r.must(box.shard.runAndWait(t.Context(), func() {
			if held := box.held.entries; len(held) != 99 || slices.ContainsFunc(held, func(e *queue.Entry) bool { return e.Value != nil }) {
				t.Errorf("%d messages are held, want 99 without their values", len(held))
			}
		}))
		r.reload(defaultEntry(func(p *policy.Policy) { p.DeadLetter.ProcessNonPersistent = policy.KeepAll }))
		if time.Sleep(2 * time.Minute); r.depth(queueNamed("ActiveMQ.DLQ")) != 100 {
			t.Errorf("the dead letter queue has %d of 100 messages", r.depth(queueNamed("ActiveMQ.DLQ")))
		}
	})
}

func TestDeadLetterForBridgesAloneHasNoHops(t *testing.T) {
	q, to := queueNamed("q"), topicNamed("ActiveMQ.DLQ.Queue.q")
	composite := func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: to}}}}
	}
	for name, change := range map[string]func(*Config){"topic": withPolicy(deadLetterTopics), "composite": composite} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, change)
			a := r.connect("")
			a.subscribe(broker.Spec{Destination: q})
			for i, sub := range []string{bridgePrefix + "t", "application"} {
				c := r.connect(sub)
				c.subscribe(broker.Spec{Destination: to, DurableName: sub})
				a.send(persistent(q, sub).With(message.BrokerPath, "[east]"), nil)
				r.settleAs(a.expect(sub)[0], broker.Outcome{Result: broker.Poisoned})
				if m := c.expect(sub)[0].Message; local(m, nil) != (i == 0) {
					t.Errorf("%s received %v", sub, m.Properties)
				}
			}
		})
	}
	simulate(t, "job", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			composite(c)
			withPolicy(func(p *policy.Policy) { p.DeadLetter.ProcessNonPersistent = policy.KeepAll })(c)
		})
		c := r.connect("c")
		c.subscribe(broker.Spec{Destination: to, DurableName: bridgePrefix + "t"})
		temp, err := c.c.TempDestination(message.TempQueue, "")
		r.must(err)
		c.send(delayed(temp, "1", 1000).With(message.BrokerPath, "[east]"), nil)
		r.must(c.c.DeleteTemp(temp))
		time.Sleep(2 * time.Second)
		r.wantBodies(dlq, "1")
	})
}

func TestForwardedDeadLetterThatFailsAgainStays(t *testing.T) {
	q, to := queueNamed("q"), topicNamed("ActiveMQ.DLQ.Queue.q")
	for name, change := range map[string]func(*Config){"topic": withPolicy(deadLetterTopics), "composite": func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: to}}}}
	}} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, change)
			r.connect("c").subscribe(broker.Spec{Destination: to, DurableName: bridgePrefix + "t"})
			r.connect("d").subscribe(broker.Spec{Destination: to, DurableName: "application", Selector: propCause + " = 'failed'"})
			a := r.connect("")
			a.subscribe(broker.Spec{Destination: q})
			a.send(persistent(q, "1").With(message.BrokerPath, "[east]").With(propCause, "failed"), nil)
			r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
			r.wantBodies(dlq, "1")
		})
	}
}

func TestRetryToABridgeKeepsItsHops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.connect("c")
		c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: bridgePrefix + "west_@h3_t"})
		c.send(persistent(topicNamed("t"), "1").With(message.BrokerPath, "[east]"), nil)
		r.settleAs(c.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
		r.wantBodies(dlq, "1")
		_, err := r.b.Retry(t.Context(), dlq)
		r.must(err)
		if local(c.expect("1")[0].Message, nil) {
			t.Error("the retry has removed the broker path")
		}
	})
}

// The entry of DEAD inherits nothing, so DEAD and ActiveMQ.DLQ are each other's dead letter queue.
func TestOverflowDoesNotCirculate(t *testing.T) {
	for name, bodies := range map[string][]string{"full": {"1", "2", "3", "4"}, "oversized": {strings.Repeat("x", 6000)}} {
		simulate(t, name, func(t *testing.T) {
			bounded := policyWith(func(p *policy.Policy) { p.QueueMessages, p.QueueBytes, p.Overflow = 1, 5000, policy.OverflowDropOldest })
			others := bounded
			others.DeadLetter.Queue = "DEAD"
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{{Pattern: ">", Policy: others}, {Pattern: "DEAD", Policy: bounded}}
			})
			r.log.mu.Lock()
			r.log.skip, r.log.onPropose = 100, func() {
				t.Error("the dead letters keep moving")
				r.log.failWith(store.ErrUnknown)
			}
			r.log.mu.Unlock()
			for _, body := range bodies {
				r.connect("").send(persistent(queueNamed("q"), body), nil)
				synctest.Wait()
			}
			advance(2 * holdTime)
			if n := r.depth(queueNamed("q")) + r.depth(queueNamed("DEAD")) + r.depth(sharedDLQ); n != uint64(len(bodies)) {
				t.Errorf("%d of %d messages remain", n, len(bodies))
			}
		})
	}
}

func TestDiscardOnExpiryIsNotForwarded(t *testing.T) {
	for name, c := range map[string]struct {
		properties []message.Property
		dead       uint64
	}{
		"deliberate": {nil, 0},
		"published":  {[]message.Property{{Name: "ActiveMQ.MQTT.ExpiryOf", Value: "own"}}, 0},
		"repeated":   {[]message.Property{{Name: "ActiveMQ.MQTT.ExpiryOf", Value: "own"}, {Name: propRepeat, Value: "1"}, {Name: propPeriod, Value: "100"}}, 0},
		"forwarded":  {[]message.Property{{Name: "ActiveMQ.MQTT.ExpiryOf", Value: "other"}}, 1},
	} {
		simulate(t, name, func(t *testing.T) {
			r, m := newRig(t, nil), persistent(queueNamed("q"), "1")
			r.visit(sharedDLQ.Name, "")
			m.ID, m.Properties, m.Expiration = "own", c.properties, time.Now().Add(10*time.Second).UnixMilli()
			r.connect("").send(m.With(message.DiscardOnExpiry, true), nil)
			advance(2 * time.Minute)
			if left, dead := r.depth(m.Destination), r.depth(sharedDLQ); left != 0 || dead != c.dead {
				t.Errorf("%d pending messages and %d dead letters, want 0 and %d", left, dead, c.dead)
			}
		})
	}
}

func TestResentDeadLetterIsStamped(t *testing.T) {
	a := newRig(t, func(c *Config) { c.Stamp.On = true }).connect("")
	for to, want := range map[message.Destination]bool{queueNamed("q"): true, sharedDLQ: false} {
		m := persistent(to, "1").With(propCause, "failed")
		m.Timestamp = 1
		a.send(m, nil)
		a.subscribe(broker.Spec{Destination: to})
		if got := a.expect("1")[0].Message.Timestamp != 1; got != want {
			t.Errorf("%s: stamped %t", to, got)
		}
	}
}
