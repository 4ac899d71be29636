package bridge

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/memnet"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestModel runs two or three brokers and a random connector in virtual time. Subscribers, permissions and lists change, and the
// link fails. Each message that a subscriber is owed must arrive once and in the order of its topic, or be dead-lettered
// because the lists have cut it off. QUORATE_SEED applies only together with QUORATE_EFFORT.
func TestModel(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, n uint64) { synctest.Test(t, func(t *testing.T) { newModel(t, n).run() }) }
	if seed.Long() {
		seed.Each(t, 100, run)
		return
	}
	for _, n := range []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 82, 134, 136, 3368, 8014469928} { // the large seeds reach rare combinations
		t.Run(fmt.Sprint(n), func(t *testing.T) { run(t, n) })
	}
}

var (
	modelTopics   = []string{"a.b", "a.c", "a.b.c", "x.b"}
	modelPatterns = []string{"a.b", "a.c", "a.b.c", "x.b", "a.*", "a.>", "a.b.>", "*.b", "*.*"}
	// modelCovers lists the narrower names of each pattern, so that the oracle shares no code with the bridge.
	modelCovers = map[string]string{"a.*": "a.b a.c", "a.>": "a.b a.c a.b.c a.* a.b.>", "a.b.>": "a.b a.b.c", "*.b": "a.b x.b", "*.*": "a.b a.c x.b a.* *.b"}
)

func anyCovers(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		return p == ">" || p == name || slices.Contains(strings.Fields(modelCovers[p]), name)
	})
}

type model struct {
	guardedLink
	last       *testBroker // the target, or a broker behind it
	t          *testing.T
	rand       *rand.Rand
	net        *memnet.Net
	terms      Terms
	granted    []string // what the bridge's user may read at the source
	limit      int      // of its subscriptions there, or 0
	virtual    string   // the pattern of a composite topic at the target
	linked     bool
	restricted bool // the permissions can change
	sender     broker.FullConn
	sent       []string // the topic of each message
	readers    []*reader
	dead       *reader
	stored     []Durable
	lagging    map[Durable]bool // other subscriptions may overtake these until the bridge has settled
}

// A reader is a subscriber at or behind the target.
type reader struct {
	id       string
	at       *testBroker
	patterns []string
	spec     broker.Spec
	conn     broker.FullConn // nil while offline
	served   map[string]bool // the topics whose new messages it is owed
	owed     []int
	cutOff   []string     // the topics whose backlog may be dead-lettered
	arrived  []int        // received at the last noteSubscriptions
	excused  map[int]bool // messages that later ones may overtake

	mu       sync.Mutex
	received []int
	last     *broker.Delivery
}

func (r *reader) Close(error) {}

func (r *reader) Deliver(d *broker.Delivery) {
	d.Written()
	r.mu.Lock()
	defer r.mu.Unlock()
	n, _ := strconv.Atoi(d.Message.CorrelationID)
	// The broker drops a resend only if the first copy has reached a durable subscriber.
	if r.last = d; !d.Redelivered || r.spec.DurableName != "" || !slices.Contains(r.received, n) {
		r.received = append(r.received, n)
	}
}

func (r *reader) all() []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.received
}

