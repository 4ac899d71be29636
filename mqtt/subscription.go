package mqtt

import (
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/mqtt/wire"
)

// A subscription is a client's subscription to one topic filter.
type subscription struct {
	filter string
	qos    byte // the initial QoS, which is part of the name of the durable subscription or queue
	target
	noLocal         bool        // the No Local option: omit the client's own messages
	noLocalInverted bool        // noLocal differs from the value with which the durable subscription was created
	firstID         uint16      // start of the range of packet identifiers, or 0 if there is none; see packet_id.go
	storedNote      string      // the note in the session; see session.go
	member          bool        // the membership of a shared subscription is stored
	resumed         bool        // the subscription comes from the stored session
	closed          atomic.Bool // no more messages are written

	notesInFlight atomic.Int32 // number of notes from storeSubscription that are not committed yet

	// Guarded by connection.mu.
	currentQoS  byte   // the QoS of the latest SUBSCRIBE
	id          uint32 // Subscription Identifier; 0 if there is none
	asPublished bool   // the Retain As Published option

	omitsOwn   bool        // this package applies No Local; for a stored subscription the broker applies it instead
	highestSeq uint64      // highest sequence number of a delivered stored message
	former     []formerQoS // see subscription_qos.go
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
	sub   *broker.Subscription // nil until the subscription has started
}

// newSubscription returns a subscription that has not started.
func (c *connection) newSubscription(filter string, qos byte) *subscription {
	if c.version >= wire.V5 && strings.HasPrefix(filter, sharePrefix) {
		return c.newShared(filter, qos)
	}
	return &subscription{filter: filter, qos: qos, target: c.strategy.target(c.clientID, filter, qos, c.persistent)}
}

// sessionSubscriptions returns the subscriptions that the broker stores for the client's session.
func (c *connection) sessionSubscriptions() []*subscription {
	return c.storedSubscriptions(c.strategy.virtual)
}

// storedSubscriptions returns the client's durable subscriptions. If queues is set, it also returns
// the subscriptions that are backed by virtual topic queues.
func (c *connection) storedSubscriptions(queues bool) (all []*subscription) {
	for _, d := range c.bc.OwnDurables() {
		if filter, qos, ok := parseDurableName(d.Name); ok {
			all = append(all, &subscription{filter: filter, qos: qos, target: target{from: message.Destination{Kind: message.Topic, Name: d.Topic}, durable: d.Name}, noLocal: d.NoLocal})
		}
	}
	if !queues {
		return all
	}
	for _, name := range c.bc.QueuesWith(queuePrefix(c.clientID)) {
		if filter, qos, ok := parseQueueName(c.clientID, name); ok {
			all = append(all, &subscription{filter: filter, qos: qos, target: target{from: message.Destination{Kind: message.Queue, Name: name}}})
		}
	}
	return all
}

// subscribe handles a SUBSCRIBE packet, one filter at a time.
func (c *connection) subscribe(p *wire.Subscribe) error {
	ack := &wire.Suback{Kind: wire.TypeSuback, ID: p.ID}
	known, refused := make([]bool, len(p.Filters)), make([]bool, len(p.Filters))
	if p.Properties.Has(wire.SubscriptionID) && len(p.Properties.SubscriptionIDs) > 1 {
		return protocolErrorf(badSequence, "a SUBSCRIBE has more than one subscription identifier [MQTT5 3.8.2.1.2]")
	}
	for i, f := range p.Filters {
		c.mu.Lock()
		known[i] = c.mu.subs[f.Topic] != nil
		c.mu.Unlock()
		if err := checkFilter(f.Topic); err != nil {
			return err // close the connection, as ActiveMQ does
		}
		if c.version >= wire.V5 && strings.HasPrefix(f.Topic, sharePrefix) {
			if f.NoLocal {
				return protocolErrorf(badSequence, "topic filter %.100q: a shared subscription cannot have No Local [MQTT-3.8.3-4]", f.Topic)
			}
			f.QoS = min(f.QoS, 1) // at most QoS 1, because an unacknowledged message may go to another member
		}
		code := wire.Code(f.QoS)
		if err := c.subscribeFilter(f, p.Properties); err != nil {
			if isFailover(err) {
				return err
			}
			c.opt.Logger.Warn("MQTT subscription refused", "client", c.clientID, "remote", c.remote, "filter", f.Topic, "error", err)
			refused[i] = true
			switch {
			case c.version >= wire.V5:
				code = codeIn(wire.TypeSuback, err)
			case c.version > wire.V31: // MQTT 3.1 has no failure code
				code = wire.SubscribeFailed
			}
		}
		ack.Codes = append(ack.Codes, code)
	}
	if err := c.awaitLog(); err != nil {
		return err
	}
	c.mu.Lock()
	all := make([]*subscription, len(p.Filters))
	for i, f := range p.Filters {
		if !refused[i] {
			all[i] = c.mu.subs[f.Topic]
		}
	}
	c.mu.Unlock()
	var now, later []subscriptionStart
	noted := false
	for i, f := range p.Filters {
		s := all[i]
		if s == nil {
			continue
		}
		in := subscriptionStart{sub: s}
		if again := known[i] && f.RetainHandling == 1; !again && f.RetainHandling != 2 {
			in.retained = c.retained(s)
		}
		if in.retained != nil && c.storePendingRetained(s) {
			noted = true
		}
		if known[i] || in.retained != nil {
			later = append(later, in)
		} else {
			now = append(now, in)
		}
	}
	if noted {
		if err := c.awaitLog(); err != nil {
			return err
		}
	}
	c.push(item{packet: ack, answer: true})
	for _, in := range now {
		c.startDelivery(in)
	}
	if len(later) > 0 {
		c.Work.Go(func() { // asynchronous, because the client may have to acknowledge retained messages before more can be sent
			c.retainedMu.Lock()
			defer c.retainedMu.Unlock()
			for _, in := range later {
				c.startDelivery(in)
			}
		})
	}
	return nil
}

