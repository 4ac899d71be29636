package master

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

func TestRefusalWithoutAReplyIsLogged(t *testing.T) {
	for name, c := range map[string]struct {
		property int // the broker refuses the larger one at once, and the store refuses the other
		noReply  bool
		lines    int
	}{"broker": {600 << 10, true, 1}, "store": {300 << 10, true, 1}, "with a reply": {600 << 10, false, 0}} {
		simulate(t, name, func(t *testing.T) {
			var log logBuffer
			sender := newRig(t, func(cfg *Config) { cfg.Logger = log.logger() }).connect("")
			for range 2 {
				if wait(t, func(done func(error)) {
					m := persistent(queueNamed("q"), "").With("p", strings.Repeat("x", c.property))
					if err := sender.c.Send(broker.Producer{NoReply: c.noReply}, m, nil, done); err != nil {
						done(err)
					}
				}) == nil {
					t.Fatal("the message was accepted")
				}
			}
			if n := log.count("Message refused"); n != c.lines {
				t.Errorf("%d log lines, want %d", n, c.lines)
			}
		})
	}
}

// A connection has a limit on temporary destinations. Deleting one frees its slot.
func TestBoundOfTemporaryDestinations(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	var last message.Destination
	for i := range maxTemps {
		d, err := a.c.TempDestination(message.TempQueue, fmt.Sprint(i))
		if err != nil {
			t.Fatal(err)
		}
		last = d
	}
	_, err := a.c.TempDestination(message.TempTopic, "more")
	wantKind(t, err, broker.KindResourceLimit)
	if _, err := a.c.TempDestination(message.TempQueue, last.Name); err != nil {
		t.Fatal(err) // the destination already exists
	}
	if err := a.c.DeleteTemp(last); err != nil {
		t.Fatal(err)
	}
	if _, err := a.c.TempDestination(message.TempTopic, "more"); err != nil {
		t.Fatal(err)
	}
}

// Unsubscribing from a topic copies only the subscriber list of the subscription's shard.
func TestLeavingATopicLeavesOtherShardsAlone(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	subs := map[*shard][]broker.Subscription{}
	for range 40 {
		s := a.subscribe(broker.Spec{Destination: topicNamed("t")})
		subs[s.box.shard] = append(subs[s.box.shard], s)
	}
	tp := r.b.current().registry.topics["t"]
	before := tp.subscribers.Load()
	first := before.parts[0].shard
	if err := wait(t, subs[first][0].Close); err != nil {
		t.Fatal(err)
	}
	after := tp.recipients()
	if after.n != 39 || len(after.parts[0].sources) != len(before.parts[0].sources)-1 {
		t.Fatalf("%d are left", after.n)
	}
	for i := 1; i < len(before.parts); i++ {
		if &before.parts[i].sources[0] != &after.parts[i].sources[0] {
			t.Fatal("the list of another shard was copied")
		}
	}
	for _, list := range subs {
		for _, s := range list {
			s.Close(nil)
		}
	}
	if r.quiet(); tp.subscribers.Load() != nil {
		t.Fatal("the topic still has subscribers")
	}
}

// A large transaction drops its message bodies from memory at the commit. Waiting consumers still
// receive the complete messages.
func TestLargeTransaction(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	d := topicNamed("t")
	b.subscribe(broker.Spec{Destination: queueNamed("q"), Selector: "color = 'red'"})
	b.subscribe(broker.Spec{Destination: d})
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	body := strings.Repeat("x", 100<<10)
	const n = 12
	for i := range n {
		to := queueNamed("q")
		if i == n-1 {
			to = d
		}
		a.send(persistent(to, fmt.Sprint(i, body)).With("color", "red"), tx)
	}
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	next := 0
	for range n {
		got := bodyOf(await(t, b.got))
		if got == fmt.Sprint(n-1, body) {
			continue // the topic's message
		}
		if got != fmt.Sprint(next, body) {
			t.Fatalf("message %d has %d bytes: %.20s", next, len(got), got)
		}
		next++
	}
}

