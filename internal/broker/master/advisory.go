package master

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// advisoryType is the JMSType of an advisory.
const advisoryType = "Advisory"

// advisoryKinds are the spellings of destination kinds in the names of advisory topics.
var advisoryKinds = [...]string{message.Queue: "Queue", message.Topic: "Topic", message.TempQueue: "TempQueue", message.TempTopic: "TempTopic"}

// advisoryTopics describes the advisory topic of each event kind. For some events, ActiveMQ names a
// temporary destination with the kind Queue or Topic. For others, it uses TempQueue or TempTopic.
var advisoryTopics = [...]struct {
	prefix string
	of     bool // the topic name continues with the kind and name of the event's destination
	apart  bool // temporary destinations use TempQueue and TempTopic
}{
	ConnectionStarted: {"Connection", false, false}, ConnectionStopped: {"Connection", false, false},
	ConsumerAdded: {"Consumer.", true, false}, ConsumerRemoved: {"Consumer.", true, false},
	ProducerAdded: {"Producer.", true, false}, ProducerRemoved: {"Producer.", true, false},
	MessageExpired: {"Expired.", true, false}, NoConsumers: {"NoConsumer.", true, false},
	MessageDead: {"MessageDLQd.", true, true}, MessageDiscarded: {"MessageDiscarded.", true, true},
	MessageDelivered: {"MessageDelivered.", true, true}, MessageDispatched: {"MessageDispatched.", true, true},
	MessageConsumed: {"MessageConsumed.", true, true}, SlowConsumer: {"SlowConsumer.", true, true},
	ProducerBlocked: {"FastProducer.", true, true}, LimitReached: {"FULL.", true, true},
	SubscriptionRemoved: {"Consumer.", true, false}, masterStarted: {"MasterBroker", false, false},
	bridgeStarted: {"NetworkBridge", false, false}, bridgeStopped: {"NetworkBridge", false, false},
}

// advisoryTopic returns the topic on which an event is published.
func advisoryTopic(e *Event) message.Destination {
	d := e.Destination
	name := broker.AdvisoryPrefix
	if e.virtual != nil {
		name += virtualSubject + "."
	}
	switch e.Kind {
	case DestinationAdded, DestinationRemoved:
		name += advisoryKinds[d.Kind]
	default:
		t := advisoryTopics[e.Kind]
		name += t.prefix
		if e.Kind.ofProducer() && d.IsZero() {
			name += "Anonymous"
		} else if t.of {
			kind := d.Kind
			if !t.apart && kind.IsTemp() {
				kind -= message.TempQueue - message.Queue
			}
			name += advisoryKinds[kind] + "." + strings.ReplaceAll(d.Name, ",", "&sbquo;")
		}
	}
	return message.Destination{Kind: message.Topic, Name: name}
}

