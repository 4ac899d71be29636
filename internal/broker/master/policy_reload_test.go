package master

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

func (r *rig) reload(rules Rules) {
	r.t.Helper()
	if err := r.b.Reload(rules); err != nil {
		r.t.Fatal(err)
	}
}

// defaultEntry returns rules with one policy for all destinations.
func defaultEntry(change func(*policy.Policy)) Rules {
	return Rules{Policies: policy.Set{Default: &policy.Entry{Policy: policyWith(change)}}}
}

func TestReloadQueueLimit(t *testing.T) {
	r, q := newRig(t, func(c *Config) { c.Limits.SendTimeout = time.Hour }), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 3)
	r.reload(defaultEntry(func(p *policy.Policy) { p.QueueMessages, p.ProducerFlowControl = 2, false }))
	wantKind(t, a.trySend(persistent(q, "refused"), nil), broker.KindResourceLimit)

	r.reload(defaultEntry(func(p *policy.Policy) { p.QueueMessages = 2 }))
	sent := make(chan error, 1)
	go func() { sent <- a.trySend(persistent(q, "4"), nil) }()
	r.until("the sender is blocked", func() bool { return len(r.b.Blocked()) == 1 })
	r.reload(Rules{})
	if err := await(t, sent); err != nil {
		t.Fatal(err)
	}
	a.subscribe(broker.Spec{Destination: q})
	a.expect("1", "2", "3", "4")
}

// The queue has no machine after the failover, and no event would create one.
func TestReloadDropOldest(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	r.connect("").sends(q, 1, 5)
	r.failover()
	r.reload(Rules{Policies: policy.Set{Entries: []policy.Entry{{Pattern: "q", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 2, policy.OverflowDropOldest })}}}})
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 3 })
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: q})
	a.expect("4", "5")
}

// The bin keeps what a reload drops, and not the ordinary overflow that follows.
func TestReloadMovesTheExcessToTheBin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, func(c *Config) { c.Bin.Keep = time.Hour }), queueNamed("q")
		c := r.connect("")
		c.sends(q, 1, 5)
		r.reload(defaultEntry(func(p *policy.Policy) {
			p.QueueMessages, p.Overflow, p.DeadLetter.Kind = 2, policy.OverflowDropOldest, policy.DeadLetterDiscard
		}))
		synctest.Wait()
		r.wantInBin(3)
		c.sends(q, 6, 7)
		synctest.Wait()
		r.wantBodies("q", "6", "7")
		r.wantInBin(3)
	})
}

func TestReloadRedeliveryAndDeadLetters(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 1)
	s := a.subscribe(broker.Spec{Destination: q})
	a.expect("1")
	r.reload(defaultEntry(func(p *policy.Policy) { p.MaxRedeliveries, p.DeadLetter.Queue = 0, "dead" }))
	s.end(queue.Failed)
	r.untilDepth("dead", func(n uint64) bool { return n == 1 })
	isDLQ := func() bool { d, _ := r.b.Destination(queueNamed("dead")); return d.DeadLetters }
	if !isDLQ() {
		t.Error("the new dead letter queue is not known as one")
	}
	if r.reload(Rules{}); isDLQ() {
		t.Error("the former dead letter queue is still known as one")
	}
}

func TestReloadRanksExistingConsumers(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	first, urgent := r.connect(""), r.connect("")
	first.subscribe(broker.Spec{Destination: q})
	urgent.subscribe(broker.Spec{Destination: q, Priority: 5})
	first.sends(q, 1, 2)
	urgent.expect("1", "2")

	r.reload(defaultEntry(func(p *policy.Policy) { p.AllExclusive, p.UseConsumerPriority = true, false }))
	first.sends(q, 3, 4)
	first.expect("3", "4")
	urgent.nothing(r)

	r.reload(defaultEntry(func(p *policy.Policy) { p.UseConsumerPriority = false }))
	first.sends(q, 5, 6)
	r.quiet()
	if a, b := len(first.got), len(urgent.got); a != 1 || b != 1 {
		t.Fatalf("the consumers got %d and %d messages, want one each", a, b)
	}
}