// Acknowledgements count toward the size limit of a transaction.
func TestTooManyAcksInATransaction(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Limits.Transaction = 3 * ackBytes })
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 4)
	s := a.subscribe(broker.Spec{Destination: queueNamed("q"), Redelivers: true})
	d := a.expect("1", "2", "3", "4")
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	settle(t, s, nil, d[2], broker.Outcome{}, tx)
	wantKind(t, wait(t, func(done func(error)) { s.Ack(d[3], false, tx, done) }), broker.KindResourceLimit)
	wantKind(t, wait(t, tx.Commit), broker.KindTxRolledBack)
	ack(t, d[3], true)
	if n := r.b.Budget().Used(budget.Transactions); n != 0 {
		t.Errorf("%d bytes are counted", n)
	}
}

func TestCauseOfARejectionCountsInATransaction(t *testing.T) {
	a := newRig(t, func(c *Config) { c.Limits.Transaction = 3 * ackBytes }).connect("")
	a.sends(queueNamed("q"), 1, 1)
	s := a.subscribe(broker.Spec{Destination: queueNamed("q")})
	d := a.expect("1")[0]
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	rejected := broker.Outcome{Result: broker.Rejected, Cause: strings.Repeat("x", 3*ackBytes)}
	wantKind(t, wait(t, func(done func(error)) { s.Settle(d.ID, d.ID, rejected, tx, done) }), broker.KindResourceLimit)
}

// The limit on acknowledgements also applies to a transaction that has already failed.
func TestAcksInAFailedTransaction(t *testing.T) {
	const maximum = 5
	r := newRig(t, func(c *Config) { c.Limits.Transaction = maximum * ackBytes })
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 20)
	s := a.subscribe(broker.Spec{Destination: queueNamed("q"), Prefetch: 100, Redelivers: true})
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	tx.Fail(errors.New("refused"))
	refused := 0
	for range 20 {
		d := await(t, a.got)
		if wait(t, func(done func(error)) { s.Ack(d, false, tx, done) }) != nil {
			refused++
		}
	}
	if refused != 20-maximum {
		t.Errorf("%d of 20 acknowledgements were refused, and the limit is %d", refused, maximum)
	}
	wantKind(t, wait(t, tx.Commit), broker.KindTxRolledBack)
	if n := r.b.Budget().Used(budget.Transactions); n != 0 {
		t.Errorf("%d bytes are counted", n)
	}
}

// limitedRig starts a broker with quotas and a manual clock. At the end of the test it checks for
// leaks: the quota counters must match the objects that still exist.
func limitedRig(t *testing.T, q limits.Quotas) (*rig, *clock) {
	c := &clock{}
	r := newRig(t, func(cfg *Config) { cfg.Limits.Quotas, cfg.Now = &q, c.now })
	t.Cleanup(func() {
		now := r.b.current()
		for _, c := range now.conns.list() {
			c.Close()
		}
		r.quiet()
		reg := &now.registry
		reg.mu.Lock()
		defer reg.mu.Unlock()
		want := [resourceKinds]int{resDestination: len(reg.queues) + len(reg.topics), resDurable: len(reg.subs)}
		for _, topic := range reg.topics {
			if broker.IsAdvisory(topic.dest) {
				want[resDestination]--
			}
		}
		if rs := &reg.resources; rs.used != want || rs.matches.Load() != 0 || !reg.watchers.Empty() {
			t.Errorf("counts %v, %d matches and %d watchers remain, want %v", rs.used, rs.matches.Load(), len(reg.watchers.Overlapping(">")), want)
		}
		if len(now.retained.notes)+len(now.retained.topics) > 0 { // they are objects too
			return
		}
		bytes := 0
		for _, b := range reg.queues {
			bytes += int(b.charge.bytes)
		}
		for _, b := range reg.subs {
			bytes += int(b.charge.bytes)
		}
		for _, topic := range reg.topics {
			bytes += int(destinationCharge("", topic.dest).bytes)
		}
		if got := reg.resources.objects.bytes.Load() + reg.resources.endpoints.bytes.Load() + reg.resources.connections.bytes.Load(); got != int64(bytes) {
			t.Errorf("%d bytes are counted, want %d", got, bytes)
		}
	})
	return r, c
}

func wantLimit(t *testing.T, err error, key string) {
	t.Helper()
	if broker.KindOf(err) != broker.KindResourceLimit || !strings.Contains(err.Error(), key) {
		t.Errorf("got %v, want an error that names %s", err, key)
	}
}