// message builds the advisory for an event. It sets ActiveMQ's properties, with ActiveMQ's
// misspellings, and adds properties for the data that ActiveMQ puts into the body. A protocol that
// needs that body builds it from these properties.
func (a *advisor) message(e *Event, to message.Destination) *message.Message {
	a.sequence++
	kept := broker.Advisory{Destination: e.Destination, Message: e.Message, IsMessage: e.Kind == NoConsumers}
	if e.Consumer != nil {
		kept.Consumer, kept.ForBridges = &e.Consumer.spec, e.ofStandIn()
	}
	m := &message.Message{
		ID: a.id + strconv.FormatUint(a.sequence, 10), Destination: to, Type: advisoryType,
		Timestamp: a.master.now(), Attached: &kept,
	}
	if e.Kind == NoConsumers { // the advisory is the message itself
		c := *e.Message
		c.Original, c.Destination, c.Attached = e.Destination, to, &kept
		return &c
	}
	p := properties{}
	p.text("originBrokerId", cmp.Or(a.master.cfg.Statistics.BrokerID, a.master.cfg.Name))
	p.text("originBrokerName", a.master.cfg.Name)
	p.text("originBrokerURL", a.master.cfg.URL)
	p.text("event", e.Kind.String())
	switch e.Kind {
	case ConsumerAdded, ConsumerRemoved:
		p.number("consumerCount", e.Count)
	case ProducerAdded, ProducerRemoved:
		p.number("producerCount", e.Count)
	case bridgeStarted, bridgeStopped:
		p.bridge(e.bridge, e.Kind == bridgeStarted)
	case LimitReached:
		p.text("usageName", e.Limit)
		p = append(p, message.Property{Name: "usageCount", Value: e.Used})
	case MessageDiscarded:
		p.number("discardedCount", e.Count)
	}
	if !e.Destination.IsZero() {
		p.text("orignalDestination", e.Destination.String())
	}
	p.addIdentifiers(e)
	m.Properties = p
	if e.Message != nil && a.master.policy(e.Destination).Advise.IncludeBody {
		m.Body, m.Format, m.Encoding = e.Message.Body, e.Message.Format, e.Message.Encoding
		m.Wire = e.Message.Wire.OfBody()
	}
	if e.Message != nil && m.Body == nil {
		header := *e.Message
		header.Body, kept.Message = nil, &header
	}
	return m
}

// properties collects the message properties of an advisory.
type properties []message.Property

func (p *properties) text(name, value string) {
	if value != "" {
		*p = append(*p, message.Property{Name: name, Value: value})
	}
}

func (p *properties) number(name string, n int) {
	*p = append(*p, message.Property{Name: name, Value: int32(n)})
}

// addIdentifiers adds the properties that identify the event's message, consumer, producer and
// connection.
func (p *properties) addIdentifiers(e *Event) {
	if e.Message != nil {
		p.text("orignalMessageId", e.Message.ID)
	}
	c, via := e.Conn, e.origin.via
	if e.Consumer != nil {
		p.consumer(e.Consumer)
		c, via = e.Consumer.conn, e.Consumer.spec.Via
	}
	if v := e.virtual; v != nil {
		p.text("consumerId", v.id)
		p.text("brokerPath", v.via)
		if v.placeholder {
			p.number("priority", placeholderPriority)
		}
	}
	if e.Durable != nil {
		p.text("subscriptionName", e.Durable.Name)
		p.text("clientId", e.Durable.Client)
	}
	p.text("producerId", e.Producer)
	if e.origin.owner != 0 {
		*p = append(*p, message.Property{Name: broker.OwnerKey, Value: e.origin.owner})
	}
	if c != nil {
		p.text("brokerPath", cmp.Or(via, c.Info().Via))
		p.text("connectionId", c.ID())
		p.text("clientId", c.Info().ClientID)
		p.text("userName", c.Info().User)
		p.text("remoteAddress", c.Info().Remote)
		p.text("protocol", c.Info().Protocol)
	}
}

// consumer adds the consumer's id, its prefetch, and its options that differ from the defaults.
func (p *properties) consumer(s *subscription) {
	spec := &s.spec
	p.text("consumerId", s.advertisedID())
	p.text("queueFilter", s.queueFilter(s.conn.Principal.Load()))
	p.text("selector", broker.PortableSelector(spec.Selector))
	p.text("subscriptionName", spec.DurableName)
	if spec.Group != "" || spec.IsDurable() && spec.DurableName == "" { // clientId and subscriptionName do not identify the subscription
		p.text("subscriptionOwner", s.owner())
	}
	p.number("prefetchSize", spec.Prefetch)
	if spec.Priority != 0 {
		p.number("priority", spec.Priority)
	}
	for _, flag := range []struct {
		name string
		set  bool
	}{{"browser", spec.Browser}, {"exclusive", spec.Exclusive}, {"noLocal", spec.NoLocal}, {"retroactive", spec.Retroactive}} {
		if flag.set {
			*p = append(*p, message.Property{Name: flag.name, Value: true})
		}
	}
}

// An EventKind is the type of an Event.
type EventKind uint8