func TestReloadDispatchGate(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: queueNamed("served")})
	r.quiet()
	r.reload(defaultEntry(func(p *policy.Policy) { p.ConsumersBeforeDispatch = 2 }))
	a.sends(queueNamed("served"), 1, 1)
	a.expect("1")
	a.subscribe(broker.Spec{Destination: queueNamed("new")})
	a.sends(queueNamed("new"), 2, 2)
	a.nothing(r)
	r.reload(Rules{})
	a.expect("2")
}

func TestReloadExpiryPeriod(t *testing.T) {
	var c clock
	r := newRig(t, withRecovery(&c, func(p *policy.Policy) { p.ExpirePeriod = 0 }))
	m := persistent(queueNamed("q"), "1")
	m.Expiration = c.now().Add(time.Minute).UnixMilli()
	r.connect("").send(m, nil)
	r.quiet()
	r.reload(defaultEntry(func(p *policy.Policy) { p.ExpirePeriod = time.Millisecond }))
	r.quiet()
	c.advance(time.Hour)
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 1 })
}

func TestReloadRecoveryPolicy(t *testing.T) {
	r, topic := newRig(t, nil), topicNamed("t")
	a := r.connect("")
	keep := func(n int64) Rules {
		return defaultEntry(func(p *policy.Policy) { p.Recovery, p.RecoverySize = policy.RecoverCount, n })
	}
	recovered := func(want ...string) {
		t.Helper()
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: topic, Retroactive: true})
		b.expect(want...)
		b.nothing(r)
	}
	a.sends(topic, 1, 1)
	r.reload(keep(5))
	a.sends(topic, 2, 4)
	recovered("2", "3", "4")
	r.reload(keep(2))
	recovered("3", "4")
	r.reload(Rules{})
	recovered()
	if n := r.b.Usage().Memory; n < 0 {
		t.Errorf("the memory usage is %d", n)
	}
}

func TestReloadStartsSlowConsumerChecks(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	slow := r.connect("")
	slow.subscribe(broker.Spec{Destination: q, Prefetch: 1})
	r.connect("").sends(q, 1, 2)
	r.reload(defaultEntry(func(p *policy.Policy) { p.Slow = policy.Slow{Abort: true, MaxCount: 1} }))
	wantKind(t, await(t, slow.closed), broker.KindResourceLimit)
}

func TestReloadCountsExistingDestinations(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.sends(queueNamed("a"), 1, 1)
	a.sends(queueNamed("b"), 1, 1)
	r.reload(defaultEntry(func(p *policy.Policy) { p.MaxDestinations = 2 }))
	wantKind(t, a.trySend(persistent(queueNamed("c"), "1"), nil), broker.KindResourceLimit)
	r.reload(defaultEntry(func(p *policy.Policy) { p.MaxDestinations = 3 }))
	a.sends(queueNamed("c"), 1, 1)
}

func TestReloadStartsTheInactivityTimeout(t *testing.T) {
	var c clock
	r := newRig(t, func(cfg *Config) { cfg.Now = c.now })
	r.reload(Rules{Destinations: []message.Destination{queueNamed("q")}})
	master := r.b.current()
	box := master.registry.boxes()[0]
	c.advance(time.Hour)
	r.reload(defaultEntry(func(p *policy.Policy) { p.GCInactive = true }))
	if master.collector.inactive(box) {
		t.Error("the queue is inactive right after the reload")
	}
	if c.advance(time.Hour); !master.collector.inactive(box) {
		t.Error("the queue is not inactive after an hour")
	}
}

// A refused reload changes nothing, although its other settings could change.
func TestReloadRefusesToSwitchPriorities(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 1)
	rules := defaultEntry(func(p *policy.Policy) { p.Prioritized, p.QueueMessages, p.ProducerFlowControl = true, 1, false })
	for _, try := range []func(Rules) error{r.b.CheckReload, r.b.Reload} {
		var e *PriorityError
		if err := try(rules); !errors.As(err, &e) || e.First != q || e.Count != 1 {
			t.Fatalf("got %v, want a PriorityError for %s", err, q)
		}
	}
	a.sends(q, 2, 2)

	r.reload(Rules{Policies: policy.Set{Entries: []policy.Entry{{Pattern: "new", Policy: policyWith(func(p *policy.Policy) { p.Prioritized = true })}}}})
	for _, priority := range []uint8{1, 9} {
		m := persistent(queueNamed("new"), fmt.Sprint(priority))
		m.Priority = priority
		a.send(m, nil)
	}
	a.subscribe(broker.Spec{Destination: queueNamed("new")})
	a.expect("9", "1")
}

