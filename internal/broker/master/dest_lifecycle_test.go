package master

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

func TestDestinationsAtStart(t *testing.T) {
	var log logBuffer
	r := newRig(t, func(c *Config) {
		c.Logger = log.logger()
		c.Destinations = []message.Destination{queueNamed("a"), topicNamed("b"), queueNamed(""), {Kind: message.TempQueue, Name: "c"}}
	})
	r.until("the valid destinations are created", func() bool { return r.names() == "[queue://a topic://b]" })
	r.until("the invalid destinations are logged", func() bool { return log.count("Cannot create a configured destination") == 2 })
}

func TestMaxDestinations(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.MaxDestinations = 1 })}
		c.Policies.Entries = []policy.Entry{{Pattern: "few.>", Policy: policyWith(func(p *policy.Policy) { p.MaxDestinations = 2 })}}
	})
	a := r.connect("")
	for _, name := range []string{"few.1", "few.2", "few.1"} {
		a.sends(queueNamed(name), 1, 1)
		a.sends(topicNamed(name), 1, 1)
	}
	err := a.trySend(persistent(queueNamed("few.3"), "1"), nil)
	wantKind(t, err, broker.KindResourceLimit)
	if !strings.Contains(err.Error(), `cannot create queue://few.3: maxDestinations of the policy for "few.>" is 2, and 2 exist`) {
		t.Fatal(err)
	}
	wantKind(t, a.trySend(persistent(topicNamed("few.3"), "1"), nil), broker.KindResourceLimit)
	_, err = a.c.Subscribe(broker.Spec{Destination: topicNamed("few.3")})
	wantKind(t, err, broker.KindResourceLimit)
	_, err = a.c.Subscribe(broker.Spec{Destination: queueNamed("few.3")})
	wantKind(t, err, broker.KindResourceLimit)
	if err := r.b.Delete(t.Context(), "few.2"); err != nil {
		t.Fatal(err)
	}
	a.sends(queueNamed("few.3"), 1, 1)
	r.failover()
	a = r.connect("")
	wantKind(t, a.trySend(persistent(queueNamed("few.4"), "1"), nil), broker.KindResourceLimit)
	// The limit does not apply to the dead letter queue.
	r.reject(broker.Spec{Destination: queueNamed("few.1")}, "")
	r.until("the dead letter queue exists", func() bool { return strings.Contains(r.names(), "ActiveMQ.DLQ") }) // the limit would prevent a consumer from creating it
	r.take(queueNamed("ActiveMQ.DLQ"))
}

// A send or commit to a queue that is being deleted creates the queue again.
func TestSendToAQueueThatIsBeingDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, inTx := range []bool{false, true} {
			r := newRig(t, nil)
			a := r.connect("")
			q := queueNamed("q")
			a.sends(q, 1, 1)
			old := r.queueBox("q").id
			sent := make(chan error, 1)
			r.duringDelete("q", func() {
				go func() {
					if !inTx {
						sent <- a.trySend(persistent(q, "2"), nil)
						return
					}
					tx, err := a.c.Begin()
					if err == nil {
						err = a.trySend(persistent(q, "2"), tx)
					}
					if err == nil {
						err = wait(t, tx.Commit)
					}
					sent <- err
				}()
				if err := r.b.Delete(t.Context(), "q"); broker.KindOf(err) != broker.KindInUse {
					t.Errorf("deleted twice: %v", err)
				}
			})
			if err := await(t, sent); err != nil {
				t.Fatal(err)
			}
			b := r.connect("")
			b.subscribe(broker.Spec{Destination: q})
			b.expect("2")
			if r.queueBox("q").id == old {
				t.Error("the queue was not created again")
			}
		}
	})
}

// If a queue is deleted directly in the store, the commit's error names the lost message.
func TestCommitToADeletedQueue(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	a.sends(queueNamed("other"), 1, 1)
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	a.send(persistent(queueNamed("other"), "2"), tx)
	a.send(persistent(queueNamed("q"), "3"), tx)
	var b store.Batch
	x := exit{box: r.queueBox("q"), reason: ledger.Deleted}
	x.log(&b)
	r.st.Propose(&b, func(res store.Result, _ error) { x.applied(&res.Ops[0]) })
	err = wait(t, tx.Commit)
	wantKind(t, err, broker.KindInvalidDestination)
	if !strings.Contains(err.Error(), "ID:3") || strings.Contains(err.Error(), "ID:2") {
		t.Errorf("the error names another message: %v", err)
	}
	if n := r.depth(queueNamed("other")); n != 2 {
		t.Errorf("the other queue has %d messages", n)
	}
}

