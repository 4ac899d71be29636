package migrate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// pending opens a durable subscription, which creates it, and consumes its messages.
func (s *testBroker) pending(client, name, topicName string) []string {
	s.t.Helper()
	connect := s.client
	if session.OtherQoS(name) != "" { // only a migration may give an MQTT subscription the topics that ActiveMQ would
		connect = func(id string) *connection { return s.clientWithPrefix(connectionIDPrefix, id) }
	}
	conn := connect(client)
	defer conn.disconnect()
	return s.texts(conn, &wire.ConsumerInfo{Destination: topic(topicName), SubscriptionName: name})
}

func (s *testBroker) expectPending(client, name, topicName string, want ...string) {
	s.t.Helper()
	if got := s.pending(client, name, topicName); !slices.Equal(got, want) {
		s.t.Errorf("%s of %s has %q, want %q", name, client, got, want)
	}
}

func TestSubscriptionsOfOneClient(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	for name, topicName := range map[string]string{"early": "t.a", "other": "t.b", "all": "t.>"} {
		to.pending("c", name, topicName) // the subscription exists before the migration
	}
	from.pending("c", "early", "t.a")
	from.pending("c", "other", "t.b")
	first := text(topic("t.b"), "1")
	first.Timestamp += 1000 // the clock of its producer is ahead
	from.send(first)
	from.pending("c", "all", "t.>")
	from.send(text(topic("t.a"), "2"), text(topic("t.b"), "3"))
	if p := move(t, o); len(p.Left) > 0 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	to.expectPending("c", "early", "t.a", "2")
	to.expectPending("c", "other", "t.b", "1", "3")
	to.expectPending("c", "all", "t.>", "2", "3")
}

// The order of the move does not depend on whether a shared message is already buffered.
func TestSharedMessageBehindLongBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		started bool  // the subscriptions share their first message
		skew    int64 // of the clock that stamps the last message
	}{"before the subscriptions exist": {}, "from a slow clock": {started: true, skew: -900}} {
		t.Run(name, func(t *testing.T) {
			from, to, o := startBrokers(t)
			o.asActiveMQ = true
			from.pending("c", "all", "t.>")
			from.pending("c", "one", "t.b")
			var messages []*wire.Message
			var all, one []string
			if c.started {
				messages, all, one = append(messages, text(topic("t.b"), "first")), []string{"first"}, []string{"first"}
			}
			for _, body := range numbers(maxPrefetch + 500) {
				messages, all = append(messages, text(topic("t.a"), body)), append(all, body)
			}
			last := text(topic("t.b"), "last")
			last.Timestamp += c.skew
			from.send(append(messages, last)...)
			if p := move(t, o); len(p.Left) > 0 {
				t.Fatalf("Plan.Left = %v", p.Left)
			}
			to.expectPending("c", "one", "t.b", append(one, "last")...)
			to.expectPending("c", "all", "t.>", append(all, "last")...)
		})
	}
}

// Subscriptions with overlapping topics start at different messages of one producer.
func TestRandomSubscriptionsTogether(t *testing.T) {
	seed.Each(t, 2, func(t *testing.T, n uint64) {
		random := rand.New(rand.NewPCG(n, 0))
		from, to, o := startBrokers(t)
		o.asActiveMQ = true
		producer := from.client("")
		topics, want := map[string]string{}, map[string][]string{}
		for i := range 5 {
			name := fmt.Sprint("s", i)
			topics[name] = []string{"t.a", "t.b", "t.>"}[random.IntN(3)]
			from.pending("c", name, topics[name])
			for run := range 2 {
				on := []string{"t.a", "t.b"}[random.IntN(2)]
				var messages []*wire.Message
				for n := range []int{1, 2, maxReadAhead + 20}[random.IntN(3)] {
					body := fmt.Sprint(i, run, n)
					messages = append(messages, text(topic(on), body))
					for name, pattern := range topics {
						if pattern == on || pattern == "t.>" {
							want[name] = append(want[name], body)
						}
					}
				}
				from.sendOn(producer, messages...)
			}
		}
		if p := move(t, o); len(p.Left) > 0 {
			t.Fatalf("Plan.Left = %v", p.Left)
		}
		for name, pattern := range topics {
			to.expectPending("c", name, pattern, want[name]...)
		}
	})
}

