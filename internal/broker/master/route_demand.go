package master

import (
	"cmp"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

func (c *localConn) TopicDemand() (durables []store.Subscription, consumers []broker.Spec) {
	reg := &c.master.registry
	reg.mu.RLock()
	boxes := reg.withoutBackfilling(slices.Collect(maps.Values(reg.subs))) // they would miss a bridge's backlog
	reg.mu.RUnlock()
	for _, box := range boxes {
		if c.auth().mayReadStored(box.dest) == nil || c.auth().mayWatch(box.dest) {
			durables = append(durables, *box.durable)
		}
	}
	for _, other := range c.master.conns.list() {
		for _, s := range other.subscriptions() {
			if spec := s.spec; isNonDurableDemand(&spec) && c.auth().mayWatch(spec.Destination) {
				spec.ID, spec.Value = s.ID(), nil
				consumers = append(consumers, spec)
			}
		}
	}
	return durables, consumers
}

// isNonDurableDemand reports whether a consumer takes the messages of an application's topic without a durable subscription.
func isNonDurableDemand(s *broker.Spec) bool {
	ofApplication := s.Destination.Kind == message.Topic && !broker.IsAdvisory(s.Destination)
	return ofApplication && !s.IsDurable() && !isPlaceholder(s)
}

// maxQueueFilter is the length of the longest filter that an advisory passes on. It must fit into an OpenWire string.
const maxQueueFilter = 20_000

// queueFilter returns the queues that the subscription's wildcards can take if p is its user, in the form of Spec.Queues.
// A bridge applies it, because it would otherwise fetch messages that no consumer takes.
func (s *subscription) queueFilter(p *broker.Principal) string {
	if !strings.ContainsAny(s.spec.Destination.Name, "*>") {
		return ""
	}
	parts, _ := s.spec.Destination.Split() // the subscription has checked the name
	entries, partial := []string{"+"}, false
	for _, d := range parts {
		switch name := (access.Destination{Kind: access.Queue, Name: d.Name}); {
		case d.Kind != message.Queue || !hasWildcard(d.Name) || p == nil:
		case p.Guard.CheckAll(p.User, access.Read, name) == nil:
			entries = append(entries, wildcard.Extent(d.Name))
		default:
			entries, partial = append(entries, p.Guard.Permissions.Granted(p.User, access.Read, name)...), true
		}
	}
	filter := s.spec.Queues
	if partial {
		slices.Sort(entries[1:])
		filter = wildcard.Both(filter, strings.Join(slices.Compact(entries), ",+"))
	}
	if len(filter) > maxQueueFilter {
		filter = withoutUnrelated(filter, parts)
	}
	if len(filter) <= maxQueueFilter {
		return filter
	}
	if ms := s.conn.master; ms.host.ShouldLog("queue filter") {
		ms.cfg.Logger.Warn("Bridges fetch no queues for a wildcard consumer, because too many permission entries or connector lists apply to it: use fewer entries or a narrower wildcard",
			"user", broker.Clip(s.conn.Info().User), "destination", broker.Clip(s.spec.Destination.String()))
	}
	return "+" // a wider filter would let a client choose to fetch any queue
}

// withoutUnrelated drops the entries of a queue filter that match none of the names.
func withoutUnrelated(filter string, names []message.Destination) string {
	var kept []string
	for entry := range strings.SplitSeq(filter, ",") {
		switch {
		case len(entry) < 2 || slices.ContainsFunc(names, func(d message.Destination) bool { return wildcard.Overlap(entry[1:], d.Name) }):
			kept = append(kept, entry)
		case entry[0] == '+':
			kept = append(kept, "+") // a list without inclusions would permit everything
		}
	}
	return strings.Join(slices.Compact(kept), ",")
}

// announceDemand publishes the advisories for a subscription whose user's permissions have changed.
func (s *subscription) announceDemand(previous *broker.Principal) {
	ms, current, count := s.conn.master, s.conn.Principal.Load(), s.consumerCount()
	s.announceMu.Lock()
	defer s.announceMu.Unlock()
	if !s.announced || s.isClosed() {
		return
	}
	if s.queueFilter(previous) != s.queueFilter(current) {
		ms.advisor.enqueue(Event{Kind: ConsumerAdded, Destination: s.spec.Destination, Conn: s.conn, Consumer: s, Count: count, update: true})
	}
	if rules := ms.rules(); rules.Virtual.ConsumerDemand {
		ms.advisor.announceVirtualChanges(s.virtualDemand(rules, previous, count), s.virtualDemand(rules, current, count))
	}
}

// The following code implements ActiveMQ's useVirtualDestSubs. When a target of a virtual destination has a
// consumer, an advisory announces that consumer as a consumer of the virtual destination itself.
// Bridges then forward the messages that are sent to the virtual destination at other brokers.

// virtualSubject is the element after the advisory prefix in the topics of these advisories.
const virtualSubject = "VirtualDestination"

var virtualIndex = slices.Index(advisorySubjects[:], virtualSubject)

// A virtualConsumer represents a consumer, queue or durable subscription as a consumer of one virtual destination. It has no selector and
// is not durable. Its id differs from the real consumer's, because bridges keep one subscription for each id.
type virtualConsumer struct {
	id    string
	via   string // the broker path of the real consumer
	queue string // the name of the queue, if there is no real consumer

	placeholder bool // the real consumer is a placeholder, and the remote queue can keep its messages
}

// enqueueVirtual queues the advisories of virtual destinations that follow from an event. Bridges
// depend on them, so maxAdvisories does not apply.
func (a *advisor) enqueueVirtual(e *Event) {
	if a.watchers[virtualIndex].Load() == 0 || !a.master.rules().Virtual.ConsumerDemand {
		return
	}
	var reader *broker.Principal
	if e.Kind == ConsumerAdded { // a removal covers the demand under any earlier permissions
		reader = e.Consumer.conn.Principal.Load()
	}
	for _, v := range a.master.advisor.virtualEvents(a.master.rules(), e, reader) {
		a.waiting.Add(1)
		a.inbox.post(v)
	}
}

// virtualDemand returns a ConsumerAdded event for each virtual destination that feeds the subscription, if p is its user.
func (s *subscription) virtualDemand(rules *ruleSet, p *broker.Principal, count int) []Event {
	return s.conn.master.advisor.virtualEvents(rules, &Event{Kind: ConsumerAdded, Destination: s.spec.Destination, Consumer: s, Count: count}, p)
}

// virtualEvents returns one event for each virtual destination that gains or loses a consumer through e. It takes no lock.
// It omits the composite destinations whose target reader may not read. reader may be nil.
func (a *advisor) virtualEvents(rules *ruleSet, e *Event, reader *broker.Principal) (events []Event) {
	var source virtualConsumer
	var filter string
	kind := e.Kind
	switch e.Kind {
	case ConsumerAdded, ConsumerRemoved:
		s := e.Consumer
		if s.spec.Browser || broker.IsAdvisory(e.Destination) {
			return nil
		}
		source = virtualConsumer{id: s.ID(), via: cmp.Or(s.spec.Via, s.conn.Info().Via)}
		filter = s.spec.Queues
		if e.Kind == ConsumerAdded && s.spec.Group == "" && strings.HasPrefix(s.spec.DurableName, bridgePrefix) { // only the consumer has the whole path
			stored := store.Subscription{Client: s.conn.Info().ClientID, Name: s.spec.DurableName}
			events = a.virtualEvents(rules, &Event{Kind: DestinationAdded, Destination: e.Destination, Durable: &stored}, nil)
			for _, o := range events {
				o.virtual.via = source.via
			}
		}
	case DestinationAdded, DestinationRemoved, SubscriptionRemoved:
		switch s := e.Durable; {
		case s != nil:
			source = virtualConsumer{id: a.master.cfg.Name + "-" + broker.KeyIn(s.Client, s.Name) + ":1:1", via: bridgeTarget(s)}
		case rules.Virtual.QueueDemand && e.Destination.Kind == message.Queue:
			source = virtualConsumer{id: a.master.cfg.Name + "-" + e.Destination.Name + ":1:1", queue: e.Destination.Name}
		default:
			return nil
		}
		if kind = ConsumerAdded; e.Kind != DestinationAdded {
			kind = ConsumerRemoved
		}
	default:
		return nil
	}
	takes := func(d message.Destination) bool {
		if d.Kind == message.Queue && !wildcard.Permits(filter, d.Name) {
			return false
		}
		return reader == nil || reader.Guard.Check(reader.User, access.Read, access.Destination{Kind: accessKinds[d.Kind], Name: d.Name}) == nil
	}
	for _, d := range rules.virtualSources(e.Destination, takes) {
		if e.Durable != nil && d.Kind != message.Topic {
			continue // the remote queue keeps its messages for an offline subscriber
		}
		v := source
		v.placeholder = d.Kind == message.Queue && e.Consumer != nil && isPlaceholder(&e.Consumer.spec)
		v.id = virtualID(d, source.id)
		events = append(events, Event{Kind: kind, Destination: d, Count: e.Count, virtual: &v})
	}
	return events
}

// virtualID returns the id of a consumer of the virtual destination d. A reload keeps the ids of unchanged destinations.
func virtualID(d message.Destination, source string) string {
	return "VIRTUAL-" + strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(d.String()))), 10) + "-" + source
}