func TestReloadKeepsTheBacklogOfVirtualDestinations(t *testing.T) {
	r := newRig(t, nil)
	in, out, topic, consumer := queueNamed("in"), queueNamed("out"), topicNamed("V.t"), queueNamed("C.a.V.t")
	a := r.connect("")
	send := func(n int) {
		a.sends(in, n, n)
		a.sends(topic, n, n)
	}
	send(1)
	r.reload(Rules{Destinations: []message.Destination{consumer}, Virtual: policy.Virtual{
		Topics:     []policy.VirtualTopic{{Name: "V.>", Prefix: "C.*."}},
		Composites: []policy.Composite{{Destination: in, ForwardOnly: true, Forward: []policy.Forward{{Destination: out}}}},
	}})
	send(2)
	r.reload(Rules{})
	send(3)
	for d, want := range map[message.Destination][]string{in: {"1", "3"}, out: {"2"}, consumer: {"2"}} {
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: d})
		b.expect(want...)
		b.nothing(r)
	}
}

func TestReloadCachesTheSelectorsOfExistingConsumers(t *testing.T) {
	r, q := newRig(t, func(c *Config) { c.SelectorCache.Enabled = true }), queueNamed("Consumer.a.VirtualTopic.t")
	s := r.connect("").subscribe(broker.Spec{Destination: q, Selector: "n = 1"})
	aware := policy.DefaultVirtualTopic()
	aware.SelectorAware = true
	r.reload(Rules{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{aware}}})
	if err := wait(t, s.Close); err != nil {
		t.Fatal(err)
	}
	if got, err := r.b.CachedSelectors(context.Background(), q.Name); err != nil || !slices.Equal(got, []string{"n = 1"}) {
		t.Fatalf("the cached selectors are %q, %v", got, err)
	}
}

func TestReloadAnnouncesVirtualDemand(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").subscribe(broker.Spec{Destination: queueNamed("out")})
	w := r.connect("")
	w.subscribe(broker.Spec{Destination: topicNamed(broker.AdvisoryPrefix + virtualSubject + ".>")})
	r.quiet()
	forward := func(names ...string) Rules {
		v := policy.Virtual{ConsumerDemand: true}
		for _, name := range names {
			v.Composites = append(v.Composites, policy.Composite{Destination: topicNamed(name), Forward: []policy.Forward{{Destination: queueNamed("out")}}})
		}
		return Rules{Virtual: v}
	}
	for _, step := range []struct {
		rules Rules
		kind  EventKind
		name  string
	}{{forward("a"), ConsumerAdded, "a"}, {forward("b", "a"), ConsumerAdded, "b"}, {forward("b"), ConsumerRemoved, "a"}} {
		r.reload(step.rules)
		for { // the replay for the new subscriber may repeat a ConsumerAdded
			m := await(t, w.got).Message
			kind, _ := m.Property("event")
			e := m.Attached.(*broker.Advisory)
			if kind == step.kind.String() && e.Destination.Name == step.name {
				break
			}
			if kind != ConsumerAdded.String() {
				t.Fatalf("got %v for %s, want %v for %s", kind, e.Destination, step.kind, step.name)
			}
		}
	}
}

