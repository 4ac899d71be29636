package openwire

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A consumer is the client's side of a subscription.
type consumer struct {
	c          *connection
	id         wire.ConsumerID
	from       message.Destination
	browser    bool
	remote     []*wire.ConsumerID // the consumers at other brokers that a bridge subscribes for
	closed     atomic.Bool        // nothing of it is written any more
	browseDone atomic.Bool        // a browser has seen everything
	progress   atomic.Int32       // see had

	// calls is held during Settle and Close, of which the broker takes one at a time. It
	// guards the fields below.
	calls sync.Mutex
	sub   *broker.Subscription // nil if it was refused
	pull  func() error         // repeats the last MessagePull; nil: there was none
	acks  ackState

	prefetch policyPrefetch
	batches  batchProbe
}

// subscribe begins a subscription. After a failover the client begins with a prefetch of
// 0, and raises it when it is ready.
func (c *connection) subscribe(l *sessionQueue, info *wire.ConsumerInfo) (err error) {
	if info.ConsumerID == nil || info.Destination == nil {
		return invalid("a ConsumerInfo without a consumer id or a destination")
	}
	k := &consumer{c: c, id: *info.ConsumerID, from: fromDestination(info.Destination), browser: info.Browser, remote: info.NetworkConsumerPath}
	k.acks.stray.possible = c.reconnected && c.newest.Load() == 0 // restored consumers come before all deliveries
	spec := broker.Spec{
		Destination: k.from, Prefetch: int(info.PrefetchSize), DurableName: info.SubscriptionName, Durable: info.BlankSubscription && k.from.Kind == message.Topic,
		Selector: info.Selector, Browser: info.Browser, NoLocal: info.NoLocal, Exclusive: info.Exclusive, Priority: int(info.Priority),
		Retroactive: info.Retroactive, MaxWaiting: int(max(info.MaximumPendingMessageLimit, 0)), Redelivers: true, ID: info.ConsumerID.String(), Value: k,
		Via: formatPath(info.BrokerPath), Backfill: info.Retroactive && c.bridge == "" && !info.NetworkSubscription,
	}
	if filter, ok := info.AdditionalPredicate.(*wire.NetworkBridgeFilter); ok && spec.DurableName == "" {
		spec.Selector = andSelectors(info.Selector, bridgeSelector(filter))
		if len(info.NetworkConsumerPath) > 0 && filter.NetworkBrokerID != nil { // somebody consumes there
			spec.Replay = andSelectors(info.Selector, bridgeSelector(filter)+" OR "+visitedSelector(filter.NetworkBrokerID))
		}
	}
	k.calls.Lock() // the client may acknowledge before Subscribe returns
	defer k.calls.Unlock()
	if !c.addConsumer(k) {
		return nil // the failover transport may repeat it
	}
	k.prefetch.eligible, k.prefetch.policy = c.bridge == "" && !info.NetworkSubscription, l.conn.PolicyPrefetch(&spec)
	k.batches.optimized = info.OptimizedAcknowledge
	spec.Prefetch = k.choosePrefetch(&spec, spec.Prefetch)
	spec.Pull = spec.Prefetch == 0 && !spec.Browser
	c.blocking(l, func() { k.sub, err = l.conn.Subscribe(spec) })
	if err != nil {
		c.removeConsumer(k)
	}
	return err
}

func (c *connection) addConsumer(k *consumer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.consumers[k.id] != nil || c.Broken { // see outlive
		return false
	}
	c.mu.consumers[k.id] = k
	return true
}

func (c *connection) removeConsumer(k *consumer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.consumers, k.id)
}

// consumer looks up a consumer of this connection.
func (c *connection) consumer(id *wire.ConsumerID) *consumer {
	if id == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.consumers[*id]
}

// Deliver takes a message from the broker. It does not block.
func (c *connection) Deliver(d *broker.Delivery) {
	k := d.Sub.Value().(*consumer)
	if d.End {
		k.browseDone.Store(true)
	} else {
		k.acks.delivered(d.Message.Priority)
		k.scheduleProbe()
	}
	c.Push(item{delivery: d, consumer: k})
}

// Abort has the client close a consumer that was too slow, and has ended. All else of the connection goes on. Bridges and
// our own programs know no such command: they come back if the connection ends.
func (c *connection) Abort(s *broker.Subscription, reason error) {
	if c.bridge != "" || c.out.outgoing.quorateClient {
		c.End(reason)
		return
	}
	k := s.Value().(*consumer)
	k.closed.Store(true)
	c.send(&wire.ConsumerControl{ConsumerID: &k.id, Close: true})
}

// control changes the prefetch of a consumer.
func (c *connection) control(d *wire.ConsumerControl) error {
	if k := c.consumer(d.ConsumerID); k != nil {
		k.calls.Lock()
		defer k.calls.Unlock()
		if k.sub != nil {
			spec := k.sub.Spec()
			k.sub.SetPrefetch(k.choosePrefetch(&spec, int(max(d.Prefetch, 0))))
			if k.pull != nil && k.prefetch.active && k.sub.Outstanding() == 0 {
				return k.pull() // a pull that the client has repeated after a failover
			}
		}
	}
	return nil
}

// pull asks for one message. The answer is a MessageDispatch, which has no message if
// there is none in time. A browser gets all without being asked, and at the end one without a message.
func (c *connection) pull(d *wire.MessagePull) error {
	k := c.consumer(d.ConsumerID)
	if k == nil {
		return nil
	}
	wait := time.Duration(d.Timeout) * time.Millisecond
	switch {
	case d.Timeout < 0:
		wait = 0
	case d.Timeout == 0:
		wait = -1
	}
	none := &wire.MessageDispatch{ConsumerID: d.ConsumerID, Destination: d.Destination}
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.sub == nil {
		return nil
	}
	if k.browser {
		if k.prefetch.active {
			return k.pullAtLimit(wait)
		}
		if k.browseDone.Load() && d.Timeout != 0 {
			c.send(none)
		}
		return nil
	}
	k.pull = func() error {
		if k.prefetch.active {
			return k.pullAtLimit(wait)
		}
		return k.sub.Flow(1, wait, func() { c.send(none) })
	}
	return k.pull()
}

// end ends a subscription. What is queued of it is not written any more. Of what the
// client has, the messages up to the broker sequence last may have been seen, the others
// go back as if nothing had happened.
func (k *consumer) end(last int64, done func(error)) {
	k.closed.Store(true)
	k.c.removeConsumer(k)
	k.c.seenMessages.consumerClosed(k, last)
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.sub == nil {
		if done != nil {
			done(nil)
		}
		return
	}
	seen := k.c.lastSeenDelivery(last)
	if seen > 0 {
		k.returnOutOfOrder(uint64(seen))
	}
	k.sub.CloseAfter(seen, done)
}

// seen returns the last delivery that a client has seen, from the broker sequence that it reports. It
// reports the highest one of its sessions, which may come from a node whose clock was ahead: then
// nobody knows.
func (c *connection) lastSeenDelivery(last int64) int64 {
	if last < 0 {
		return last
	}
	d := int64(c.delivery(last))
	if d == 0 && last > c.base {
		return broker.DeliveriesUnknown
	}
	return d
}

// refuse leaves a message that this client cannot take to other consumers. A client that has asked for a
// message gets the next one: it would wait for ever.
func (k *consumer) decline(d *broker.Delivery, reason error) {
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.sub == nil {
		return // the message came before the subscription was refused
	}
	k.sub.Decline(d, reason.Error())
	if k.pull != nil {
		_ = k.pull() // an error says that the consumer has gone
	}
}