func newModel(t *testing.T, n uint64) *model {
	m := &model{t: t, rand: rand.New(rand.NewPCG(n, 0)), net: memnet.New(n), granted: []string{">"}, lagging: map[Durable]bool{}}
	if m.virtual = m.patterns(1, 1)[0]; m.oneIn(3) {
		m.limit = 1 + m.rand.IntN(5)
	}
	m.from = m.start(master.Config{Name: "source", Limits: master.Limits{Quotas: &limits.Quotas{UserSubscriptions: limits.PerUser{Default: m.limit}}}})
	m.to = m.start(master.Config{Name: "target", Virtual: policy.Virtual{ConsumerDemand: true,
		Composites: []policy.Composite{{Destination: topics(m.virtual)[0], Forward: []policy.Forward{{Destination: queue("q")}}}}}})
	m.link = link{m.from.testBroker, m.to.testBroker, m.oneIn(2)}
	m.terms = *connector(m.target, asNet).Terms
	c := &m.terms
	c.Duplex, c.DynamicOnly, c.Conduit, c.VirtualDemand, c.StaticOnly = m.fetched, m.oneIn(3), m.oneIn(2), m.oneIn(3), m.oneIn(10)
	c.ConsumerTTL, c.Prefetch = 1+m.rand.IntN(2), 2+50*m.rand.IntN(2)
	c.MessageTTL = c.ConsumerTTL
	t.Logf("fetched=%v dynamicOnly=%v virtual=%v staticBridge=%v TTL=%d limit=%d", m.fetched, c.DynamicOnly, c.VirtualDemand, c.StaticOnly, c.ConsumerTTL, m.limit)
	if m.last = m.target; c.ConsumerTTL > 1 && m.oneIn(2) {
		m.last = m.start(master.Config{Name: "third"}).testBroker
		m.bridge(m.last, m.target, connector(m.target, asNet, twoHops, duplex, func(t *Terms) { t.Name = "onward" }).Terms)
	}
	if m.restricted = m.oneIn(2); m.restricted && m.oneIn(2) {
		m.grant(m.patterns(1, 3)...)
	}
	m.chooseLists()
	m.dead = &reader{id: "dead", at: m.source, spec: broker.Spec{Destination: queue("ActiveMQ.DLQ")}}
	m.connect(m.dead)
	m.sender = m.dead.conn
	return m
}

func (m *model) start(cfg master.Config) *guardedBroker {
	g := new(guardedBroker)
	g.guard.Store(guardFor(m.granted))
	cfg.Access = g.guard.Load
	g.testBroker = &testBroker{t: m.t, name: cfg.Name, address: cfg.Name + ":1", Node: solo.Start(m.t, cfg)}
	g.cluster.Store(&cfg.Name)
	g.resetNetwork()
	port, err := m.net.Host(g.name).Listen(g.address)
	m.must(err)
	m.t.Cleanup(func() { port.Close() })
	go func() {
		for conn, err := port.Accept(); err == nil; conn, err = port.Accept() {
			g.Handle(memnet.LikeTCP(conn), func(ctx context.Context, conn net.Conn) {
				_ = openwire.Serve(ctx, conn, g.Broker, openwire.Options{BrokerName: g.name, ResourceID: g.name}) // the bridge sees the error
			})
		}
	}()
	return g
}

func (m *model) must(err error) {
	if m.t.Helper(); err != nil {
		m.t.Fatal(err)
	}
}

func (m *model) oneIn(n int) bool { return m.rand.IntN(n) == 0 }

// patterns returns distinct patterns. A negative least makes an empty result more likely.
func (m *model) patterns(least, most int) (all []string) {
	for _, i := range m.rand.Perm(len(modelPatterns))[:max(0, least+m.rand.IntN(most-least+1))] {
		all = append(all, modelPatterns[i])
	}
	return all
}

func (m *model) logf(format string, args ...any) {
	m.t.Logf("%d: %s", len(m.sent), fmt.Sprintf(format, args...))
}

func (m *model) run() {
	defer func() { m.down(); m.last.network.Stop(); time.Sleep(consumerWait) }()
	m.subscribe()
	m.subscribe()
	m.setLink(true)
	m.settle()
	for range 12 {
		if m.change(); m.oneIn(3) {
			m.setLink(true)
		}
		if m.publish(); m.oneIn(2) {
			m.settle()
		} else {
			time.Sleep(time.Millisecond << m.rand.IntN(9))
		}
	}
	m.grant(">")
	m.setLink(true)
	for _, r := range m.readers {
		if r.conn == nil {
			m.connect(r)
		}
	}
	m.settle()
}