// Each message takes the route from before a reload or the route from after it, and arrives once.
func TestReloadWhileSending(t *testing.T) {
	const n = 300
	r, in, out := newRig(t, nil), queueNamed("in"), queueNamed("out")
	b := r.connect("")
	b.subscribe(broker.Spec{Destination: queueNamed("in,out"), Prefetch: 10})
	var reloads sync.WaitGroup
	defer reloads.Wait()
	next := make(chan int, n)
	defer close(next)
	reloads.Go(func() {
		for i := range next {
			rules := defaultEntry(func(p *policy.Policy) { p.WindowMessages, p.AllExclusive, p.NoTrace = 1+i%7, i%2 == 0, i%3 == 0 })
			if i%2 == 0 {
				rules.Virtual.Composites = []policy.Composite{{Destination: in, ForwardOnly: true, Forward: []policy.Forward{{Destination: out}}}}
			}
			if err := r.b.Reload(rules); err != nil {
				t.Error(err)
			}
		}
	})
	a, seen := r.connect(""), map[string]bool{}
	for i := range n {
		next <- i
		a.sends(in, i, i)
	}
	for range n {
		d := await(t, b.got)
		seen[bodyOf(d)] = true
		ack(t, d, false)
	}
	if b.nothing(r); len(seen) != n {
		t.Fatalf("got %d different messages, want %d", len(seen), n)
	}
}

func TestReloadPendingLimit(t *testing.T) {
	r, topic := newRig(t, nil), topicNamed("t")
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
	a.sends(topic, 1, 5)
	r.quiet()
	r.reload(defaultEntry(func(p *policy.Policy) { p.PendingLimit = 1 }))
	r.quiet()
	ack(t, a.expect("1")[0], false)
	a.expect("5")
}

// The new exclusive consumer takes over a message group only when none of its messages is in flight.
func TestReloadExclusiveKeepsTheOrderOfGroups(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	first, second := r.connect(""), r.connect("")
	send := func(body string) {
		m := persistent(q, body)
		m.GroupID = "g"
		first.send(m, nil)
	}
	first.subscribe(broker.Spec{Destination: q})
	second.subscribe(broker.Spec{Destination: q, Priority: 5})
	send("1")
	held := second.expect("1")[0]
	r.reload(defaultEntry(func(p *policy.Policy) { p.AllExclusive, p.UseConsumerPriority = true, false }))
	send("2")
	first.nothing(r)
	ack(t, held, false)
	first.expect("2")
}

// The old rules store each message in one queue, and the new rules in another. A message that is
// sent during the reload must be in one of them.
func TestReloadCreatesConsumerQueuesBeforeItRoutes(t *testing.T) {
	topic, before, after := topicNamed("VirtualTopic.t"), queueNamed("before"), queueNamed("Consumer.a.VirtualTopic.t")
	r := newRig(t, func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: topic, ForwardOnly: true, Forward: []policy.Forward{{Destination: before}}}}
	})
	a := r.connect("")
	a.sends(topic, 1, 1)
	var declared []message.Destination
	for i := range 200 {
		declared = append(declared, queueNamed(fmt.Sprint("other.", i)))
	}
	reloaded := make(chan error, 1)
	go func() { reloaded <- r.b.Reload(Rules{Destinations: append(declared, after)}) }()
	sent := 1
	for len(reloaded) == 0 {
		sent++
		a.sends(topic, sent, sent)
	}
	if err := <-reloaded; err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if stored := r.depth(before) + r.depth(after); stored != uint64(sent) {
		t.Fatalf("%d messages were confirmed, and %d are stored", sent, stored)
	}
}

func TestReloadEndsFlowControlForBlockedSenders(t *testing.T) {
	r, q := newRig(t, func(c *Config) { c.Limits.SendTimeout = time.Hour }), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 1)
	r.reload(defaultEntry(func(p *policy.Policy) { p.QueueMessages = 1 }))
	sent := make(chan error, 1)
	go func() { sent <- a.trySend(persistent(q, "2"), nil) }()
	r.until("the sender is blocked", func() bool { return len(r.b.Blocked()) == 1 })
	r.reload(defaultEntry(func(p *policy.Policy) { p.QueueMessages, p.ProducerFlowControl = 1, false }))
	wantKind(t, await(t, sent), broker.KindResourceLimit)
}

// The manual switches prioritizedMessages with a reload of the slaves and a planned transfer.
func TestTransferToAMasterWithoutPriorities(t *testing.T) {
	r, q := newRig(t, func(c *Config) { c.Policies = defaultEntry(func(p *policy.Policy) { p.Prioritized = true }).Policies }), queueNamed("q")
	r.connect("").sendVolatile(q, "1", "2")
	r.cfg.Policies = policy.Set{}
	r.transfer()
	a := r.connect("")
	a.sendVolatile(q, "3")
	a.sends(q, 4, 4)
	a.subscribe(broker.Spec{Destination: q})
	a.expect("1", "2", "3", "4")
}