// The kinds of an Event. Each comment lists the fields that are set in addition to Destination.
const (
	DestinationAdded    EventKind = iota + 1 // Conn, for a temporary destination
	DestinationRemoved                       // as DestinationAdded
	ConnectionStarted                        // Conn
	ConnectionStopped                        // Conn
	ConsumerAdded                            // Conn, Consumer; Count is the destination's current number of consumers
	ConsumerRemoved                          // as ConsumerAdded
	ProducerAdded                            // Conn, Producer; Count is the destination's current number of producers
	ProducerRemoved                          // as ProducerAdded
	MessageExpired                           // Message, which may also be dead-lettered
	MessageDead                              // Message was dead-lettered
	MessageDiscarded                         // Message was dropped; for a topic, also Consumer and its total Count of dropped messages
	MessageDelivered                         // Message reached the broker; only with Advise.Delivery
	MessageDispatched                        // Message was dispatched to Consumer; only with Advise.Dispatched
	MessageConsumed                          // Message was acknowledged or was undeliverable; only with Advise.Consumed
	NoConsumers                              // a non-persistent Message had no consumer; only with Advise.IfNoConsumers
	SlowConsumer                             // Conn, Consumer
	ProducerBlocked                          // Conn, and Producer if known, is blocked or refused by flow control; only with Advise.FastProducers
	LimitReached                             // Limit blocks Conn, and Used is its usage; only with Advise.WhenFull
	SubscriptionRemoved                      // Durable was deleted

	// The following kinds only cause advisories.
	masterStarted
	bridgeStarted
	bridgeStopped
)

var eventNames = [...]string{
	DestinationAdded: "DestinationAdded", DestinationRemoved: "DestinationRemoved",
	ConnectionStarted: "ConnectionStarted", ConnectionStopped: "ConnectionStopped",
	ConsumerAdded: "ConsumerAdded", ConsumerRemoved: "ConsumerRemoved",
	ProducerAdded: "ProducerAdded", ProducerRemoved: "ProducerRemoved",
	MessageExpired: "MessageExpired", MessageDead: "MessageDead", MessageDiscarded: "MessageDiscarded",
	MessageDelivered: "MessageDelivered", MessageDispatched: "MessageDispatched", MessageConsumed: "MessageConsumed",
	NoConsumers: "NoConsumers", SlowConsumer: "SlowConsumer", ProducerBlocked: "ProducerBlocked", LimitReached: "LimitReached",
	SubscriptionRemoved: "SubscriptionRemoved",
	masterStarted:       "MasterStarted", bridgeStarted: "BridgeStarted", bridgeStopped: "BridgeStopped",
}

// String returns the name of the kind.
func (k EventKind) String() string {
	if int(k) < len(eventNames) && eventNames[k] != "" {
		return eventNames[k]
	}
	return "Unknown"
}

// ofProducer reports whether the kind is ProducerAdded or ProducerRemoved.
func (k EventKind) ofProducer() bool { return k == ProducerAdded || k == ProducerRemoved }

// An Event reports a change on the master. Config.Observe receives it on the goroutine that caused
// it, possibly with locks held. Advisories are generated from events.
type Event struct {
	Kind        EventKind
	Destination message.Destination
	Conn        *localConn
	Consumer    *subscription
	Producer    string           // the id of a producer
	Message     *message.Message // read-only
	Durable     *store.Subscription
	Count       int
	Limit       string
	Used        int64

	update     bool       // repeats an earlier ConsumerAdded; see announceDemand
	replays    bool       // publishes nothing but the replay for Consumer
	origin     tempOrigin // of a temporary destination
	bridge     *bridgePeer
	virtual    *virtualConsumer // in place of Consumer, if Destination is a virtual destination
	dispatched chan struct{}    // not nil in a barrier, which publishes nothing; see advisor.awaitDispatch
}

// ofStandIn reports whether the event concerns a detached subscription; see adviseBridges.
func (e *Event) ofStandIn() bool { return e.Consumer != nil && e.Consumer.conn.standsIn() }