func (m *model) change() {
	i := m.rand.IntN(len(m.readers))
	switch r, n := m.readers[i], m.rand.IntN(16); {
	case n < 4:
		m.subscribe()
	case n < 6 && len(m.readers) > 1:
		m.logf("%s leaves", r.id)
		if m.disconnect(r); r.spec.DurableName != "" {
			m.must(r.at.Broker.DeleteDurable(m.t.Context(), r.id, r.id))
		}
		m.readers = slices.Delete(m.readers, i, i+1)
	case n < 9 && r.conn == nil:
		m.connect(r)
	case n < 9 && r.spec.DurableName != "":
		m.logf("%s goes offline", r.id)
		m.disconnect(r)
	case n == 9 && m.restricted:
		m.grant(m.patterns(1, 3)...)
	case n == 10, n == 13:
		m.setLink(false)
		m.chooseLists()
		m.setLink(true)
	case n == 11:
		m.logf("the connections break")
		m.publish()
		m.net.Reset("source", "target")
	case n == 12 && m.restricted:
		m.deleteRefused()
	default:
		m.setLink(!m.linked)
	}
}

func (m *model) chooseLists() {
	c := &m.terms
	c.Included, c.Static, c.Excluded = topics(m.patterns(-1, 3)...), topics(m.patterns(-1, 2)...), append(topics(m.patterns(-2, 1)...), queue(">"))
	c.ForceDurable = slices.DeleteFunc(slices.Concat(c.Included, c.Static), func(message.Destination) bool { return m.oneIn(2) })
	m.logf("included %v, static %v, excluded %v, forced %v", topicNames(c.Included), topicNames(c.Static), topicNames(c.Excluded), topicNames(c.ForceDurable))
	for _, r := range m.readers {
		for topic := range r.served {
			if !m.entitled(r, topic) {
				r.served[topic], r.cutOff = false, append(r.cutOff, topic)
				if m.restricted || m.limit > 0 { // the source may have refused the witness of the list that is now undone
					r.owed = slices.DeleteFunc(r.owed, func(n int) bool { return m.sent[n] == topic })
				}
			}
		}
	}
}

func (m *model) grant(patterns ...string) {
	m.logf("grant %v", patterns)
	m.granted = patterns
	m.from.grant(append(patterns, allAdvisories)...)
}

// deleteRefused deletes the subscriptions that the bridge may no longer read, as an operator would. Their messages are no longer owed.
func (m *model) deleteRefused() {
	for _, d := range m.source.durables() {
		if anyCovers(m.granted, d.Topic) || m.source.Broker.DeleteDurable(m.t.Context(), d.Client, d.Name) != nil {
			continue
		}
		m.logf("the operator deletes %s", d.Topic)
		for _, r := range m.readers {
			r.owed = slices.DeleteFunc(r.owed, func(n int) bool { return anyCovers([]string{d.Topic}, m.sent[n]) })
			for topic := range r.served {
				r.served[topic] = r.served[topic] && !anyCovers([]string{d.Topic}, topic)
			}
		}
	}
}

func (m *model) setLink(up bool) {
	if up == m.linked {
		return
	}
	m.logf("linked: %v", up)
	if m.linked = up; !up {
		m.down()
		return
	}
	far := m.target
	if m.fetched {
		far = m.source
	}
	m.bridge(m.owner(), far, new(m.terms))
}

func (m *model) bridge(owner, to *testBroker, terms *Terms) {
	far := connector(to).Brokers
	far[0].dial = m.net.Host(owner.name).Dial
	owner.network.Connect(terms, far)
}

func (m *model) subscribe() {
	r := &reader{id: fmt.Sprint("r", len(m.sent), "-", len(m.readers)), patterns: m.patterns(1, 1+m.rand.IntN(2)), served: map[string]bool{}, excused: map[int]bool{}}
	r.at, r.spec.Destination = []*testBroker{m.target, m.last}[m.rand.IntN(2)], topics(strings.Join(r.patterns, ","))[0]
	mayBeVirtual := m.terms.VirtualDemand && m.virtual != "" && r.at == m.target
	if mayBeVirtual && m.oneIn(2) {
		r.patterns, r.spec.Destination, m.virtual = []string{m.virtual}, queue("q"), ""
	} else if m.oneIn(2) {
		r.spec.DurableName = r.id
	}
	m.readers = append(m.readers, r)
	m.connect(r)
}