// A subscription that is in use blocks only the subscriptions that share messages with it.
func TestSubscriptionsStayTogether(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	to.pending("busy", "s", "t.*")
	from.pending("idle", "s", "t.a")
	from.pending("apart", "s", "u.>")
	from.send(text(topic("t.a"), "1"), text(topic("u.a"), "2"))
	if _, err := from.client("busy").subscribe(testContext(t), &wire.ConsumerInfo{Destination: topic("t.*"), SubscriptionName: "s"}); err != nil {
		t.Fatal(err)
	}
	if p := move(t, o); len(p.Left) != 2 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	to.expectPending("busy", "s", "t.*")
	to.expectPending("apart", "s", "u.>", "2")
	from.expectPending("idle", "s", "t.a", "1")
}

func TestNoSubscriptionGetsExtraMessages(t *testing.T) {
	for name, moves := range map[string]bool{"it has a backlog": true, "it is not part of the move": false} {
		t.Run(name, func(t *testing.T) {
			from, to, o := startBrokers(t)
			o.asActiveMQ = true
			to.pending("b", "s", "t")
			to.send(text(topic("t"), "old"))
			from.pending("a", "s", "t")
			from.send(text(topic("t"), "1"))
			if moves {
				from.pending("b", "s", "t")
			}
			if p := move(t, o); len(p.Left) == 0 || !strings.Contains(p.Left[0].Why, "s of b") {
				t.Errorf("Plan.Left = %v", p.Left)
			}
			to.expectPending("b", "s", "t", "old")
			o.AllowCopies = !moves
			if p := move(t, o); len(p.Left) > 0 {
				t.Errorf("Plan.Left = %v after the second run", p.Left)
			}
			to.expectPending("a", "s", "t", "1")
		})
	}
}

// If the new broker has a subscription of the same name on another topic, the subscription is not
// moved. Opening it with the old topic would discard its messages at the new broker.
func TestRedefinedSubscriptionKeepsItsMessages(t *testing.T) {
	for _, asActiveMQ := range []bool{false, true} {
		from, to, o := startBrokers(t)
		o.asActiveMQ = asActiveMQ
		from.pending("c", "s", "a")
		to.pending("c", "s", "b")
		to.send(text(topic("b"), "1"))
		from.send(text(topic("a"), "old"))
		if p := move(t, o); len(p.Left) != 1 {
			t.Errorf("Plan.Left = %v", p.Left)
		}
		to.expectPending("c", "s", "b", "1")
	}
}

func TestEmptyQueueIsCreated(t *testing.T) {
	from, to, o := startBrokers(t)
	from.drain("empty")
	move(t, o)
	if p, err := Survey(testContext(t), Options{From: to.Broker}); err != nil || len(p.Queues) != 1 || p.Queues[0].Name != "empty" {
		t.Errorf("the new broker has %+v, %v", p, err)
	}
}