// The user may watch the pattern, but may not create a queue of that name.
func TestReloadDuringSubscribeCreatesNoForbiddenQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p := c.Access().Permissions
			p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: "t.first", Admin: []string{"r"}})
			st.wrap(c)
		})
		a, opened := r.login("r"), make(chan error, 1)
		resume := st.stall() // the creation of t.first
		go func() { opened <- a.trySubscribe(broker.Spec{Destination: queueNamed("t.first,t.a.V.>")}) }()
		synctest.Wait()
		wantKind(t, r.b.Reload(Rules{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{{Name: "V.>", Prefix: "t.*."}}}}), broker.KindInUse)
		resume()
		r.must(await(t, opened))
		if r.b.current().registry.queues["t.a.V.>"] != nil {
			t.Error("the subscription created a queue without the permission")
		}
	})
}

func TestReloadWaitsForTheSelectorsOfConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r, v := newRig(t, st.wrap), policy.DefaultVirtualTopic()
		v.SelectorAware = true
		r.connect("").subscribe(broker.Spec{Destination: queueNamed(cachedQueue), Selector: "region = 'eu'"})
		resume, reloaded := st.stall(), make(chan error, 1)
		go func() { reloaded <- r.b.Reload(Rules{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{v}}}) }()
		if synctest.Wait(); len(reloaded) > 0 {
			t.Error("Reload returned before the selector was in the log")
		}
		resume()
		r.must(await(t, reloaded))
	})
}

func TestReloadDuringSubscribeWaitsForTheSelector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r, v := newRig(t, st.wrap), policy.DefaultVirtualTopic()
		v.SelectorAware = true
		a, opened := r.connect(""), make(chan error, 1)
		r.visit(cachedQueue, "")
		created := st.stall()
		go func() {
			opened <- a.trySubscribe(broker.Spec{Destination: queueNamed("first," + cachedQueue), Selector: "region = 'eu'"})
		}()
		synctest.Wait()
		r.reload(Rules{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{v}}})
		logged := st.stall()
		if created(); len(opened) > 0 {
			t.Error("Subscribe returned before the selector was in the log")
		}
		logged()
		r.must(await(t, opened))
	})
}

// The move to the deleted queue fails, and its retry finds a composite destination.
func TestReloadForwardsARetriedDeadLetterWithItsBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, alerts := newRig(t, nil), topicNamed("alerts")
		m := persistent(queueNamed("q"), "1")
		m.Expiration = time.Now().Add(time.Minute).UnixMilli()
		r.connect("").send(m, nil)
		r.failover()
		watcher := r.connect("")
		watcher.sends(sharedDLQ, 2, 2)
		watcher.subscribe(broker.Spec{Destination: alerts})
		advance(50 * time.Second)
		r.duringDelete(sharedDLQ.Name, func() {
			advance(2 * time.Minute)
			if n := r.pendingMoves("q"); n != 1 {
				t.Errorf("%d moves are pending, want 1", n)
			}
			r.reload(Rules{Virtual: forwardOnly(sharedDLQ, alerts)})
		})
		watcher.expect("1")
	})
}

// A reload retries a failed creation, but does not undo an operator's deletion.
func TestReloadRetriesADeclaredDestination(t *testing.T) {
	r := newRig(t, nil)
	declare := func(limit int) {
		rules := defaultEntry(func(p *policy.Policy) { p.MaxDestinations = limit })
		rules.Destinations = []message.Destination{queueNamed("a"), queueNamed("b")}
		r.reload(rules)
	}
	want := func(name string, exists bool) {
		t.Helper()
		if _, _, err := r.b.lookupQueue("test", name); (err == nil) != exists {
			t.Fatalf("queue %s: error %v, want exists = %v", name, err, exists)
		}
	}
	declare(1)
	want("b", false)
	declare(2)
	want("b", true)
	r.must(r.b.Delete(t.Context(), "b"))
	declare(3)
	want("b", false)
}