func (o *client) trySubscribe(spec broker.Spec) error {
	_, err := o.c.Subscribe(spec)
	return err
}

// refusesNewDestinations tries every way in which a client creates a destination.
func (o *client) refusesNewDestinations(t *testing.T, key string) {
	t.Helper()
	for _, d := range []message.Destination{queueNamed("new"), topicNamed("new"), queueNamed("q,new")} {
		wantLimit(t, o.trySend(persistent(d, "1"), nil), key)
		wantLimit(t, o.trySubscribe(broker.Spec{Destination: d}), key)
	}
	wantLimit(t, o.trySubscribe(broker.Spec{Destination: queueNamed("new"), Browser: true}), key)
	_, err := o.c.TempDestination(message.TempQueue, "")
	wantLimit(t, err, key)
}

func TestDestinationsAreLimited(t *testing.T) {
	r, clock := limitedRig(t, limits.Quotas{Destinations: 3})
	a := r.connect("a")
	wantLimit(t, a.trySend(persistent(queueNamed(strings.Repeat("x", 3*limits.NameUnit)), "1"), nil), "maxDestinations")
	a.sends(queueNamed("q"), 1, 1)
	a.sends(topicNamed("t"), 1, 1)
	temp, err := a.c.TempDestination(message.TempTopic, "")
	if err != nil {
		t.Fatal(err)
	}
	a.refusesNewDestinations(t, "maxDestinations")
	a.sends(queueNamed("q"), 2, 2)

	if err := a.c.DeleteTemp(temp); err != nil {
		t.Fatal(err)
	}
	a.sends(queueNamed("after a deletion"), 1, 1)
	clock.advance(idleTopicAge)
	a.sends(queueNamed("in place of the idle topic"), 1, 1)
	a.refusesNewDestinations(t, "maxDestinations")
}

func TestLimitsDoNotRefuseWhatIsStored(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{})
	a := r.connect("a")
	for _, name := range []string{"q", "r", "s"} {
		a.sends(queueNamed(name), 1, 1)
		a.subscribe(broker.Spec{Destination: topicNamed(name), DurableName: name}).Close(nil)
		a.sends(topicNamed(name), 1, 1)
	}
	r.cfg.Limits.Quotas = &limits.Quotas{Destinations: 1, Durables: 1, Consumers: 1}
	r.failover()
	a = r.connect("a")
	a.subscribe(broker.Spec{Destination: queueNamed("s")})
	reject(a.expect("1")[0], nil)
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 1 })
	for _, name := range []string{"q", "r", "s"} {
		a.subscribe(broker.Spec{Destination: topicNamed(name), DurableName: name})
		a.expect("1")
	}
}

func TestLimitsDoNotRefuseMovedMessages(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Destinations: 1})
	a := r.connect("a")
	a.sends(queueNamed("q"), 1, 1)
	scheduled := persistent(queueNamed("new"), "2")
	scheduled.Properties = []message.Property{{Name: "AMQ_SCHEDULED_DELAY", Value: int64(1000)}}
	wantLimit(t, a.trySend(scheduled, nil), "maxDestinations")
	if change, err := r.b.Move(t.Context(), "q", Selection{}, queueNamed("new")); err != nil || change.Done != 1 {
		t.Fatalf("moved %d: %v", change.Done, err)
	}
}

func TestConsumersAndProducersAreLimited(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Consumers: 3, ConnectionConsumers: 2, Producers: 3, ConnectionProducers: 2})
	a, b, q := r.connect("a"), r.connect("b"), queueNamed("q")
	wantLimit(t, a.trySubscribe(broker.Spec{Destination: q, Selector: "a = '" + strings.Repeat("x", 3*limits.SelectorUnit) + "'"}), "maxConsumers")
	for i, o := range []*client{a, a, b} {
		o.subscribe(broker.Spec{Destination: q})
		o.c.AddProducer(fmt.Sprint(i), q)
	}
	wantLimit(t, a.trySubscribe(broker.Spec{Destination: q}), "maximumConsumersAllowedPerConnection")
	wantLimit(t, a.c.MayProduce(q), "maximumProducersAllowedPerConnection")
	wantLimit(t, b.trySubscribe(broker.Spec{Destination: q}), "maxConsumers")
	wantLimit(t, b.c.MayProduce(message.Destination{}), "maxProducers")

	java, advisories := r.connect("java"), broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic")}
	java.subscribe(advisories)
	wantLimit(t, java.trySubscribe(advisories), "maxConsumers")

	a.c.Close()
	b.subscribe(broker.Spec{Destination: q})
	if err := b.c.MayProduce(q); err != nil {
		t.Error(err)
	}
}

