package master

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A client that does not read receives at most maxUnwritten bytes plus one message. Other consumers
// continue, and the client receives the rest when it reads again.
func TestClientThatDoesNotRead(t *testing.T) {
	const n, size = 100, 256 << 10
	for _, d := range []message.Destination{queueNamed("q"), topicNamed("t")} {
		t.Run(d.String(), func(t *testing.T) {
			r := newRig(t, nil)
			slow, fast, sender := r.connect("slow"), r.connect("fast"), r.connect("sender")
			slow.stuck.Store(true)
			slow.subscribe(broker.Spec{Destination: d, Prefetch: 1000})
			for i := range n {
				sender.send(&message.Message{ID: fmt.Sprint(i), Destination: d, Persistent: true, Body: make([]byte, size)}, nil)
			}
			r.quiet()
			held := len(slow.got)
			if maximum := broker.MaxUnwritten/size + 1; held == 0 || held > maximum {
				t.Fatalf("a client that does not read received %d messages, want at most %d", held, maximum)
			}
			if d.Kind == message.Queue {
				fast.subscribe(broker.Spec{Destination: d, Prefetch: n})
				for range n - held {
					await(t, fast.got)
				}
				return
			}
			slow.stuck.Store(false)
			for range n {
				await(t, slow.got).Written()
			}
		})
	}
}

// An orderChecker is an Outlet that checks that deliveries arrive in the order of their IDs. A cumulative
// acknowledgement depends on that order.
type orderChecker struct {
	mu   sync.Mutex
	last uint64
	bad  string
}

func (o *orderChecker) Deliver(d *broker.Delivery) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if d.ID < o.last && o.bad == "" {
		o.bad = fmt.Sprintf("delivery %d arrived after %d", d.ID, o.last)
	}
	o.last = d.ID
}

func (o *orderChecker) Close(error) {}

// Concurrent deliveries from several shards reach the Outlet in the order of their IDs.
func TestSeveralShardsDeliverInOrderOfNumbers(t *testing.T) {
	r := newRig(t, nil)
	o := &orderChecker{}
	c, err := r.b.Connect(broker.ConnInfo{}, o)
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Subscribe(broker.Spec{Destination: queueNamed("q.>")})
	if err != nil {
		t.Fatal(err)
	}
	m := volatileMessage(queueNamed("q.1"), "x")
	own := s.(*subscription)
	var shards sync.WaitGroup
	for range 4 {
		shards.Go(func() {
			for range 5000 {
				own.push(own.newDelivery(broker.Delivery{Message: m}))
			}
		})
	}
	shards.Wait()
	if o.bad != "" {
		t.Fatal(o.bad)
	}
}

// duringDelete deletes a queue that has no consumers. It calls fn after the deletion is proposed
// and before it is applied.
func (r *rig) duringDelete(name string, fn func()) {
	r.t.Helper()
	resume := r.log.pause()
	proposed := make(chan struct{})
	r.log.proposed(func() { close(proposed) })
	deleted := make(chan error, 1)
	go func() { deleted <- r.b.Delete(r.t.Context(), name) }()
	await(r.t, proposed)
	fn()
	resume()
	if err := await(r.t, deleted); err != nil {
		r.t.Fatal(err)
	}
}

// deliverOnce delivers and returns the messages of a queue, so that their next delivery needs no log entry.
func (r *rig) deliverOnce(name string, bodies ...string) {
	r.t.Helper()
	c := r.connect("")
	s := c.subscribe(broker.Spec{Destination: queueNamed(name)})
	c.expect(bodies...)
	s.Close(nil)
	r.quiet()
}

// A consumer that attaches during the deletion of its queue consumes from the new queue.
func TestConsumerOfAQueueThatIsBeingDeleted(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	q := queueNamed("q")
	a.sends(q, 1, 1)
	r.deliverOnce("q", "1")
	r.duringDelete("q", func() {
		b.subscribe(broker.Spec{Destination: q})
		b.expect("1")
	})
	a.sends(q, 2, 2)
	b.expect("2")
	if n := r.b.current().registry.queues["q"].stats.consumers.Load(); n != 1 {
		t.Errorf("%d consumers, want 1", n)
	}
}