// observe passes an event to Config.Observe and to the advisor.
func (ms *master) observe(e Event) {
	ms.cfg.Observe(e)
	ms.advisor.enqueue(e)
	if e.Kind == ConnectionStarted || e.Kind == ConnectionStopped {
		ms.advisor.adviseDuplex(e.Conn, e.Kind == ConnectionStarted)
	}
	ms.advisor.enqueueVirtual(&e)
}

// adviseQueue emits NoConsumers for a non-persistent message to a queue without consumers.
func (c *localConn) adviseQueue(s *outgoing, box *mailbox) {
	if !box.policy().Advise.IfNoConsumers || s.msg.Persistent {
		return
	}
	if box.durable == nil && len(box.consumers()) == 0 {
		c.master.observe(Event{Kind: NoConsumers, Destination: box.dest, Conn: c, Message: s.msg})
	}
}

// advise emits the events that a topic's policy requests for a published message. from may be nil.
func (t *topic) advise(m *message.Message, from *localConn) {
	p := &t.policy().Advise
	if !p.Delivery && !p.IfNoConsumers || broker.IsAdvisory(t.dest) {
		return
	}
	if p.Delivery {
		t.master.observe(Event{Kind: MessageDelivered, Destination: t.dest, Conn: from, Message: m})
	}
	if p.IfNoConsumers && !m.Persistent && !t.hasReceiver(m, from) {
		t.master.observe(Event{Kind: NoConsumers, Destination: t.dest, Conn: from, Message: m})
	}
}

// hasReceiver reports whether a subscription of the topic selects a message.
func (t *topic) hasReceiver(m *message.Message, from *localConn) bool {
	if set := t.recipients(); set != nil {
		for l := range set.members() {
			if !l.sub.conn.standsIn() && l.accepts(m, from) {
				return true
			}
		}
	}
	return t.owner == nil && slices.ContainsFunc(t.master.registry.durablesOf(t.dest.Name), func(b *mailbox) bool { return b.accepts(m, from) })
}

// adviseFailure emits the events for an undeliverable message, and counts it. As in ActiveMQ, the message also counts
// as consumed. The targets must have accepted the move, because a refused message stays and fails again.
func (move *dlqMove) adviseFailure() {
	if move.unreported == nil {
		return
	}
	b, m, cause := move.box, move.msg, *move.unreported
	move.unreported = nil // the move may be retried
	ms, from := b.shard.master, b.destination(m)
	emit := func(kind EventKind) { ms.observe(Event{Kind: kind, Destination: from, Message: m}) }
	if c := b.topicCounters(from); c != nil {
		if cause == queue.Expired {
			c.expired.Add(1)
		}
		if cause != queue.Expired || b.durable == nil {
			c.left.Add(1)
		}
	}
	if cause == queue.Expired {
		b.stats.expired.Add(1)
		emit(MessageExpired)
	}
	switch {
	case !move.fate.to.IsZero():
		emit(MessageDead)
	case cause == queue.Expired:
	case b.policy().Advise.Discarding:
		emit(MessageDiscarded)
	default: // an event without an advisory
		ms.cfg.Observe(Event{Kind: MessageDiscarded, Destination: from, Message: m})
	}
	if b.policy().Advise.Consumed {
		emit(MessageConsumed)
	}
}

// forwardedSubjects returns the subjects of the advisories that composite topics may forward.
func forwardedSubjects(v *policy.Virtual) (of subjects) {
	for _, c := range v.Composites {
		if c.Destination.Kind == message.Topic {
			for name := range strings.SplitSeq(c.Destination.Name, ",") {
				of |= subjectsMatching(name)
			}
		}
	}
	return of
}