// bridgeTarget returns a path with the broker in the client id of a bridge's subscription, or "" for an application's. If the
// connector's name has an underscore, the result names no broker, and only counts as a hop.
func bridgeTarget(s *store.Subscription) string {
	if !strings.HasPrefix(s.Name, bridgePrefix) {
		return ""
	}
	_, name, _ := strings.Cut(s.Client, "_")
	name, _, _ = strings.Cut(name, "_inbound")
	return message.FormatBrokerPath(cmp.Or(name, "?"))
}

// placeholderPriority, with a broker path and a prefetch of 0, identifies the placeholder of a bridge.
const placeholderPriority = math.MinInt8

// isPlaceholder reports whether a bridge keeps this consumer only to show demand, and takes no messages.
func isPlaceholder(s *broker.Spec) bool {
	return s.Via != "" && s.Pull && s.Priority == placeholderPriority
}

// virtualSources returns the directSources of a destination, and the topics that lead to those through further rules.
func (rs *ruleSet) virtualSources(of message.Destination, takes func(target message.Destination) bool) []message.Destination {
	sources := rs.directSources(of, takes)
	for chain, i := slices.Clone(sources), 0; i < len(chain); i++ {
		for _, d := range rs.directSources(chain[i], func(message.Destination) bool { return true }) {
			if slices.Contains(chain, d) {
				continue
			}
			if chain = append(chain, d); d.Kind == message.Topic {
				sources = append(sources, d)
			}
		}
	}
	return sources
}