// Operations on a queue that was just deleted fail.
func TestOperateOnADeletedQueue(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 1)
	var b store.Batch
	b.DeleteQueue(r.queueBox("q").id)
	r.st.Propose(&b, func(store.Result, error) {})
	wantKind(t, r.b.Purge(t.Context(), "q"), broker.KindInvalidDestination)
	wantKind(t, r.b.Pause(t.Context(), "q"), broker.KindInvalidDestination)
	wantKind(t, r.b.Resume(t.Context(), "q"), broker.KindInvalidDestination)
	wantKind(t, r.b.Delete(t.Context(), "q"), broker.KindInvalidDestination)
}

// A clock is a fake clock that the test advances.
type clock struct{ ms atomic.Int64 }

func (c *clock) now() time.Time           { return time.UnixMilli(1_000_000 + c.ms.Load()) }
func (c *clock) advance(by time.Duration) { c.ms.Add(by.Milliseconds()) }

// withGC configures the deletion of destinations after ten seconds of inactivity.
func withGC(c *clock, more func(*Config)) func(*Config) {
	return func(cfg *Config) {
		cfg.Now, cfg.GCPeriod = c.now, time.Hour
		cfg.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.GCInactive, p.InactiveTimeout = true, 10*time.Second })}
		if more != nil {
			more(cfg)
		}
	}
}

func (r *rig) sweep() { r.b.current().collector.sweep() }

// names returns the names of all destinations except advisory topics.
func (r *rig) names() string {
	var all []string
	for _, d := range r.b.Destinations() {
		if !broker.IsAdvisory(d.Destination) {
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
	b.subscribe(broker.Spec{Destination: queueNamed("consumed")})
	a.sends(topicNamed("quiet"), 1, 1)
	b.subscribe(broker.Spec{Destination: topicNamed("live")})
	s := b.subscribe(broker.Spec{Destination: topicNamed("durable"), DurableName: "s"})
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

func TestRecentlyEmptiedPausedAndProducersQueuesStay(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, nil))
	a := r.connect("")
	for _, name := range []string{"moved", "paused", "produced", "purged"} {
		a.sends(queueNamed(name), 1, 1)
	}
	r.take(queueNamed("paused"))
	r.take(queueNamed("produced"))
	r.must(r.b.Pause(t.Context(), "paused"))
	r.connect("").c.AddProducer("p", queueNamed("produced"))
	r.quiet()
	c.advance(time.Minute)
	_, err := r.b.Move(t.Context(), "moved", Selection{}, queueNamed("purged"))
	r.must(err)
	r.must(r.b.Purge(t.Context(), "purged"))
	for _, want := range []string{"[queue://moved queue://paused queue://produced queue://purged]", "[queue://paused queue://produced]"} {
		if r.sweep(); r.names() != want {
			t.Errorf("left %s, want %s", r.names(), want)
		}
		c.advance(time.Minute)
	}
}

func TestASweepIsBounded(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, func(cfg *Config) { cfg.GCSweep = 2 }))
	a := r.connect("")
	for i := range 5 {
		d := topicNamed(fmt.Sprint(i))
		a.send(persistent(d, "1"), nil)
	}
	for i := range 20 { // these do not count toward the limit
		a.subscribe(broker.Spec{Destination: topicNamed(fmt.Sprint("used", i))})
	}
	c.advance(time.Minute)
	for _, left := range []int{23, 21, 20} {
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
	w.subscribe(broker.Spec{Destination: queueNamed(">")})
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
		_, err := b.c.Subscribe(broker.Spec{Destination: queueNamed("q")})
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
	e.subscribe(broker.Spec{Destination: topicNamed("t")})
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
	a.subscribe(broker.Spec{Destination: d, Prefetch: 1})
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
	spec := broker.Spec{Destination: topicNamed("t"), DurableName: "s"}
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
	s := a.subscribe(broker.Spec{Destination: queueNamed("other")})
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

func TestClientCannotDeleteEmptyQueueOfPreparedBranch(t *testing.T) {
	r, q := newRig(t, withBin), queueNamed("q")
	b := r.recoverBranch(func(a *client, tx broker.Tx) { a.send(persistent(q, "1"), tx) })
	wantKind(t, wait(t, func(done func(error)) { go b.c.Delete(q, done) }), broker.KindInUse)
	b.mustCommit()
	r.wantBodies("q", "1")
}

// Replacing a durable subscription moves its backlog to the bin, and the first use of the bin waits
// for a log entry to be applied. A client that disconnects during that wait must not lose its
// backlog.
func TestInterruptedReplacementKeepsTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := newRig(t, withBin), topicNamed("t")
		a := r.connect("a")
		r.must(wait(t, a.subscribe(broker.Spec{Destination: topic, DurableName: "s"}).Close))
		a.sends(topic, 1, 2)
		resume := r.log.pause()
		go a.c.Subscribe(broker.Spec{Destination: topic, DurableName: "s", Selector: "color = 'red'"})
		synctest.Wait()
		a.local().Fail(broker.Errorf(broker.KindInternal, "test", "the connection is lost"))
		synctest.Wait()
		resume()
		synctest.Wait()
		kept := uint64(0)
		for _, q := range append(r.st.Queues(), r.st.InBin()...) {
			kept += q.Depth
		}
		if kept != 2 {
			t.Fatalf("the store has %d messages, want 2", kept)
		}
	})
}