func (m *model) connect(r *reader) {
	m.logf("%s reads %v %v at %s, durable: %v", r.id, r.spec.Destination.Kind, r.patterns, r.at.name, r.spec.DurableName != "")
	var err error
	r.conn, err = r.at.Broker.Connect(broker.ConnInfo{ClientID: r.id, User: "app", Password: "app"}, r)
	m.must(err)
	m.t.Cleanup(r.conn.Close)
	r.spec.Prefetch = 10000
	_, err = r.conn.Subscribe(r.spec)
	m.must(err)
}

func (m *model) disconnect(r *reader) {
	if synctest.Wait(); r.conn == nil {
		return
	}
	if r.last != nil {
		r.last.Sub.Ack(r.last, true, nil, func(error) {})
	}
	r.conn.Close()
	synctest.Wait()
	r.conn, r.last = nil, nil
}

// publish sends a message to each topic.
func (m *model) publish() {
	for _, topic := range modelTopics {
		n, done := len(m.sent), make(chan error, 1)
		m.must(m.sender.Send(broker.Producer{}, &message.Message{ID: fmt.Sprint("ID:model-1:1:1:", n+1), Destination: topics(topic)[0], Persistent: true, CorrelationID: fmt.Sprint(n)}, nil, func(err error) { done <- err }))
		m.must(<-done)
		m.sent = append(m.sent, topic)
		for _, r := range m.readers {
			if r.served[topic] {
				r.owed = append(r.owed, n)
			}
		}
	}
	m.noteSubscriptions()
}

// noteSubscriptions applies the exceptions to the order: a new or non-durable subscription of the bridge can overtake
// the backlog of another one, and any subscription can overtake one that the source refuses.
func (m *model) noteSubscriptions() {
	stored := append(m.source.durables(), slices.DeleteFunc(m.target.durables(), func(d Durable) bool { return !strings.HasPrefix(d.Client, "onward") })...)
	for _, d := range stored {
		if !anyCovers(m.granted, d.Topic) {
			m.lagging[d] = true
		}
		if !slices.Contains(m.stored, d) {
			m.logf("the bridge has created %s", d.Name)
		} else if !m.lagging[d] && !m.overlapsLive(d.Topic) {
			continue
		}
		for _, r := range m.readers {
			for _, n := range r.owed {
				r.excused[n] = r.excused[n] || !slices.Contains(r.arrived, n) && anyCovers([]string{d.Topic}, m.sent[n])
			}
		}
	}
	for _, r := range m.readers {
		r.arrived = r.all()
	}
	for _, d := range m.stored {
		if !slices.Contains(stored, d) {
			m.logf("%s is deleted", d.Name)
		}
	}
	m.stored = stored
}

// overlapsLive reports whether the bridge may have a non-durable subscription to some topics of a durable one.
func (m *model) overlapsLive(stored string) bool {
	patterns := topicNames(m.terms.Static)
	for _, r := range m.readers {
		if r.spec.DurableName == "" {
			patterns = append(patterns, r.patterns...)
		}
	}
	patterns = slices.DeleteFunc(patterns, func(p string) bool { return anyCovers([]string{stored}, p) })
	return slices.ContainsFunc(modelTopics, func(t string) bool { return anyCovers(patterns, t) && anyCovers([]string{stored}, t) })
}