func TestLongIDsCountTowardTheLimits(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Consumers: 3, Producers: 3})
	a, q, long := r.connect("a"), queueNamed("q"), strings.Repeat("x", 3*limits.NameUnit)
	for _, spec := range []broker.Spec{{Destination: q, ID: long}, {Destination: q, Via: long}, {Destination: q, Remotes: long}} {
		wantLimit(t, a.trySubscribe(spec), "maxConsumers")
	}
	a.c.AddProducer(long, q)
	wantLimit(t, a.c.MayProduce(q), "maxProducers")
}

func TestConsumerCountsItsTextsAsSpelled(t *testing.T) {
	const size = 10_000
	r := newRig(t, nil)
	a, q := r.connect("a"), queueNamed("q")
	a.sends(q, 1, 1)
	r.resources().objects.leave(size)
	r.resources().endpoints.leave(size)
	for _, spec := range []broker.Spec{{Destination: q, ValueBytes: 2 * size}, {Destination: q, Selector: strings.Repeat(" ", 3*size/2)}, {Destination: queueNamed("q" + strings.Repeat(".>", size))}} {
		wantLimit(t, a.trySubscribe(spec), "broker.memory")
	}
	a.subscribe(broker.Spec{Destination: q})
}

func TestDurableSubscriptionsAreLimited(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Durables: 1})
	a, topic := r.connect("a"), topicNamed("t")
	a.subscribe(broker.Spec{Destination: topic, DurableName: "one"}).Close(nil)
	wantLimit(t, a.trySubscribe(broker.Spec{Destination: topic, DurableName: "two"}), "maxDurableSubscriptions")
	wantLimit(t, a.trySubscribe(broker.Spec{Destination: topic, DurableName: "two", Group: broker.SharedBy("", true)}), "maxDurableSubscriptions")
	a.subscribe(broker.Spec{Destination: topic, DurableName: "one", Selector: "changed"}).Close(nil)
	if err := wait(t, func(done func(error)) { a.c.RemoveDurable("a", "one", done) }); err != nil {
		t.Fatal(err)
	}
	a.subscribe(broker.Spec{Destination: topic, DurableName: "two"})
}

func TestWildcardMatchesAreLimited(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{WildcardMatches: 4})
	a, all := r.connect("a"), broker.Spec{Destination: queueNamed("q.>")}
	a.sends(queueNamed("q.1,q.2"), 1, 1)
	first := a.subscribe(all)
	a.subscribe(all)
	wantLimit(t, a.trySubscribe(all), "maxWildcardMatches")
	wantLimit(t, a.trySend(persistent(queueNamed("q.3"), "1"), nil), "maxWildcardMatches")
	a.sends(queueNamed("other"), 1, 1)
	first.Close(nil)
	a.sends(queueNamed("q.3"), 1, 1)
}

func TestConnectionsPerUser(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{UserConnections: limits.PerUser{Default: 1, Users: map[string]int{"admin": 0}}})
	r.connectAs(broker.ConnInfo{User: "ann", ClientID: "a"})
	_, err := r.b.Connect(broker.ConnInfo{User: "Ann", ClientID: "b"}, &client{})
	wantLimit(t, err, "maxConnectionsPerUser")
	r.connectAs(broker.ConnInfo{User: "bob", ClientID: "b"})
	r.connectAs(broker.ConnInfo{User: "admin"})
	r.connectAs(broker.ConnInfo{User: "admin"})
	r.connectAs(broker.ConnInfo{User: "ann", ClientID: "a", Steal: true}).c.Close()
	r.connectAs(broker.ConnInfo{User: "ann"})
}

