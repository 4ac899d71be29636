package mqtt

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
)

// A subscription is a client's subscription to one topic filter.
type subscription struct {
	filter string
	qos    byte // the initial QoS, which is part of the name of the durable subscription or queue
	target
	noLocal         bool        // the No Local option: omit the client's own messages
	noLocalInverted bool        // noLocal differs from the value with which the durable subscription was created
	firstID         uint16      // start of the range of packet identifiers, or 0 if there is none; see packet_id.go
	notes           []string    // the committed notes of valueOf
	member          string      // the client's note in a shared subscription
	exists          bool        // loadSession has found the durable subscription or queue
	extra           bool        // another subscription has the notes of its filter; see splitSuffix
	closed          atomic.Bool // no more messages are written

	// Guarded by connection.mu.
	currentQoS  byte   // the QoS of the latest SUBSCRIBE
	id          uint32 // Subscription Identifier; 0 if there is none
	asPublished bool   // the Retain As Published option

	omitsOwn   bool             // this package applies No Local; for a stored subscription the broker applies it instead
	highestSeq uint64           // highest sequence number of a delivered stored message
	former     []session.Former // see subscription_qos.go
	flow

	// See subscription_replace.go. Guarded by connection.mu.
	overlap  *overlap
	replaced bool

	acknowledges atomic.Bool // the client may hold a QoS 1 or 2 message of the subscription

	// While the subscription starts, new messages are deferred until the older retained messages
	// are sent. Guarded by connection.mu.
	starting        bool
	deferred        []*outbound
	pendingRetained pendingRetained

	// calls serializes Settle and Close, which the broker does not allow concurrently.
	calls sync.Mutex
	sub   broker.Subscription // nil while the subscription has no consumer
}

// live reports whether s is a non-durable topic subscription. Such a subscription receives exactly
// the messages that are published while it exists.
func (s *subscription) live() bool { return s.durable == "" && s.from.Kind == message.Topic }

// hasConsumer reports whether s has a consumer at the broker.
func (s *subscription) hasConsumer() bool {
	s.calls.Lock()
	defer s.calls.Unlock()
	return s.sub != nil
}

// newSubscription returns a subscription that has not started.
func (c *connection) newSubscription(filter string, qos byte, persistent bool) *subscription {
	s := &subscription{filter: filter, qos: qos, target: c.strategy.target(c.clientID, filter, qos, persistent)}
	if group, topics, ok := parseShared(filter); ok {
		s.qos, s.member = min(qos, maxSharedQoS), session.TransientMember
		s.target = target{from: c.strategy.topic(topics), durable: session.SharedNamePrefix + topics, group: sharePrefix + group}
		if persistent {
			s.member = c.clientID
		}
	}
	s.currentQoS = s.qos
	return s
}

// durableSubscriptions returns the client's durable subscriptions.
func (c *connection) durableSubscriptions() (all []*subscription) {
	for _, d := range c.bc.OwnDurables() {
		if filter, qos, ok := parseDurableName(d.Name); ok {
			all = append(all, &subscription{filter: filter, qos: qos, from: message.Destination{Kind: message.Topic, Name: d.Topic}, durable: d.Name, noLocal: d.NoLocal})
		}
	}
	return all
}

// queueSubscriptions returns the client's subscriptions that are queues of virtual topics.
func (c *connection) queueSubscriptions() (all []*subscription) {
	for _, name := range c.bc.QueuesWith(session.QueuePrefix(c.clientID)) {
		if filter, qos, ok := parseQueueName(c.clientID, name); ok {
			all = append(all, &subscription{filter: filter, qos: qos, from: message.Destination{Kind: message.Queue, Name: name}})
		}
	}
	return all
}

// valueOf returns the state of a subscription that SUBSCRIBE stores.
func (c *connection) valueOf(s *subscription) session.Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	return session.Subscription{QoS: s.currentQoS, FirstID: s.firstID, ID: s.id, NoLocal: s.noLocal, AsPublished: s.asPublished,
		Member: s.group != "", MemberQoS: s.qos, Former: s.former}
}

// restore is the inverse of valueOf, for a subscription that has not started.
func (s *subscription) restore(v session.Subscription) {
	if s.group == "" {
		s.currentQoS, s.firstID, s.former = v.QoS, v.FirstID, v.Former
	} else if v.Member {
		s.qos = v.MemberQoS
	}
	s.id, s.asPublished, s.pendingRetained.stored = v.ID, v.AsPublished, v.OwesRetained
	s.setNoLocal(v.NoLocal)
}

func (c *connection) targetOf(s *subscription, a session.Action) session.Target {
	t := session.Target{Action: a, From: s.from, Durable: s.durable, NoLocal: s.createdNoLocal(), Stored: c.persistent, Counted: c.persistent && c.valueOf(s).HasOptions()}
	if s.group != "" {
		t.Group, t.Members, t.Member = s.group, s.filter, s.member
	}
	return t
}

// createdNoLocal returns the flag of the durable subscription.
func (s *subscription) createdNoLocal() bool {
	return s.durable != "" && s.noLocal != s.noLocalInverted
}

// setNoLocal changes No Local of a subscription.
func (s *subscription) setNoLocal(on bool) {
	s.noLocalInverted = s.noLocalInverted != (s.noLocal != on)
	s.noLocal = on
	if s.sub != nil {
		s.sub.SetNoLocal(on)
	}
}