func TestPreparedBranchStays(t *testing.T) {
	from, _, o := startBrokers(t)
	conn, x, m := from.client(""), &wire.XATransactionID{FormatID: 7, GlobalTransactionID: "g", BranchQualifier: "b"}, text(queue("q"), "1")
	m.TransactionID = x
	for _, err := range []error{conn.step(testContext(t), x, wire.Begin), conn.Ask(testContext(t), conn.assignID(m)), conn.step(testContext(t), x, wire.End), conn.step(testContext(t), x, wire.Prepare)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if p, err := Survey(testContext(t), o); err != nil || !slices.Equal(p.Prepared, []string{"7:67:62"}) {
		t.Errorf("survey: %+v, %v", p, err)
	}
	if p := move(t, o); len(p.Left) != 1 || p.Left[0].Place != "XA transaction 7:67:62" {
		t.Errorf("Plan.Left = %v", p.Left)
	}
}

func TestSurveyCountsSubscriptions(t *testing.T) {
	from, _, o := startBrokers(t)
	from.pending("c", "s", "t")
	from.fill(topic("t"), 3)
	o.CountSubscriptions = true
	for _, o.From = range []Broker{from.Broker, from.asActiveMQ("old")} {
		if p, err := Survey(testContext(t), o); err != nil || p.Subscriptions[0] != (Subscription{Client: "c", Name: "s", Topic: "t", Messages: 3, Counted: true}) {
			t.Errorf("survey: %+v, %v", p, err)
		}
	}
	all := from.consumeAll(from.client("c"), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"})
	if len(all) != 3 || all[0].RedeliveryCounter != 0 {
		t.Errorf("after the survey the subscription has %+v", all)
	}
}

func TestSubscriptionWithEmptyName(t *testing.T) {
	from, to, o := startBrokers(t)
	pending := func(s *testBroker) []string {
		conn := s.client("c")
		defer conn.disconnect()
		return s.texts(conn, &wire.ConsumerInfo{Destination: topic("t"), BlankSubscription: true})
	}
	pending(from)
	from.fill(topic("t"), 2)
	move(t, o)
	if got := pending(to); !slices.Equal(got, numbers(2)) {
		t.Errorf("arrived: %q", got)
	}
}

// The migration cannot receive a message that is waiting for its redelivery delay, and reports that
// message as not moved.
func TestDelayedMessageOfSubscriptionStays(t *testing.T) {
	settings := policy.Default()
	settings.RedeliveryDelay = time.Hour
	from, to := start(t, master.Config{Name: "old", Policies: policy.Set{Default: &policy.Entry{Policy: settings}}}), start(t, master.Config{Name: "new"})
	conn := from.client("c")
	r, err := (&Subscription{Name: "s", Topic: "t"}).open(testContext(t), conn)
	if err != nil {
		t.Fatal(err)
	}
	from.fill(topic("t"), 1)
	b, err := r.nextBatch(testContext(t))
	if err != nil || len(b.messages) != 1 {
		t.Fatal(b, err)
	}
	reject := r.newAck(b.messages, nil)
	reject.AckType = wire.AckPoison
	if err := errors.Join(conn.Ask(testContext(t), reject), r.close(testContext(t))); err != nil {
		t.Fatal(err)
	}
	conn.disconnect()
	if p := move(t, Options{From: from.Broker, To: to.Broker}); len(p.Left) != 1 || !strings.Contains(p.Left[0].Why, "1 messages cannot be delivered yet") {
		t.Errorf("Plan.Left = %v", p.Left)
	}
}

func TestSharedSubscriptionsDoNotMoveToActiveMQ(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	m := &mover{opt: &o, from: from.client(""), to: to.client(""), plan: &Plan{Subscriptions: []Subscription{
		{Client: "$share/a", Counted: true}, {Client: "$share/b", Counted: true, Messages: 1}, {Client: "c"},
	}}}
	if got := m.movable(); len(got) != 1 || got[0].Client != "c" || len(m.plan.Left) != 1 || !strings.Contains(m.plan.Left[0].Place, "$share/b") {
		t.Errorf("%v move, %v stay", got, m.plan.Left)
	}
}

// Subscriptions that move together share one limit for their prefetched messages.
func TestPrefetchLimitOfConsumer(t *testing.T) {
	from := start(t, master.Config{Name: "old"})
	r, err := (&Subscription{Name: "s", Topic: "t"}).open(testContext(t), from.client("c"))
	if err != nil {
		t.Fatal(err)
	}
	m := text(topic("t"), "1")
	from.send(m)
	r.prefetchLimit = 50 * approxSize(m)
	if _, err := r.nextBatch(testContext(t)); err != nil || r.info.PrefetchSize > 50 {
		t.Errorf("the prefetch is %d, want at most 50: %v", r.info.PrefetchSize, err)
	}
}

// Without keepDurableSubsActive, ActiveMQ keeps only persistent messages for an offline subscription.
func TestSubscriptionReturnsAsPersistent(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	o.To = to.asActiveMQ("new")
	from.pending("c", "s", "t")
	m := text(topic("t"), "0")
	m.Persistent = false
	from.send(m)
	move(t, o)
	to.node.Failover()
	to.expectPending("c", "s", "t", "0")
}

func TestImportKeepsASubscriptionThatHasChanged(t *testing.T) {
	to := start(t, master.Config{Name: "new"})
	to.pending("c", "s", "changed")
	store := &content.Store{Backlogs: []*content.Backlog{{Client: "c", Name: "s", Topic: "t"}}}
	if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}}); err != nil {
		t.Fatal(err)
	}
	to.send(text(topic("changed"), "1"))
	to.expectPending("c", "s", "changed", "1")
}