// forward queues an advisory for the targets of the composite topics that cover its topic. It
// reports whether the topic's own subscribers receive it too.
func (a *advisor) forward(e *Event, topic message.Destination) (kept bool) {
	rules := a.master.rules()
	if rules.forwarded == 0 || !rules.isComposite(topic) || e.ofStandIn() {
		return true
	}
	if e.Message != nil && a.master.cfg.Access != nil { // the readers of the targets are unknown
		e = e.withoutContent()
	}
	m := a.message(e, topic)
	var targets []message.Destination
	for c := range rules.compositesOf(topic) {
		kept = kept || c.keeps(m)
		for k, f := range c.Forward {
			if selects(c.filters[k], m) && !slices.Contains(targets, f.Destination) {
				targets = append(targets, f.Destination)
			}
		}
	}
	for _, to := range targets {
		if !a.unsent.fits(0) {
			a.lost.Add(1)
			continue
		}
		a.unsent.add(int64(m.Size()))
		a.outbox.post(forwardedAdvisory{m, to})
	}
	return kept
}

type forwardedAdvisory struct {
	msg *message.Message
	to  message.Destination
}

// sendForwarded sends the forwarded advisories like any other messages. Flow control can block it,
// so it has a goroutine of its own.
func (a *advisor) sendForwarded() {
	var all []forwardedAdvisory
	for {
		select {
		case <-a.master.ctx.Done():
			return
		case <-a.outbox.wake:
		}
		all = a.outbox.take(all)
		c := a.master.internalConn("")
		a.forwarder.Store(c)
		for _, f := range all {
			m := *f.msg
			m.Original, m.Destination = m.Destination, f.to
			err := c.await(c.Ctx, func(done func(error)) error { return c.Send(broker.Producer{}, &m, nil, done) })
			if err != nil && c.Ctx.Err() == nil && a.master.host.ShouldLog("forward advisory") {
				a.master.logFailure(err, "Cannot forward an advisory", "destination", f.to.String())
			}
			a.unsent.add(-int64(f.msg.Size()))
		}
		c.Close()
		clear(all)
	}
}

// A bridgePeer is the broker at the other end of a network bridge.
type bridgePeer struct {
	id, name, url string // as that broker reports them
	address       string // the URL that the bridge has connected to
	duplex        bool   // the other broker defines the connector
}

// AdviseBridge publishes the advisory that a bridge has started, and repeats it for new subscribers.
// The arguments describe the other broker. The caller must call stopped once when the bridge ends.
func (b *Broker) AdviseBridge(id, name, url, address string) (stopped func()) {
	ms := b.current()
	if ms == nil {
		return func() {}
	}
	peer := bridgePeer{id, name, url, address, false}
	ms.advisor.bridges.Store(&peer, nil)
	ms.advisor.enqueue(Event{Kind: bridgeStarted, bridge: &peer})
	return func() {
		ms.advisor.bridges.Delete(&peer)
		ms.advisor.enqueue(Event{Kind: bridgeStopped, bridge: &peer})
	}
}

// duplexPeer returns the broker whose duplex bridge has opened the connection, or nil.
func (c *localConn) duplexPeer() *bridgePeer {
	if c.Info().DuplexName == "" {
		return nil
	}
	return &bridgePeer{broker.NameOf(c.neighbour), c.Info().DuplexName, c.Info().DuplexURL, c.Info().Remote, true}
}

func (a *advisor) adviseDuplex(c *localConn, started bool) {
	if peer := c.duplexPeer(); peer != nil && started {
		a.enqueue(Event{Kind: bridgeStarted, bridge: peer})
	} else if peer != nil {
		a.enqueue(Event{Kind: bridgeStopped, bridge: peer})
	}
}

func (p *properties) bridge(peer *bridgePeer, started bool) {
	*p = append(*p, message.Property{Name: "started", Value: started})
	if started {
		*p = append(*p, message.Property{Name: "createdByDuplex", Value: peer.duplex})
		p.text("remoteIp", peer.address)
	}
	p.text("brokerId", peer.id)
	p.text("brokerName", peer.name)
	p.text("brokerURL", peer.url)
}