// setOptions sets the options that each SUBSCRIBE may change.
func (c *connection) setOptions(s *subscription, f wire.Filter, p *wire.Properties) {
	if s.noLocal != f.NoLocal {
		s.setNoLocal(f.NoLocal)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.currentQoS, s.asPublished = f.QoS, f.AsPublished
	c.applyOptions(s)
	if s.id = 0; p.Has(wire.SubscriptionID) {
		s.id = p.SubscriptionIDs[0]
	}
}

// applyOptions derives the state that depends on the options of a subscription. mu is held.
func (c *connection) applyOptions(s *subscription) {
	s.omitsOwn = s.noLocal && s.live()
	if s.qos > 0 || s.currentQoS > 0 {
		s.acknowledges.Store(true)
	}
	c.setPrefetch(s)
}

// subscription returns the session's subscription to a filter, or nil.
func (c *connection) subscription(filter string) *subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.subs[filter]
}

// convertedTopic returns the topic in the broker's name for the queue of s, or "" if the path separator does not apply.
func (c *connection) convertedTopic(s *subscription) string {
	if s.from.Kind != message.Queue || c.broker.PathSeparators() == "" {
		return ""
	}
	prefix := session.QueuePrefix(c.clientID) + qosNames[s.qos]
	if s.exists || c.dotted(prefix) != prefix { // the broker does not convert such a name
		return strings.TrimPrefix(s.from.Name, prefix)
	}
	return strings.TrimPrefix(c.dotted(s.from.Name), prefix)
}

// otherSpellings returns the other subscriptions with the convertedTopic of s. Those with its qos share its queue.
func (c *connection) otherSpellings(s *subscription) []*subscription {
	topic := c.convertedTopic(s)
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.mu.spellings[topic]), func(o *subscription) bool { return o == s })
}

func (c *connection) register(s *subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.subs == nil {
		c.mu.subs = make(map[string]*subscription, 1)
	}
	c.mu.subs[s.filter] = s
	if topic := c.convertedTopic(s); topic != "" {
		if c.mu.spellings == nil {
			c.mu.spellings = map[string][]*subscription{}
		}
		c.mu.spellings[topic] = append(c.mu.spellings[topic], s)
	}
}

// unregister removes s. previous is the subscription that s was to replace, or nil.
func (c *connection) unregister(s, previous *subscription) {
	topic, others := c.convertedTopic(s), c.otherSpellings(s)
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.mu.spellings, topic); len(others) > 0 {
		c.mu.spellings[topic] = others
	}
	s.pendingRetained.stored = false // a later subscription may have the same note
	if delete(c.mu.subs, s.filter); previous != nil {
		c.mu.subs[s.filter], previous.overlap = previous, nil
	}
}

// resume starts a subscription of a stored session. The broker may refuse that, for example after the user
// has lost a permission. The subscription then stays in the session with its pending messages.
func (c *connection) resume(s *subscription) error {
	owed := s.pendingRetained.stored
	s.starting = owed
	if err := c.open(s, true); err != nil || !owed {
		return err
	}
	in := subscriptionStart{sub: s, retained: c.retained(s), owed: true, resumed: true}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.pendingRetained.open++
	c.startDeliveries([]subscriptionStart{in})
	return nil
}

// open starts the consumer of a subscription. admitted means that the session has had the filter, which
// exempts it from the limits and from a replay.
func (c *connection) open(s *subscription, admitted bool) error {
	s.closed.Store(false)
	c.mu.Lock()
	c.applyOptions(s)
	c.mu.Unlock()
	spec := broker.Spec{Destination: s.from, DurableName: s.durable, Group: s.group, Prefetch: c.opt.Prefetch, Retroactive: !admitted, Ordered: s.group == "", Resumed: admitted, NoLocal: s.createdNoLocal(), Value: s}
	sub, err := c.bc.Subscribe(spec)
	for tries := 0; broker.KindOf(err) == broker.KindInUse && tries < 1000; tries++ {
		select { // the client's previous connection is still closing, or the last member of a shared subscription has just left
		case <-time.After(10 * time.Millisecond):
			sub, err = c.bc.Subscribe(spec)
		case <-c.Over:
			err = broker.ErrNotMaster
		}
	}
	if err != nil {
		c.stop(s)
		return err
	}
	sub.SetNoLocal(s.noLocal)
	s.calls.Lock()
	s.sub = sub
	s.calls.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	s.source = sub
	c.setPrefetch(s)
	return nil
}

// stop ends the consumer of a subscription.
func (c *connection) stop(s *subscription) {
	s.closed.Store(true)
	c.closeConsumer(s)
	c.dropWaiting(s)
}

func (c *connection) closeConsumer(s *subscription) {
	c.mu.Lock()
	c.dispatchDeferred(s)
	c.Room.Broadcast()
	c.mu.Unlock()
	s.calls.Lock()
	defer s.calls.Unlock()
	if s.sub != nil {
		s.sub.Close(nil)
		s.sub = nil
	}
}

// awaitResult starts a broker operation and returns its result. It returns broker.ErrNotMaster if
// the connection ends first.
func (c *connection) awaitResult(do func(done func(error))) error {
	ended := make(chan error, 1)
	do(func(err error) { ended <- err })
	select {
	case err := <-ended:
		return err
	case <-c.Over:
		return broker.ErrNotMaster
	}
}