func TestDestinationsAndSubscriptionsPerUser(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{UserDestinations: limits.PerUser{Default: 1}, UserSubscriptions: limits.PerUser{Default: 2}})
	q, topic := queueNamed("q"), topicNamed("t")
	ann := r.connectAs(broker.ConnInfo{User: "ann smith", ClientID: "a"})
	ann.sends(q, 1, 1)
	ann.refusesNewDestinations(t, "maxDestinationsPerUser")
	r.connectAs(broker.ConnInfo{User: "bob"}).subscribe(broker.Spec{Destination: topic})
	ann.subscribe(broker.Spec{Destination: topic, DurableName: "d"})
	ann.subscribe(broker.Spec{Destination: topic})
	wantLimit(t, ann.trySubscribe(broker.Spec{Destination: q}), "maxSubscriptionsPerUser")
	wantLimit(t, ann.trySubscribe(broker.Spec{Destination: topic, DurableName: "e"}), "maxSubscriptionsPerUser")

	if err := r.b.current().retained.state.sync("test"); err != nil {
		t.Fatal(err)
	}
	r.failover() // the queue and the durable subscription still count
	ann = r.connectAs(broker.ConnInfo{User: "ann smith", ClientID: "other"})
	ann.refusesNewDestinations(t, "maxDestinationsPerUser")
	s := ann.subscribe(broker.Spec{Destination: q})
	wantLimit(t, ann.trySubscribe(broker.Spec{Destination: q}), "maxSubscriptionsPerUser")
	s.Close(nil)
	if err := wait(t, func(done func(error)) { ann.c.Delete(q, done) }); err != nil {
		t.Fatal(err)
	}
	ann.sends(queueNamed("new"), 1, 1)
}

func TestUnusedTopicsAreEvicted(t *testing.T) {
	const maximum = 20
	r, clock := limitedRig(t, limits.Quotas{UnusedTopics: maximum})
	a, all, named := r.connect("a"), r.connect("all"), r.connect("named")
	if err := r.b.Create(t.Context(), topicNamed("declared")); err != nil {
		t.Fatal(err)
	}
	wild := all.subscribe(broker.Spec{Destination: topicNamed("reply.>"), Prefetch: 1000})
	named.subscribe(broker.Spec{Destination: topicNamed("named")})
	named.subscribe(broker.Spec{Destination: topicNamed("durable"), DurableName: "d"}).Close(nil)
	for i := range 400 {
		clock.advance(time.Second)
		a.sends(topicNamed("busy"), i, i)
		a.sends(topicNamed(fmt.Sprint("reply.", i%200)), i, i) // the second round creates evicted topics again
		all.expect(fmt.Sprint(i))
		if n := len(r.b.Destinations()); n > maximum+4 {
			t.Fatalf("%d destinations after %d topics", n, i)
		}
	}
	for _, name := range []string{"declared", "named", "durable"} {
		if !strings.Contains(r.names(), "topic://"+name) {
			t.Errorf("%s was evicted", name)
		}
	}
	if busy := r.b.current().registry.topics["busy"]; busy.number > 10 {
		t.Error("a topic in use was evicted")
	}
	if n := len(wild.wildcardMatches()); n > maximum {
		t.Errorf("the wildcard subscription holds %d topics", n)
	}
	a.sends(topicNamed("named"), 1, 1)
	named.expect("1")
}

// A wildcard subscriber receives each message once and in order while unused topics are continually
// evicted.
func TestEvictionLosesNoMessage(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Limits.Quotas = &limits.Quotas{UnusedTopics: 8} })
	all := r.connect("all")
	all.subscribe(broker.Spec{Destination: topicNamed("t.>"), Prefetch: 10_000})
	const senders, each = 3, 500
	failed := make(chan error, senders*each)
	for n := range senders {
		c := r.connect("").c
		go func() {
			for i := range each {
				m := volatileMessage(topicNamed(fmt.Sprint("t.", (n+i)%30)), fmt.Sprint(n, " ", i))
				if err := c.Send(broker.Producer{}, m, nil, func(err error) { failed <- err }); err != nil {
					failed <- err
				}
			}
		}()
	}
	var next [senders]int
	for range senders * each {
		if err := await(t, failed); err != nil {
			t.Fatal(err)
		}
		d := await(t, all.got)
		var n, i int
		if _, err := fmt.Sscan(bodyOf(d), &n, &i); err != nil || i != next[n] {
			t.Fatalf("got %q after %v", bodyOf(d), next)
		}
		next[n]++
	}
}