func TestRollbackRefusesABacklogForAChangedSubscription(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	from.pending("c", "s", "a")
	to.pending("c", "s", "b")
	from.send(text(topic("a"), "old"))
	if p := move(t, o); len(p.Left) != 1 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	from.expectPending("c", "s", "a", "old")
}

func TestSpellingOfATopicListIsNoChange(t *testing.T) {
	if err := (&Subscription{Topic: "b, topic://a"}).checkSameDefinition(&Subscription{Topic: "a,b"}); err != nil {
		t.Error(err)
	}
}

func TestRollbackKeepsWhatActiveMQWouldMisdeliver(t *testing.T) {
	for name, c := range map[string]struct{ subscribed, sent, refusal string }{
		"message to a wildcard":    {subscribed: "t.a", sent: "t.*", refusal: "would miss"},
		"list of unknown spelling": {subscribed: "t.a,t.b", sent: "t.b", refusal: "subscribe once"},
	} {
		from, _, o := startBrokers(t)
		o.asActiveMQ = true
		from.pending("c", "s", c.subscribed)
		from.send(text(topic(c.sent), "1"))
		if left := move(t, o).Left; len(left) != 1 || !strings.Contains(left[0].Why, c.refusal) {
			t.Errorf("%s: Plan.Left = %v", name, left)
		}
		from.expectPending("c", "s", c.subscribed, "1")
	}
}

// ActiveMQ puts schemes into the list of a STOMP subscriber.
func TestBystanderWithSchemesInItsList(t *testing.T) {
	if !newFilter(&Subscription{Topic: "a,topic://b"}).matches(&wire.MessageDispatch{Message: text(topic("b"), "1")}) {
		t.Error("the second topic does not match")
	}
}

func TestConsumerWithSchemesInItsList(t *testing.T) {
	m := &mover{from: start(t, master.Config{Name: "old"}).client("")}
	state := newBrokerState()
	for _, list := range []*wire.Destination{queue("a,queue://b"), topic("a,topic://b")} {
		state.apply(&wire.Message{DataStructure: &wire.ConsumerInfo{Destination: list, NetworkSubscription: true, BrokerPath: m.from.brokerPath()}})
		if !state.hasConsumers(wire.Destination{Kind: list.Kind, Name: "b"}) {
			t.Errorf("the second member of %s has no consumer", list.Name)
		}
	}
	if !m.forwardedBack(state, "b") {
		t.Error("the second queue does not count as forwarded")
	}
}