// whilePaused starts the steps one after another while the log is paused, and returns after all have ended.
func (r *rig) whilePaused(pause time.Duration, steps ...func()) {
	resume := r.log.pause()
	var running sync.WaitGroup
	for _, step := range steps {
		running.Go(step)
		synctest.Wait()
	}
	time.Sleep(pause)
	resume()
	running.Wait()
}

// A send to several queues reaches all of them, although one is deleted at the same time.
func TestSendToAListDuringADeletion(t *testing.T) {
	simulate(t, "collection after the admission", func(t *testing.T) {
		var c clock
		var st stallingStore
		r := newRig(t, withGC(&c, st.wrap))
		o, sent := r.connect(""), make(chan error, 1)
		o.sends(queueNamed("a"), 0, 0)
		r.must(o.c.Create(queueNamed("b")))
		resume := st.stall()
		go func() { sent <- o.trySend(persistent(queueNamed("a,b"), "1"), nil) }()
		synctest.Wait()
		c.advance(11 * time.Second)
		go r.sweep()
		synctest.Wait()
		resume()
		r.must(<-sent)
		r.wantBodies("b", "1")
	})
	simulate(t, "slow deletion", func(t *testing.T) {
		r := newRig(t, nil)
		o := r.connect("")
		r.must(o.c.Create(queueNamed("a,b")))
		r.whilePaused(3*deletionTimeout, func() { r.must(r.b.Delete(t.Context(), "b")) }, func() { o.send(persistent(queueNamed("a,b"), "1"), nil) })
		r.wantBodies("b", "1")
	})
	simulate(t, "send with a note", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Virtual = forwardOnly(topicNamed("t"), queueNamed("b")) })
		o := r.connect("c")
		once := func(id string) {
			r.must(wait(t, func(done func(error)) { r.must(o.c.SendOnce("c", id, persistent(topicNamed("t"), id), done)) }))
		}
		once("0")
		r.take(queueNamed("b"))
		r.whilePaused(3*deletionTimeout, func() { r.must(r.b.Delete(t.Context(), "b")) }, func() { once("1") })
		r.wantBodies("b", "1")
	})
	simulate(t, "move", func(t *testing.T) {
		var c clock
		r := newRig(t, withGC(&c, nil))
		o := r.connect("")
		o.sends(queueNamed("a"), 0, 0)
		o.sends(queueNamed("src"), 1, 1)
		r.must(o.c.Create(queueNamed("b")))
		c.advance(11 * time.Second)
		m := r.b.current()
		z := &bulkOp{box: r.queueBox("src"), reason: ledger.Moved,
			to: func(ctx context.Context, msg *message.Message) (*outgoing, error) {
				defer r.sweep()
				return forwardTo(m, "move", message.Destination{}, queueNamed("a,b"))(ctx, msg)
			}}
		change, err := z.checkAndRun(t.Context(), "move", Selection{})
		if r.must(err); change != (Change{Left: 1}) || r.depth(queueNamed("a")) != 1 {
			t.Errorf("got %+v, and a has %d messages", change, r.depth(queueNamed("a")))
		}
	})
}