func TestShortSelectorsCountByCompiledSize(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{Consumers: 100, Durables: 1})
	a := r.connect("a")
	wantLimit(t, a.trySubscribe(broker.Spec{Destination: queueNamed("q"), Selector: `REGEX('\pL{100}', a)`}), "maxConsumers")
	wantLimit(t, a.trySubscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Selector: `REGEX('\pL', a)`}), "maxDurableSubscriptions")
	a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Selector: "region = 'EU' AND price > 100 AND kind IN ('a', 'b')"})
}

func TestRetainedNamesAreLimitedInBytes(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	for _, name := range []string{"a", "b", "c"} {
		a.subscribe(broker.Spec{Destination: topicNamed(strings.Repeat(name, 1000)), Selector: "false"})
	}
	a.sendRetained("first", "creates the queue of the retained messages", 0)
	r.resources().objects.leave(2500)
	keep := func(name, body string) error {
		return a.trySend(persistent(topicNamed(strings.Repeat(name, 1000)), body).With(broker.PropRetain, true), nil)
	}
	accept := func(name, body string) {
		t.Helper()
		if err := keep(name, body); err != nil {
			t.Fatal(err)
		}
	}
	accept("a", "1")
	accept("b", "1")
	accept("b", "replaces")
	wantLimit(t, keep("c", "1"), "broker.memory")
	accept("a", "") // clears the retained message
	accept("c", "1")
}

func TestNotesAreCountedInBytes(t *testing.T) {
	r := newRig(t, nil)
	a, owner, objects := r.connect("a"), strings.Repeat("o", 5000), r.resources().objects
	a.sendRetained("t", "creates the topic and the queue of the notes", 0)
	objects.leave(5000)
	before := objects.bytes.Load()
	sendOnce := func(name string) error {
		return wait(t, func(done func(error)) {
			if err := a.c.SendOnce(owner, name, volatileMessage(topicNamed("t"), "1"), done); err != nil {
				done(err)
			}
		})
	}
	var names []string
	for i := range limits.SessionRecords {
		if names = append(names, fmt.Sprint("in ", i)); sendOnce(names[i]) != nil {
			t.Fatalf("exchange %d was refused", i)
		}
	}
	wantLimit(t, a.c.MayStoreSession(), "broker.memory")
	wantLimit(t, sendOnce("another"), "broker.memory")
	if err := sendOnce(names[0]); err != nil {
		t.Errorf("a repeated message: %v", err)
	}
	for range 2 { // the second call finds nothing
		if err := wait(t, func(done func(error)) { a.c.Forget(owner, names, done) }); err != nil {
			t.Fatal(err)
		}
	}
	if n := objects.bytes.Load() - before; n != 0 {
		t.Errorf("%d bytes are counted after the last note", n)
	}
}

func TestLongGroupNamesAreShortened(t *testing.T) {
	r := newRig(t, nil)
	a, q, long := r.connect("a"), queueNamed("q"), strings.Repeat("é", 20_000)
	a.subscribe(broker.Spec{Destination: q, Prefetch: 10})
	for _, suffix := range []string{"1", "2", "1"} {
		m := persistent(q, suffix)
		m.GroupID = long + suffix
		a.send(m, nil)
		if d := a.expect(suffix)[0]; d.Message.GroupID != m.GroupID {
			t.Errorf("the consumer got a group name of %d bytes", len(d.Message.GroupID))
		}
	}
	groups, err := r.b.Groups(t.Context(), "q")
	if err != nil || len(groups) != 2 || len(groups[0].Name) > limits.GroupName {
		t.Fatalf("%d groups, want two with short names: %v", len(groups), err)
	}
	for _, name := range []string{long + "1", broker.GroupKey(long + "2")} {
		if n, err := r.b.DropGroup(t.Context(), "q", name); n != 1 {
			t.Errorf("dropped %d groups by a name of %d bytes: %v", n, len(name), err)
		}
	}
}

// Each consumer's connection would hold a copy of the properties.
func TestPropertiesOfNonPersistentMessagesAreLimited(t *testing.T) {
	c := newRig(t, nil).connect("")
	sized := func(n int64) *message.Message {
		return (&message.Message{Destination: queueNamed("q")}).With("p", make([]byte, n))
	}
	c.send(sized(limits.HeaderMemory.Base/limits.HeaderGrowth-1000), nil)
	wantLimit(t, c.trySend(sized(limits.HeaderMemory.Base/limits.HeaderGrowth), nil), "broker.memory")
	wantLimit(t, c.trySend(sized(0).With("list", make([]any, 100_000)), nil), store.ErrTooLarge.Error()+": message header is ")
}