// A stallingStore can delay one proposal while the others continue.
type stallingStore struct {
	Store
	next atomic.Pointer[chan struct{}]
}

func (s *stallingStore) wrap(c *Config) { s.Store, c.Store = c.Store, s }

func (s *stallingStore) Propose(b *store.Batch, done func(store.Result, error)) {
	if resumed := s.next.Swap(nil); resumed != nil {
		<-*resumed
	}
	s.Store.Propose(b, done)
}

// stall delays the next proposal until resume is called. It needs synctest.
func (s *stallingStore) stall() (resume func()) {
	synctest.Wait()
	resumed := make(chan struct{})
	s.next.Store(&resumed)
	return func() {
		synctest.Wait()
		close(resumed)
		synctest.Wait()
	}
}

// startReload returns when the reload has finished or is blocked. It needs synctest.
func (r *rig) startReload(rules Rules) {
	go func() {
		if err := r.b.Reload(rules); err != nil {
			r.t.Error(err)
		}
	}()
	synctest.Wait()
}

func forwardOnly(from, to message.Destination) policy.Virtual {
	return policy.Virtual{Composites: []policy.Composite{{Destination: from, ForwardOnly: true, Forward: []policy.Forward{{Destination: to}}}}}
}

func TestReloadCreatesConsumerQueuesBeforeDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r, q, consumer := newRig(t, st.wrap), queueNamed("q"), queueNamed("Consumer.a.VirtualTopic.q")
		a := r.connect("")
		a.sends(q, 1, 1)
		a.subscribe(broker.Spec{Destination: q})
		d := a.expect("1")[0]
		rules := defaultEntry(func(p *policy.Policy) {
			p.DeadLetter.Kind, p.DeadLetter.TopicForQueues, p.DeadLetter.QueuePrefix = policy.DeadLetterIndividual, true, "VirtualTopic."
		})
		rules.Destinations = []message.Destination{consumer}
		resume := st.stall()
		r.startReload(rules)
		reject(d, func(error) {})
		resume()
		r.wantBodies(consumer.Name, "1")
	})
}

// An expiry scan reads no bodies, because a move to a queue needs none.
func TestReloadForwardsAPendingDeadLetterWithItsBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r, alerts := newRig(t, st.wrap), topicNamed("alerts")
		m := persistent(queueNamed("q"), "1")
		m.Expiration = time.Now().Add(time.Minute).UnixMilli()
		r.connect("").send(m, nil)
		r.failover()
		watcher := r.connect("")
		watcher.subscribe(broker.Spec{Destination: alerts})
		advance(50 * time.Second)
		resume := st.stall() // the creation of the dead letter queue
		advance(2 * time.Minute)
		if n := r.pendingMoves("q"); n != 1 {
			t.Errorf("%d moves are pending, want 1", n)
		}
		r.reload(Rules{Virtual: forwardOnly(sharedDLQ, alerts)})
		resume()
		watcher.expect("1")
	})
}

// The sender may not create the target of the composite queue.
func TestReloadCreatesForwardTargetsBeforeItRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r := newRig(t, func(c *Config) { withPermissions(c); st.wrap(c) })
		in, target := queueNamed("in.there"), queueNamed("hidden.other")
		r.login("root").sends(in, 1, 1)
		a, sent := r.login("w"), make(chan error, 1)
		resume := st.stall()
		r.startReload(Rules{Virtual: forwardOnly(in, target), Destinations: []message.Destination{target}})
		go func() { sent <- a.trySend(persistent(in, "2"), nil) }()
		resume()
		r.must(await(t, sent))
		r.wantBodies(target.Name, "2")
	})
}

func TestReloadKeepsTheBacklogOfAWildcardQueue(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("C.a.V.>")
	r.reload(Rules{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{{Name: "V.>", Prefix: "C.*."}}}})
	a := r.connect("")
	r.must(wait(t, a.subscribe(broker.Spec{Destination: q}).Close))
	a.sends(topicNamed("V.t"), 1, 1)
	r.reload(Rules{})
	a.subscribe(broker.Spec{Destination: q})
	a.expect("1")
}