// maxRetainedBytes limits the retained messages that are queued in memory for a client. The rest
// stay in the store.
const maxRetainedBytes = 1 << 20

// A subscriptionStart is a subscription and the retained messages that it receives first.
type subscriptionStart struct {
	sub      *subscription
	retained iter.Seq2[broker.Retained, error] // nil if there are none
}

// retained returns the retained messages for a subscription, or nil if there are none.
func (c *connection) retained(s *subscription) iter.Seq2[broker.Retained, error] {
	if s.group != "" { // shared subscriptions get no retained messages [MQTT-4.8.2]
		return nil
	}
	return c.bc.Retained(c.strategy.target(c.clientID, s.filter, 0, false).from)
}

// startDelivery sends the retained messages of a subscription, and then the messages that arrived
// since it started [MQTT-3.3.1-6].
func (c *connection) startDelivery(in subscriptionStart) {
	s := in.sub
	if in.retained != nil {
		if err := c.sendAllRetained(in); isFailover(err) {
			c.endOnFailover(err)
			return
		} else if err != nil {
			c.opt.Logger.Warn("Cannot send retained messages to an MQTT client", "client", c.clientID, "filter", s.filter, "error", err)
		}
	} else {
		c.finishRetained(s)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dispatchDeferred(s)
}

// dispatchDeferred dispatches the messages that waited for the retained messages. mu is held.
func (c *connection) dispatchDeferred(s *subscription) {
	for _, p := range s.deferred {
		c.dispatch(p)
	}
	s.starting, s.deferred = false, nil
}

// sendAllRetained sends the retained messages of a subscription. It stops if the connection or the
// subscription ends.
func (c *connection) sendAllRetained(in subscriptionStart) error {
	s, first := in.sub, true
	for m, err := range in.retained {
		if err != nil {
			return err
		}
		if m.Recent && s.live() || hidden(s.filter, c.strategy.name(m.Destination)) {
			continue
		}
		if first && c.storePendingRetained(s) { // the end of an earlier SUBSCRIBE may have deleted the note
			if err := c.awaitLog(); err != nil {
				return err
			}
		}
		first = false
		if !c.sendRetained(s, m.Message) {
			return nil
		}
	}
	c.finishRetained(s)
	return nil
}

// live reports whether s is a non-durable topic subscription. Such a subscription receives exactly
// the messages that are published while it exists.
func (s *subscription) live() bool { return s.durable == "" && s.from.Kind == message.Topic }

// sendRetained sends a retained message, and waits first if maxRetainedBytes are already queued. It
// reports whether to continue.
func (c *connection) sendRetained(s *subscription, m *message.Message) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.mu.retainedBytes >= maxRetainedBytes && !c.Broken && !s.closed.Load() {
		c.Room.Wait()
	}
	if c.Broken || s.closed.Load() {
		return false
	}
	if !slices.ContainsFunc(s.deferred, func(p *outbound) bool { return p.message.ID == m.ID }) {
		c.mu.retainedBytes += m.Size()
		p := &outbound{sub: s, message: m, retained: true, qos: min(s.currentQoS, publishedQoS(m))}
		if p.qos > 0 && s.pendingRetained.stored {
			p.pendingRetained = true
			s.pendingRetained.unacked++
		}
		c.dispatch(p)
	}
	return true
}

// storesOffline reports whether a subscription with this QoS stores messages for an offline client.
func storesOffline(qos byte) bool { return qos > 0 }

// subscribeFilter subscribes to one filter. An existing subscription to the same filter continues
// and keeps its pending messages [MQTT-3.8.4-3]. It is replaced only if it is not stored and the
// new QoS requires storing it.
func (c *connection) subscribeFilter(f wire.Filter, p *wire.Properties) error {
	if c.version >= wire.V5 && strings.HasPrefix(f.Topic, sharePrefix) {
		if err := checkShared(f); err != nil {
			return err
		}
	}
	if err := c.retryResume(f.Topic); err != nil {
		return err
	}
	c.mu.Lock()
	old := c.mu.subs[f.Topic]
	c.mu.Unlock()
	if old != nil && !(c.persistent && old.live() && storesOffline(f.QoS)) {
		if err := c.changeQoS(old, f.QoS); err != nil {
			return err
		}
		old.setNoLocal(f.NoLocal)
		c.setOptions(old, f, p)
		c.reserveRange(old)
		return c.storeSubscription(old)
	}
	s := c.newSubscription(f.Topic, f.QoS)
	s.starting, s.noLocal = true, f.NoLocal
	c.setOptions(s, f, p)
	if old != nil {
		return c.replace(old, s)
	}
	if err := c.mayStore(s); err != nil {
		return err
	}
	if f.RetainHandling == 1 && c.persistent && c.retained(s) != nil {
		c.storePendingRetained(s) // before the subscription, because a repeated SUBSCRIBE requests no retained messages
	}
	if err := c.beginNew(s); err != nil {
		return err
	}
	return c.expireIncompleteSession()
}