func TestMessageSizeCountsEveryField(t *testing.T) {
	long := strings.Repeat("x", 10_000)
	for i, m := range []message.Message{
		{GroupID: long}, {Type: long}, {UserID: long}, {ReplyTo: queueNamed(long)}, {Original: queueNamed(long)},
		{Properties: []message.Property{{Value: []any{[]any{long}}}}},
		{Properties: []message.Property{{Value: []message.Property{{Name: long}}}}},
	} {
		if m.Size() < len(long) {
			t.Errorf("message %d counts as %d bytes", i, m.Size())
		}
	}
}

func TestScheduledMessagesCountTheirDestinations(t *testing.T) {
	r, _ := limitedRig(t, limits.Quotas{UserDestinations: limits.PerUser{Default: 2}})
	ann := r.connectAs(broker.ConnInfo{User: "ann"})
	later := func(d message.Destination) *message.Message { return persistent(d, "1").With(propDelay, int64(60_000)) }
	ann.send(later(queueNamed("q")), nil)
	ann.send(later(topicNamed("t")), nil)
	ann.send(later(queueNamed("q")), nil)
	wantLimit(t, ann.trySend(later(queueNamed("third")), nil), "maxDestinationsPerUser")
}

// BenchmarkManyDestinations measures single operations with many queues and many durable
// subscriptions to one topic. QUORATE_QUEUES sets both numbers, and the default is 100,000. For a
// repeated operation it reports the time per operation.
func BenchmarkManyDestinations(b *testing.B) {
	n := 100_000
	if given := os.Getenv("QUORATE_QUEUES"); given != "" {
		var err error
		if n, err = strconv.Atoi(given); err != nil {
			b.Fatal(err)
		}
	}
	r := newRig(b, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.MaxDestinations = 2 * n })}
	})
	r.createMany(n, func(batch *store.Batch, i int) { batch.CreateQueue(store.KindQueue, fmt.Sprint("q.", i), nil) })
	r.createMany(n, func(batch *store.Batch, i int) {
		s := subscriber{"c", fmt.Sprint(i)}
		batch.CreateQueue(store.KindSubscription, subscriptionName(s), &store.Subscription{Client: s.client, Name: s.name, Topic: "t"})
	})
	for b.Loop() {
		took := func(label string, times int, f func(i int)) {
			began := time.Now()
			for i := range times {
				f(i)
			}
			b.ReportMetric(time.Since(began).Seconds()*1000/float64(times), "ms-"+label)
		}
		took("failover", 1, func(int) { r.failover() })
		a := r.connect("")
		var s broker.Subscription
		took("wildcard", 1, func(int) {
			s = a.subscribe(broker.Spec{Destination: queueNamed("q.>")})
			r.quiet()
		})
		took("unsubscribe", 1, func(int) {
			if err := wait(b, s.Close); err != nil {
				b.Fatal(err)
			}
			r.quiet()
		})
		took("remove", 1000, func(i int) {
			if err := wait(b, func(done func(error)) { a.c.RemoveDurable("c", fmt.Sprint(i), done) }); err != nil {
				b.Fatal(err)
			}
		})
		took("create", 1000, func(i int) { a.send(persistent(queueNamed(fmt.Sprint("new.", i)), "x"), nil) })
		took("delete", 1000, func(i int) {
			if err := r.b.Delete(b.Context(), fmt.Sprint("new.", i)); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// createMany calls create n times, and proposes the operations in batches of 1,000.
func (r *rig) createMany(n int, create func(*store.Batch, int)) {
	r.t.Helper()
	for i := 0; i < n; {
		var batch store.Batch
		for ; batch.Len() < 1000 && i < n; i++ {
			create(&batch, i)
		}
		done := make(chan error, 1)
		r.st.Propose(&batch, func(_ store.Result, err error) { done <- err })
		if err := await(r.t, done); err != nil {
			r.t.Fatal(err)
		}
	}
}