// A wildcard subscription detaches from a deleted queue, and regains the credit of that queue's
// deliveries.
func TestWildcardDetachesFromDeletedQueue(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	a.sends(queueNamed("q.1"), 1, 2)
	var s *subscription
	r.deliverOnce("q.1", "1", "2")
	r.duringDelete("q.1", func() {
		s = b.subscribe(broker.Spec{Destination: queueNamed("q.>"), Prefetch: 2})
		b.expect("1", "2")
	})
	a.sends(queueNamed("q.2"), 3, 4)
	b.expect("3", "4")
	r.quiet()
	if n := len(s.currentSources()); n != 1 {
		t.Errorf("the subscription has %d sources, want 1", n)
	}
}

// Attaching to many queues takes constant time per queue.
func TestWildcardOverManyQueues(t *testing.T) {
	const queues = 20000
	r := newRig(t, nil)
	c := r.connect("")
	s := c.subscribe(broker.Spec{Destination: queueNamed("q.>")})
	current := r.b.current()
	for range queues {
		box := current.registry.newMailbox(queueNamed("q.x"), 0, nil)
		if !s.attach(s.newSource(box)) {
			t.Fatal("not attached")
		}
	}
	if n := len(s.currentSources()); n != queues {
		t.Fatalf("%d sources", n)
	}
}

// A wildcard subscription serves its queues in turn, even if one has a large backlog.
func TestWildcardTakesFromEachQueueInTurn(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	a.sends(queueNamed("q.a"), 1, 20)
	s := b.subscribe(broker.Spec{Destination: queueNamed("q.>"), Prefetch: 1})
	d := b.expect("1")[0]
	a.sends(queueNamed("q.b"), 101, 102)
	r.quiet()
	var got []string
	for range 6 {
		if err := wait(t, func(done func(error)) { s.Ack(d, false, nil, done) }); err != nil {
			t.Fatal(err)
		}
		d = await(t, b.got)
		got = append(got, bodyOf(d))
		r.quiet()
	}
	if !slices.Contains(got, "101") || !slices.Contains(got, "102") {
		t.Fatalf("got %v, want 101 and 102 among them", got)
	}
}

// A wildcard subscription becomes the exclusive consumer of one queue while a delivery from another
// queue holds its only credit. The subscription receives the pending message when that credit is
// returned.
func TestWildcardTakesOverAnExclusiveQueue(t *testing.T) {
	r := newRig(t, nil)
	a, first, next := r.connect(""), r.connect(""), r.connect("")
	s := first.subscribe(broker.Spec{Destination: queueNamed("q.a"), Prefetch: 1, Exclusive: true})
	next.subscribe(broker.Spec{Destination: queueNamed("q.>"), Prefetch: 1, Exclusive: true})
	a.sends(queueNamed("q.a"), 1, 1)
	first.expect("1")
	a.sends(queueNamed("q.b"), 2, 2)
	d := next.expect("2")[0]
	s.Close(nil)
	r.quiet()
	ack(t, d, false)
	next.expect("1")
}

// BenchmarkWildcardAck acknowledges messages one at a time on a wildcard subscription to many
// queues.
func BenchmarkWildcardAck(b *testing.B) {
	for _, queues := range []int{10, 10000} {
		b.Run(fmt.Sprint(queues), func(b *testing.B) {
			r := newRig(b, nil)
			a, o := r.connect(""), r.connect("")
			for i := range queues {
				a.send(volatileMessage(queueNamed(fmt.Sprintf("q.%d", i)), "x"), nil)
			}
			o.subscribe(broker.Spec{Destination: queueNamed("q.>"), Prefetch: 1})
			for b.Loop() {
				d := await(b, o.got)
				ack(b, d, false)
				a.send(volatileMessage(d.Destination, "x"), nil)
			}
		})
	}
}