// settle publishes while the bridge adapts. From then on, the subscribers are owed the topics that the bridge must collect.
// If a limit or a permission may prevent that, they are owed those that it does collect.
func (m *model) settle() {
	if !m.linked {
		return
	}
	for _, most := range []time.Duration{20 * time.Millisecond, 30 * time.Millisecond, 3 * probeInterval, consumerWait} {
		time.Sleep(time.Duration(m.rand.Int64N(int64(most))))
		m.publish()
	}
	if time.Sleep(2 * consumerWait); m.restricted || m.limit > 0 {
		time.Sleep(maxRetryDelay)
	}
	clear(m.lagging)
	m.noteSubscriptions()
	m.logf("settled")
	for _, r := range m.readers {
		for _, topic := range modelTopics {
			collected := slices.ContainsFunc(m.source.durables(), func(d Durable) bool { return d.Selector == "" && anyCovers([]string{d.Topic}, topic) })
			hasDemand := r.conn != nil || !m.terms.DynamicOnly
			collectable := m.readable(r, topic) && m.limit == 0 && hasDemand
			if m.entitled(r, topic) && (collected || collectable) {
				r.served[topic] = true
			}
			if r.served[topic] && !collected {
				m.t.Fatalf("lost: the source does not store %s for %s", topic, r.id)
			}
		}
		if r.conn != nil && len(m.lagging) == 0 {
			m.check(r)
		}
	}
	if m.limit == 0 && m.granted[0] == ">" {
		m.checkLive()
	}
}

// readable reports whether the bridge's permissions let it subscribe to a topic for a subscriber.
func (m *model) readable(r *reader, topic string) bool {
	ownPattern := slices.ContainsFunc(r.patterns, func(p string) bool {
		return anyCovers([]string{p}, topic) && anyCovers(m.granted, p) && !m.terms.StaticOnly
	})
	asPart := anyCovers(m.granted, topic) && (m.terms.ConsumerTTL > 1 || m.terms.VirtualDemand)
	return ownPattern || asPart || m.granted[0] == ">"
}

// checkLive checks that each connected subscriber gets new messages, even if it is owed none during an outage.
func (m *model) checkLive() {
	first := len(m.sent)
	m.publish()
	time.Sleep(probeInterval)
	for _, r := range m.readers {
		for i, topic := range modelTopics {
			if r.conn != nil && m.forwards(r, topic) && !slices.Contains(r.all(), first+i) {
				m.t.Fatalf("lost: %s gets no new message of %s", r.id, topic)
			}
		}
	}
}

func (m *model) forwards(r *reader, topic string) bool {
	c := &m.terms
	has := func(list []message.Destination) bool { return anyCovers(topicNames(list), topic) }
	dynamic := !c.StaticOnly && (len(c.Included) == 0 || has(c.Included))
	included := has(c.Static) || dynamic
	return anyCovers(r.patterns, topic) && included && !has(c.Excluded)
}

// entitled reports whether docs/networks.md promises a subscriber the messages of a topic during an outage.
func (m *model) entitled(r *reader, topic string) bool {
	c := &m.terms
	listed := slices.Concat(c.Included, c.Static)
	first := slices.IndexFunc(listed, func(d message.Destination) bool { return anyCovers([]string{d.Name}, topic) })
	forced := first >= 0 && slices.Contains(c.ForceDurable, listed[first])
	durableDemand := !c.StaticOnly && (r.spec.DurableName != "" || r.spec.Destination.Kind == message.Queue)
	return m.forwards(r, topic) && (forced || durableDemand)
}

func (m *model) check(r *reader) {
	received, last := r.all(), map[string]int{}
	for _, n := range r.owed {
		topic, i := m.sent[n], slices.Index(received, n)
		switch previous, ok := last[topic]; {
		case slices.Contains(r.cutOff, topic) && slices.Contains(m.dead.all(), n):
		case i < 0:
			m.t.Fatalf("lost: %s misses message %d of %s (dead-lettered: %v)", r.id, n, topic, slices.Contains(m.dead.all(), n))
		case slices.Contains(received[i+1:], n):
			m.t.Fatalf("duplicate: %s gets message %d of %s twice", r.id, n, topic)
		case ok && i < previous:
			m.t.Fatalf("reordered: %s gets message %d of %s before %d", r.id, n, topic, received[previous])
		case !r.excused[n]:
			last[topic] = i
		}
	}
}