// directSources returns the virtual destinations that forward to the given destination, which may
// be a list or have wildcards. As in ActiveMQ, the results have their configured names, so a
// virtual topic appears as its pattern, such as "VirtualTopic.>".
func (rs *ruleSet) directSources(of message.Destination, takes func(target message.Destination) bool) (sources []message.Destination) {
	targets, err := of.Split()
	if err != nil {
		return nil
	}
	add := func(source message.Destination, isTarget func(message.Destination) bool) {
		if slices.ContainsFunc(targets, isTarget) && !slices.Contains(sources, source) {
			sources = append(sources, source)
		}
	}
	for _, v := range rs.Virtual.Topics {
		add(message.Destination{Kind: message.Topic, Name: v.Name}, func(d message.Destination) bool {
			return d.Kind == message.Queue && (v.Feeds(d.Name) || wildcard.Overlap(d.Name, v.Prefix+v.Name+v.Postfix))
		})
	}
	names := make([]string, len(targets))
	for i, d := range targets {
		names[i] = d.Name
	}
	for c := range wildcard.Candidates(rs.composites, rs.compositesByTarget, strings.Join(names, ",")) {
		for _, f := range c.Forward {
			forwards, err := f.Destination.Split()
			if err != nil {
				continue // no message can be sent to it
			}
			for _, to := range forwards {
				dotted := to.Name // master.dotted would take the registry's lock
				if separators := rs.Virtual.PathSeparators; separators != "" {
					dotted = broker.JoinWithDots(to.Name, separators)
				}
				add(c.Destination, func(d message.Destination) bool {
					overlaps := d.Kind == to.Kind && (d.Name == to.Name || wildcard.Overlap(d.Name, dotted))
					return overlaps && takes(message.Destination{Kind: to.Kind, Name: dotted})
				})
			}
		}
	}
	return sources
}

// recreated reports whether e would withdraw the demand of a deleted queue although the queue has
// since been created again. The events of the deletion and of the creation come from different
// goroutines, so they can arrive in either order.
func (a *advisor) recreated(e *Event) bool {
	if e.Kind != ConsumerRemoved || e.virtual.queue == "" {
		return false
	}
	a.master.registry.mu.RLock()
	defer a.master.registry.mu.RUnlock()
	return a.master.registry.queues[e.virtual.queue] != nil
}

// virtualConsumers returns a ConsumerAdded event for each current consumer of a virtual destination.
func (a *advisor) virtualConsumers() []Event { return a.virtualConsumersOf(a.master.rules()) }

// virtualConsumersOf is virtualConsumers under the given rules.
func (a *advisor) virtualConsumersOf(rules *ruleSet) []Event {
	if !rules.Virtual.ConsumerDemand {
		return nil
	}
	return a.allVirtualConsumers(rules)
}