// At ActiveMQ, an MQTT client resumes its subscription without noLocal, which discards the backlog.
func TestRollbackOfNoLocalWaitsForTheApplication(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	pending := func(s *testBroker) []string {
		conn := s.client("c")
		defer conn.disconnect()
		return s.texts(conn, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s", NoLocal: true})
	}
	pending(from)
	from.fill(topic("t"), 1)
	if left := move(t, o).Left; len(left) != 1 || !strings.Contains(left[0].Why, "subscribe once") {
		t.Errorf("Plan.Left = %v", left)
	}
	pending(to)
	move(t, o)
	if got := pending(to); !slices.Equal(got, numbers(1)) {
		t.Errorf("arrived: %q", got)
	}
}

func TestRollbackKeepsJobsForWildcardTopics(t *testing.T) {
	from, to, o := startBrokers(t)
	o.To = to.asActiveMQ("new")
	to.texts(to.clientWithPrefix(connectionIDPrefix, ""), &wire.ConsumerInfo{Destination: queue("q.*")}) // unlike ActiveMQ, the imitation creates this queue only for a consumer
	for _, d := range []*wire.Destination{topic("t.*"), queue("q,topic://t.>"), topic("t.a,queue://q.*")} {
		from.send(text(d, "1", wire.Property{Name: propDelay, Value: time.Hour.Milliseconds()}))
	}
	if left := move(t, o).Left; len(left) != 1 || !strings.Contains(left[0].Why, "wildcard") {
		t.Errorf("Plan.Left = %v", left)
	}
	if p, err := Survey(testContext(t), o); err != nil || p.Scheduled != 2 {
		t.Errorf("the old broker has %+v, %v, want 2 scheduled messages", p, err)
	}
}

func TestCheckTopics(t *testing.T) {
	for sent, want := range map[string]struct{ refused, warned bool }{
		"t.a": {}, "t.*": {}, "t.a,u": {}, "t.a,t.b": {warned: true}, "u": {refused: true}, "u,v": {refused: true},
	} {
		m := &mover{opt: &Options{}}
		err := m.checkTopics(&wire.MessageDispatch{Message: text(topic(sent), "1")}, []*stream{newStream(&Subscription{Topic: "t.*"})})
		if (err != nil) != want.refused || (len(m.warned) > 0) != want.warned {
			t.Errorf("%s: got %v and the warnings %q, want %+v", sent, err, m.warned, want)
		}
	}
}

func TestRollbackKeepsQueuesThatNoMQTTClientWouldRead(t *testing.T) {
	from, to, o := startBrokers(t)
	o.To = to.asActiveMQ("new")
	holders := map[string]*testBroker{
		"Consumer.a\u2024b:AT_LEAST_ONCE.VirtualTopic.t": from,
		"Consumer.a\uFE50b:EXACTLY_ONCE.VirtualTopic.t":  from,
		"Consumer.a:AT_LEAST_ONCE.VirtualTopic.t\uFE50u": to,
		"Consumer.a\u2024b.VirtualTopic.t":               to,
	}
	for name := range holders {
		from.fill(queue(name), 1)
	}
	if left := move(t, o).Left; len(left) != 2 {
		t.Errorf("Plan.Left = %v", left)
	}
	for name, holder := range holders {
		if got := holder.drain(name); len(got) != 1 {
			t.Errorf("%s has %q", name, got)
		}
	}
}

func TestRollbackOfMQTTSubscriptionDropsNoLocal(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	conn := from.clientWithPrefix(connectionIDPrefix, "c") // in place of an MQTT 5 client
	from.texts(conn, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "AT_LEAST_ONCE:t", NoLocal: true})
	conn.disconnect()
	from.fill(topic("t"), 1)
	if left := move(t, o).Left; len(left) > 0 {
		t.Errorf("Plan.Left = %v", left)
	}
	to.expectPending("c", "AT_LEAST_ONCE:t", "t", "0")
}

func TestRollbackWarnsOfUnknownDefinitions(t *testing.T) {
	from, _, o := startBrokers(t)
	warnings := 0
	o.asActiveMQ, o.Say = true, func(line string) { warnings += strings.Count(line, "a.>.>") }
	from.pending("c", "s", "t.>.>")
	if move(t, o); warnings != 1 {
		t.Errorf("%d warnings", warnings)
	}
}

func TestRollbackWarnsOfChangedQoS(t *testing.T) {
	for d, want := range map[*wire.Destination]int{topic("t"): 1, topic("other"): 1, queue("Consumer.c:EXACTLY_ONCE.VirtualTopic.t"): 1, queue("q"): 0} {
		from, to, o := startBrokers(t)
		warnings := 0
		o.To, o.Say = to.asActiveMQ("new"), func(line string) { warnings += strings.Count(line, "another QoS") }
		from.pending("c", map[wire.Type]string{wire.TypeTopic: "AT_LEAST_ONCE:t", wire.TypeQueue: "s"}[d.Kind], "t")
		from.fill(d, 1)
		if move(t, o); warnings != want {
			t.Errorf("%s: %d warnings, want %d", d.Name, warnings, want)
		}
	}
}

func TestSurveyWarnsOfSelectorAwareQueues(t *testing.T) {
	from, _, o := startBrokers(t)
	warnings := 0
	o.Say = func(line string) { warnings += strings.Count(line, "selectorAware") }
	for want, name := range []string{"q", "Consumer.A.VirtualTopic.t"} {
		from.fill(queue(name), 1)
		if _, err := Survey(testContext(t), o); err != nil || warnings != want {
			t.Errorf("%s: %d warnings, %v", name, warnings, err)
		}
	}
}