// Once a consumer has declined more than maxDeclined messages, further messages are declined by
// size instead of being recorded individually. This also works for an entry whose body is not
// loaded.
func TestDeclinedMessagesAreBounded(t *testing.T) {
	x := &declined{places: map[queue.Place]struct{}{}, smallest: math.MaxInt}
	entry := func(seq uint64, body, missing int) *queue.Entry {
		return &queue.Entry{Seq: seq, Missing: missing, Value: &message.Message{Body: make([]byte, body)}}
	}
	size := entry(0, 1000, 0).Value.(*message.Message).Size()
	x.add(queue.Place{}, size)
	if !x.has(entry(0, 1000, 0)) || x.has(entry(1, 2000, 0)) {
		t.Error("below the limit, only the declined message is skipped")
	}
	for seq := range uint64(maxDeclined) {
		x.add(queue.Place{Seq: seq + 1}, size+1)
	}
	if x.places != nil || !x.has(entry(0, 1000, 0)) || !x.has(entry(1<<20, 0, 1000)) || x.has(entry(1<<20, 999, 0)) {
		t.Error("beyond the limit, exactly the messages from the smallest declined size on are skipped")
	}
}

func TestDeclineOutlastsTheEndOfAReplay(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(replayAtOnce)}
	})
	bridge, q := r.connect(""), queueNamed("q")
	s := bridge.subscribe(broker.Spec{Destination: q, Via: "[east]", Selector: "far IS NULL", Replay: "TRUE"})
	bridge.sends(q, 1, 1)
	s.Decline(bridge.expect("1")[0], "too large")
	bridge.nothing(r)
	r.connect("").subscribe(broker.Spec{Destination: q, Selector: "FALSE"})
	bridge.nothing(r)
}

// Two brokers that each reach a third one directly and through the other must not exchange its backlog without end.
func TestReplayTakesTheShortestRoute(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(replayAtOnce)}
	})
	direct, detour, q := r.connect(""), r.connect(""), queueNamed("q")
	s := direct.subscribe(broker.Spec{Destination: q, Via: "[east]", Prefetch: 1, Selector: "FALSE", Replay: "JMSType IS NULL"})
	post := func(body, kind, path string) {
		m := &message.Message{Destination: q, Persistent: true, Type: kind, Body: []byte(body)}
		if _, err := r.b.Post(t.Context(), m.With(message.BrokerPath, path)); err != nil {
			t.Fatal(err)
		}
	}
	const long = "[north, west, north, west]"
	post("1", "", long)
	direct.expect("1")
	detour.subscribe(broker.Spec{Destination: q, Via: "[east, west]", Selector: "JMSType = 'new'", Replay: "TRUE"})
	post("2", "", long)
	for _, kind := range []string{"new", "only for the detour"} {
		post(kind, kind, long)
		detour.expect(kind)
	}
	post("past the stuck consumer", "", "[west]")
	detour.expect("past the stuck consumer")
	s.Close(func(error) {})
	detour.expect("1", "2")
}

func TestReplayTakesTheShortestRouteForItsSelector(t *testing.T) {
	for _, wanted := range []string{"= 'y'", "<> 'x'"} { // the selector of the nearer consumer, or one that overlaps it
		t.Run(wanted, func(t *testing.T) { testShortestRoute(t, wanted) })
	}
}

func testShortestRoute(t *testing.T, wanted string) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(replayAtOnce)}
	})
	direct, detour, q := r.connect(""), r.connect(""), queueNamed("q")
	route := func(c *client, via, test string) *subscription {
		return c.subscribe(broker.Spec{Destination: q, Via: via, Prefetch: 1, Selector: "FALSE", Replay: "JMSType " + test + " AND " + message.BrokerPath + " <> '" + via + "'"})
	}
	post := func(body string) {
		m := &message.Message{Destination: q, Persistent: true, Type: "y", Body: []byte(body)}
		if _, err := r.b.Post(t.Context(), m.With(message.BrokerPath, "[north, west, north, west]")); err != nil {
			t.Fatal(err)
		}
	}
	route(direct, "[east]", "= 'x'")
	s := route(direct, "[east]", "= 'y'")
	post("1")
	direct.expect("1")
	route(detour, "[east, west]", wanted)
	post("2")
	detour.nothing(r)
	s.Close(func(error) {})
	detour.expect("1")
}