// An open transaction and a scheduled message take the new route. A prepared branch keeps its targets.
func TestReloadWithUncommittedAndScheduledMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := queueNamed("in"), queueNamed("out")
		r := newRig(t, func(c *Config) { c.Virtual = forwardOnly(in, out) })
		a, b, openName := r.connect(""), r.connect(""), branchName
		openName.Format++
		a.send(persistent(in, "prepared"), a.begin(branchName))
		_, err := a.prepare(branchName)
		r.must(err)
		b.send(persistent(in, "open"), b.begin(openName))
		a.send(delayed(in, "scheduled", 1000), nil)
		r.reload(Rules{})
		r.must(b.commit(openName, true))
		advance(2 * time.Second)
		r.failover() // the next master has the old rules
		r.must(r.connect("").commit(branchName, false))
		r.wantBodies("out", "prepared")
		r.wantBodies("in", "open", "scheduled")
	})
}

// A full dead letter queue holds back expired and rejected messages in queues that have no limit themselves.
func TestChangesThatCanDiscardHeldDeadLetters(t *testing.T) {
	policies := func(limit int64, overflow policy.Overflow, source func(*policy.Policy)) *policy.Set {
		return &policy.Set{Entries: []policy.Entry{
			{Kind: message.Queue, Pattern: "q", Policy: policyWith(source)},
			{Kind: message.Queue, Pattern: "ActiveMQ.>", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = limit, overflow })},
		}}
	}
	same := func(*policy.Policy) {}
	full := policies(1, policy.OverflowReject, same)
	for name, c := range map[string]struct {
		next *policy.Set
		safe bool
	}{
		"unchanged":       {full, true},
		"higher limit":    {policies(9, policy.OverflowReject, same), true},
		"no limit":        {policies(0, policy.OverflowDropOldest, same), true},
		"dropOldest":      {policies(1, policy.OverflowDropOldest, same), false},
		"discard":         {policies(1, policy.OverflowReject, func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterDiscard }), false},
		"byte limit":      {policies(1, policy.OverflowReject, func(p *policy.Policy) { p.QueueBytes = 2000 }), false},
		"discard expired": {policies(1, policy.OverflowReject, func(p *policy.Policy) { p.DeadLetter.ProcessExpired = false }), false},
	} {
		if got := DiscardsAs(full, c.next, nil); got != c.safe {
			t.Errorf("%s: got %t", name, got)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.must(r.b.Reload(Rules{Policies: *full}))
		want := func(when string, isFull, holds bool) {
			t.Helper()
			if synctest.Wait(); HasFull(full, r.st.Queues()) != isFull || r.b.HoldsDeadLetters() != holds {
				t.Errorf("%s: want full %t, and held %t", when, isFull, holds)
			}
		}
		a := r.connect("")
		a.sends(queueNamed("q"), 1, 1)
		want("at first", false, false)
		a.sends(sharedDLQ, 2, 2)
		want("before the rejection", true, false)
		a.subscribe(broker.Spec{Destination: queueNamed("q")})
		r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
		want("after the rejection", true, true)
		r.must(r.b.Purge(t.Context(), sharedDLQ.Name))
		want("after a purge", false, true)
	})
}

// A slave knows only the sizes of the stored queues.
func TestStoredSizesShowWaitingDeadLetters(t *testing.T) {
	ps := policy.Set{Entries: []policy.Entry{
		{Kind: message.Queue, Pattern: "q", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 5, policy.OverflowDropOldest })},
		{Kind: message.Queue, Pattern: sharedDLQ.Name, Policy: policyWith(func(p *policy.Policy) { p.QueueBytes = 10_000 })},
	}}
	for v, want := range map[volume]bool{{5, 500}: false, {6, 600}: true, {1, 7000}: true} {
		var q, dlq store.QueueInfo
		q.Name, q.Depth, q.Bytes = "q", uint64(v.messages), uint64(v.bytes)
		dlq.Name, dlq.Depth, dlq.Bytes = sharedDLQ.Name, 1, 4000
		if got := HasFull(&ps, []store.QueueInfo{q, dlq}); got != want {
			t.Errorf("with the backlog %+v: got %t", v, got)
		}
	}
}