// beginNew is like begin, for a subscription that the client has just requested. If the
// subscription is refused, beginNew deletes its session notes.
func (c *connection) beginNew(s *subscription) error {
	err := c.begin(s)
	if err != nil && !isFailover(err) {
		c.deleteRefusedNotes(s)
	}
	return err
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

// begin starts a subscription.
func (c *connection) begin(s *subscription) error {
	c.reserveRange(s)
	if err := c.storeSubscription(s); err != nil {
		return err
	}
	if s.group != "" {
		return c.joinShared(s)
	}
	if err := c.open(s); err != nil {
		return err
	}
	if err := c.markRemoved(s); err != nil {
		return err
	}
	return c.changeQoS(s, s.currentQoS)
}

func (c *connection) open(s *subscription) error {
	c.mu.Lock()
	if c.mu.subs == nil {
		c.mu.subs = make(map[string]*subscription, 1)
	}
	c.mu.subs[s.filter] = s
	c.applyOptions(s)
	replaces := s.overlap != nil
	c.mu.Unlock()
	spec := broker.Spec{Destination: s.from, DurableName: s.durable, Group: s.group, Prefetch: c.opt.Prefetch, Retroactive: true, Replaces: replaces, Resumed: s.resumed, NoLocal: s.durable != "" && s.noLocal != s.noLocalInverted, Value: s}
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
		c.remove(s)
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

func (c *connection) remove(s *subscription) {
	s.closed.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.subs[s.filter] == s {
		delete(c.mu.subs, s.filter)
	}
	c.dispatchDeferred(s) // the writer drops the deferred messages
	c.Room.Broadcast()
}

// deleteSubscription ends a subscription and deletes its pending messages and then its notes. A
// stored subscription that outlived its notes would resume with other packet identifiers.
func (c *connection) deleteSubscription(s *subscription) error {
	c.remove(s)
	s.calls.Lock()
	if s.sub != nil {
		s.sub.Close(nil)
	}
	s.calls.Unlock()
	err := c.deleteTarget(s)
	if isFailover(err) {
		return err
	}
	c.deleteNotes(s)
	return err
}

// deleteNotes deletes the session notes of a subscription that has ended.
func (c *connection) deleteNotes(s *subscription) {
	if s.storedNote != "" && c.awaitLog() == nil { // the note may not be committed yet
		c.bc.Forget(c.clientID, []string{s.storedNote}, nil)
	}
	c.forgetFormer(s, func(formerQoS) bool { return true })
	c.mu.Lock()
	s.pendingRetained.unacked = 0
	c.mu.Unlock()
	c.finishRetained(s)
}

// deleteTarget deletes the durable subscription or queue of a subscription, or its membership of a
// shared subscription.
func (c *connection) deleteTarget(s *subscription) error {
	switch {
	case s.group != "":
		return c.leaveShared(s)
	case s.durable != "":
		return c.awaitResult(func(done func(error)) { c.bc.RemoveDurable(c.clientID, s.durable, done) })
	case s.from.Kind == message.Queue:
		return c.awaitResult(func(done func(error)) { c.bc.Delete(s.from, done) })
	}
	return nil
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

// unsubscribe handles an UNSUBSCRIBE packet. An unknown filter is not an error [MQTT-3.10.4-5].
func (c *connection) unsubscribe(p *wire.Unsubscribe) error {
	ack := &wire.Suback{Kind: wire.TypeUnsuback, ID: p.ID}
	for _, filter := range p.Filters {
		if err := checkFilter(filter); err != nil {
			return err
		}
		code := wire.NoSubscriptionExisted
		for _, key := range []string{filter + splitSuffix, filter} {
			c.mu.Lock()
			s := c.mu.subs[key]
			c.mu.Unlock()
			var err error
			switch {
			case s != nil:
				err = c.deleteSubscription(s)
			case c.unresumed[key] != nil:
				err = c.deleteUnresumed(c.unresumed[key])
			default:
				continue
			}
			if isFailover(err) {
				return err
			}
			if code = codeIn(wire.TypeUnsuback, err); err != nil {
				c.opt.Logger.Warn("Cannot delete the stored state of an MQTT subscription", "client", c.clientID, "filter", filter, "error", err)
			}
		}
		ack.Codes = append(ack.Codes, code)
	}
	if c.resumable() {
		if err := c.awaitResult(c.bc.After); err != nil {
			return err
		}
	}
	c.push(item{packet: ack, answer: true})
	return nil
}