// The prepare of a branch makes the collection of a queue fail. A message of its virtual topic arrives meanwhile.
func TestFailedCollectionKeepsAConsumerQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c clock
		r := newRig(t, withGC(&c, func(c *Config) {
			c.Virtual.Topics = []policy.VirtualTopic{{Name: "VirtualTopic.>", Prefix: "Consumer.*."}}
		}))
		o, q, topic := r.connect(""), queueNamed("Consumer.A.VirtualTopic.X"), topicNamed("VirtualTopic.X")
		r.must(o.c.Create(q))
		o.send(persistent(queueNamed("other"), "committed"), o.begin(branchName))
		r.must(errorOf(o.prepare(branchName)))
		o.mustCommit()
		x := store.Xid{Format: 1, Global: "second"}
		o.send(persistent(topic, "xa"), o.begin(x))
		r.whilePaused(0, func() { r.must(errorOf(o.prepare(x))) },
			func() { c.advance(11 * time.Second); r.sweep() },
			func() { r.connect("").send(persistent(topic, "plain"), nil) })
		r.must(o.commit(x, false))
		r.wantBodies(q.Name, "plain", "xa")
		if v := r.queueBox(q.Name).intake.prepared.Load().orZero(); v != (volume{}) {
			t.Errorf("%+v still count as prepared", v)
		}
	})
}

// The collector runs while the commit of a branch is on its way through the log.
func TestCommitDuringACollectionFreesItsSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c clock
		r := newRig(t, withGC(&c, func(c *Config) {
			c.Policies.Default.Policy.QueueMessages, c.Policies.Default.Policy.ProducerFlowControl = 1, false
		}))
		o, q := r.connect(""), queueNamed("q")
		o.send(persistent(q, "xa"), o.begin(branchName))
		r.must(errorOf(o.prepare(branchName)))
		c.advance(11 * time.Second)
		r.whilePaused(0, o.mustCommit, r.sweep)
		r.take(q)
		o.send(persistent(q, "fits"), nil)
		r.must(r.b.Delete(t.Context(), "q"))
	})
}

func TestTopicOfADurableSubscriptionIsLimited(t *testing.T) {
	for key, limit := range map[string]func(*Config){
		"maxDestinations of the policy": func(c *Config) { c.Policies = defaultEntry(func(p *policy.Policy) { p.MaxDestinations = 1 }).Policies },
		"usage.maxDestinations":         func(c *Config) { c.Limits.Quotas = &limits.Quotas{Destinations: 1} },
		"usage.maxDestinationsPerUser":  func(c *Config) { c.Limits.Quotas = &limits.Quotas{UserDestinations: limits.PerUser{Default: 1}} },
	} {
		simulate(t, key, func(t *testing.T) {
			r := newRig(t, limit)
			a, kept, excess := r.connectAs(broker.ConnInfo{User: "ann", ClientID: "a"}), broker.Spec{Destination: topicNamed("t"), DurableName: "s"}, topicNamed("excess")
			r.must(wait(t, a.subscribe(kept).Close))
			a.sends(kept.Destination, 1, 1)
			inSession := func(action session.Action) error {
				return wait(t, func(done func(error)) {
					a.c.ChangeSession(session.Change{Targets: []session.Target{{Action: action, From: excess, Durable: "session"}}},
						func(refused []error, err error) { done(append(refused, err)[0]) })
				})
			}
			for _, err := range []error{a.trySubscribe(broker.Spec{Destination: excess, DurableName: "new"}), a.trySubscribe(broker.Spec{Destination: excess, DurableName: "s"}), inSession(session.Create)} {
				if wantKind(t, err, broker.KindResourceLimit); !strings.Contains(err.Error(), key) {
					t.Error(err)
				}
			}
			r.must(inSession(session.Resume))
			a.subscribe(broker.Spec{Destination: topicNamed("other.>"), DurableName: "pattern"})
			a.subscribe(kept)
			a.expect("1")
		})
	}
}

func TestSendsDoNotKeepAnOfflineSubscription(t *testing.T) {
	var c clock
	r := newRig(t, withGC(&c, func(cfg *Config) { cfg.IdleDurables = time.Hour }))
	a := r.connect("A")
	r.must(wait(t, a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"}).Close))
	c.advance(2 * time.Hour)
	a.sends(topicNamed("t"), 1, 1)
	r.sweep()
	if left := a.c.Durables(); len(left) > 0 {
		t.Fatalf("left %+v", left)
	}
}

func TestReaderDoesNotRecreateADeletedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, withPermissions), queueNamed("t.q")
		r.login("root").sends(q, 1, 1)
		reader := r.login("r")
		r.duringDelete(q.Name, func() { reader.subscribe(broker.Spec{Destination: q}) })
		synctest.Wait()
		if r.b.current().registry.has(q) {
			t.Fatal("the queue was created again")
		}
		wantKind(t, await(t, reader.closed), broker.KindSecurity)
	})
}