// allVirtualConsumers is virtualConsumersOf, whether or not the broker announces them.
func (a *advisor) allVirtualConsumers(rules *ruleSet) (events []Event) {
	connected := map[string]bool{}
	for _, c := range a.master.conns.list() {
		for _, s := range c.subscriptions() {
			for _, e := range s.virtualDemand(rules, c.Principal.Load(), s.consumerCount()) {
				events, connected[e.virtual.id] = append(events, e), true
			}
		}
	}
	for _, b := range a.master.registry.boxes() {
		for _, e := range a.virtualEvents(rules, &Event{Kind: DestinationAdded, Destination: b.dest, Durable: b.durable}, nil) {
			if !connected[e.virtual.id] {
				events = append(events, e)
			}
		}
	}
	return events
}

// A virtualAudit warns once if only this broker or only one of its bridges has useVirtualDestSubs, although a consumer needs it.
type virtualAudit struct {
	master *master
	warned bool
}

func (a *virtualAudit) check() {
	rules := a.master.rules()
	differs := func(s *subscription) bool {
		return s.advised.has("Consumer") && s.advised.has(virtualSubject) != rules.Virtual.ConsumerDemand
	}
	all := a.master.conns.list()
	i := slices.IndexFunc(all, func(c *localConn) bool { return c.Info().Via != "" && slices.ContainsFunc(c.subscriptions(), differs) })
	if i < 0 || a.warned {
		return
	}
	if missing := a.master.advisor.allVirtualConsumers(rules); len(missing) > 0 {
		lacking := "this <broker>"
		if rules.Virtual.ConsumerDemand {
			lacking = "the <networkConnector>"
		}
		a.warned = true
		a.master.cfg.Logger.Warn(`A virtual destination can miss the messages of other brokers: set useVirtualDestSubs="true" on `+lacking+" too",
			"destination", missing[0].Destination.String(), "broker", broker.Clip(broker.NameOf(all[i].neighbour)))
	}
}

func (c *localConn) VirtualTopicDemand() (consumers []broker.Spec) {
	for _, e := range c.master.advisor.virtualConsumers() {
		if e.Destination.Kind == message.Topic && c.auth().mayWatch(e.Destination) {
			consumers = append(consumers, broker.Spec{ID: e.virtual.id, Destination: e.Destination, Via: e.virtual.via})
		}
	}
	return consumers
}

// IsOrdinaryQueue reports whether a bridge's wildcard subscription serves a queue as well as one with its name would. It
// does not create the consumer queue of a virtual topic, and it cannot ask for the replay of a single queue.
// negotiated means that the two brokers know each other by their lineage.
func (b *Broker) IsOrdinaryQueue(name string, negotiated bool) bool {
	ms, d := b.current(), message.Destination{Kind: message.Queue, Name: name}
	if ms == nil {
		return false
	}
	rules := ms.rules()
	return !rules.virtualTopics().feed(d) && !rules.Policies.For(d).Replay.Reaches(negotiated)
}

// IsExclusiveQueue reports whether the policy makes all consumers of a queue exclusive. For a wildcard, it reports
// whether that may apply to one of its queues.
func (b *Broker) IsExclusiveQueue(name string) bool {
	ms := b.current()
	if ms == nil {
		return false
	}
	all := &ms.rules().Policies
	if all.For(message.Destination{Kind: message.Queue, Name: name}).AllExclusive {
		return true
	}
	return wildcard.IsPattern(name) && slices.ContainsFunc(slices.Collect(all.Candidates(name)), func(e *policy.Entry) bool {
		return e.Policy.AllExclusive && e.Kind != message.Topic && wildcard.Overlap(e.Pattern, name)
	})
}

// FetchesReplies reports whether a bridge of the broker with that ID learns of a temporary destination, and so will
// fetch the replies to it. A topic also needs a subscriber.
func (b *Broker) FetchesReplies(brokerID string, d message.Destination) bool {
	ms := b.current()
	if ms == nil {
		return false
	}
	ms.registry.mu.RLock()
	temp := ms.registry.temps[d]
	ms.registry.mu.RUnlock()
	if t, isTopic := temp.(*topic); temp == nil || isTopic && t.recipients() == nil {
		return false
	}
	t, _ := ms.advisor.subscribers(advisoryTopic(&Event{Kind: DestinationAdded, Destination: d}))
	return slices.ContainsFunc(t.listeners(), func(l *source) bool { return broker.MayBeSame(l.sub.conn.neighbour, brokerID) })
}
