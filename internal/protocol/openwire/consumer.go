package openwire

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A consumer is the OpenWire state of one subscription.
type consumer struct {
	c          *connection
	id         wire.ConsumerID
	from       message.Destination
	selector   string
	browser    bool
	closed     atomic.Bool  // no more deliveries are written
	browseDone atomic.Bool  // the browser has received all messages
	progress   atomic.Int32 // see redelivered.go
	lazy       atomic.Bool  // see acknowledgesLazily
	queuedAcks atomic.Int32 // acknowledgements that wait behind a blocked command

	// calls is held during Settle and Close, because the broker allows only one such call at a
	// time. It guards the fields below.
	calls sync.Mutex
	sub   broker.Subscription // nil if the broker refused the subscription
	pull  func() error        // repeats the last MessagePull; nil before the first one
	acks  ackState

	prefetch policyPrefetch
	batches  batchProbe
	flush    flushState

	leak  leakState // only the reading goroutine uses it
	rival rivalState

	doubtsOldCopies atomic.Bool // a ConsumerControl may have provoked the acknowledgement of an earlier connection's messages
}

// publicID returns the ID that advisories show for a consumer. It replaces one that names another
// connection, because a client could otherwise make bridges stop serving another user's consumer.
func (c *connection) publicID(id wire.ConsumerID) string {
	if id.ConnectionID != c.id.Value {
		id = wire.ConsumerID{ConnectionID: c.id.Value, SessionID: -2, Value: c.foreignIDs.Add(1)} // no client uses this session
	}
	return id.String()
}

// subscribe creates a subscription. After a failover the client starts with a prefetch of 0, and
// raises it when it is ready.
func (c *connection) subscribe(l *sessionQueue, info *wire.ConsumerInfo) (err error) {
	prompt, mayBeRestored := c.xaReplay.consumers.LoadAndDelete(info)
	restored := mayBeRestored && prompt.(bool)
	if info.ConsumerID == nil || info.Destination == nil {
		return invalid("ConsumerInfo has no consumer id or no destination")
	}
	k := &consumer{c: c, id: *info.ConsumerID, from: fromDestination(info.Destination), selector: info.Selector, browser: info.Browser}
	k.acks.stray.possible = c.reconnected && (mayBeRestored || c.newest.Load() == 0) // an earlier consumer of the replay may have deliveries already
	spec := broker.Spec{
		Destination: k.from, Prefetch: int(info.PrefetchSize), DurableName: info.SubscriptionName, Durable: info.BlankSubscription && k.from.Kind == message.Topic,
		Selector: info.Selector, Browser: info.Browser, NoLocal: info.NoLocal, Exclusive: info.Exclusive, Priority: int(info.Priority),
		Retroactive: info.Retroactive, MaxWaiting: int(max(info.MaximumPendingMessageLimit, 0)), Redelivers: true, ID: c.publicID(*info.ConsumerID), Value: k,
		Via: formatPath(info.BrokerPath), Backfill: info.Retroactive && c.bridge == "" && !info.NetworkSubscription,
		Guest: info.NoRangeAcks && strings.HasPrefix(c.id.Value, "ID:quorate-"), ValueBytes: len(k.id.ConnectionID),
	}
	if filter, ok := info.AdditionalPredicate.(*wire.NetworkBridgeFilter); ok && spec.DurableName == "" {
		spec.Selector = andSelectors(info.Selector, bridgeSelector(filter))
		if len(info.NetworkConsumerPath) > 0 && filter.NetworkBrokerID != nil { // the remote broker has a consumer
			returned := visitedSelector(c.ownID()) // a return has used up the message's hops
			spec.Replay = andSelectors(consumerSelector(info), bridgeSelector(filter)+" OR "+visitedSelector(filter.NetworkBrokerID.Value)+" OR "+returned)
			spec.Selective = c.out.outgoing.negotiated && !c.ignoresSelectors
		}
	}
	k.calls.Lock() // the client may acknowledge before Subscribe returns
	defer k.calls.Unlock()
	if !c.addConsumer(k) {
		return nil // the failover transport may resend the command
	}
	if k.from.Kind == message.Queue {
		spec.Queues = c.queueFilter
	}
	if strings.ContainsAny(k.from.Name, "*>") {
		spec.Queues = wildcard.Both(spec.Queues, info.QueueFilter())
	}
	spec.Remotes = joinConsumerPath(info.NetworkConsumerPath)
	k.prefetch.eligible, k.prefetch.policy = c.bridge == "" && !info.NetworkSubscription, l.conn.PolicyPrefetch(&spec)
	k.batches.optimized = info.OptimizedAcknowledge
	k.batches.unknownMode = c.reconnected && info.PrefetchSize == 0
	k.prefetch.restored = restored
	spec.Prefetch = k.choosePrefetch(&spec, spec.Prefetch)
	if !restored || k.browser { // the acknowledgements of a browser consume nothing
		k.doubtsOldCopies.Store(mayBeRestored && k.prefetch.active)
		k.announcePrefetch()
	}
	if ownPrefetch := spec.Prefetch > 0 && !k.prefetch.active; ownPrefetch && mayBeRestored && k.mayLeak() {
		if k.joinRivals(); k.rival.withheld {
			spec.Prefetch = 0
		}
	}
	spec.Pull = spec.Prefetch == 0 && !spec.Browser
	c.blocking(l, func() { k.sub, err = l.conn.Subscribe(spec) })
	if err != nil {
		if mustNotAnswer(err) {
			c.End(err) // before a waiting pull takes a change of master for a refusal
		} else if mayBeRestored { // the Java client does not report this to its application
			c.opt.Logger.Warn("A reconnected client's consumer is refused, and receives nothing until it reconnects again", "consumer", k.id.String(), "error", err)
		}
		c.removeConsumer(k)
	}
	return err
}

func (c *connection) addConsumer(k *consumer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, exists := c.mu.consumers.get(k.id); exists || c.Broken { // Broken: the client has disconnected, and only its queued commands are being finished; see duplex.Conn.Outlive
		return false
	}
	c.mu.consumers.put(k.id, k)
	return true
}

func (c *connection) removeConsumer(k *consumer) {
	k.leaveRivals()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.consumers.remove(k.id)
}

// consumer looks up a consumer of this connection.
func (c *connection) consumer(id *wire.ConsumerID) *consumer {
	if id == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k, _ := c.mu.consumers.get(*id)
	return k
}

// Deliver queues a delivery from the broker for writing. It does not block.
func (c *connection) Deliver(d *broker.Delivery) {
	k := d.Sub.Value().(*consumer)
	if d.End {
		k.browseDone.Store(true)
	} else {
		k.acks.delivered(d.Message.Priority)
		k.continueProbe(d.Message)
		k.noteTried()
	}
	c.Push(item{delivery: d, consumer: k})
}

// Abort asks the client to close a slow consumer that the broker has aborted. The rest of the
// connection is not affected. Bridges and Quorate's own clients do not support that command, so
// their connection is closed instead and they reconnect.
func (c *connection) Abort(s broker.Subscription, reason error) {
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
				return k.pull() // the client has resent a pull after a failover
			}
			if k.pull != nil && k.pullsOnlyIfAsked() { // an empty dispatch would end a later receive
				k.pull = nil
				return k.sub.Flow(0, -1, func() {})
			}
		}
	}
	return nil
}

// pull handles a request for one message. The reply is a MessageDispatch, which is empty if no
// message arrives before the timeout. A browser receives all messages without pulling, followed by
// an empty MessageDispatch.
func (c *connection) pull(d *wire.MessagePull) error {
	k := c.consumer(d.ConsumerID)
	if k == nil {
		c.refusePull(d)
		return nil
	}
	wait := time.Duration(d.Timeout) * time.Millisecond
	switch {
	case d.Timeout < 0:
		wait = 0
	case d.Timeout == 0:
		wait = -1
	}
	none := &wire.MessageDispatch{ConsumerID: &k.id, Destination: toDestination(k.from)}
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.sub == nil {
		c.refusePull(d)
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
	if k.pullsOnlyIfAsked() {
		k.notePoll(wait)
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

// refusePull closes a consumer that has no subscription. After a reconnect, the Java client ignores the refusal of
// a restored consumer, and would wait forever for the reply to its pull.
func (c *connection) refusePull(d *wire.MessagePull) {
	if c.reconnected && d.ConsumerID != nil && !c.IsEnding() && !c.Skipped() { // the next connection restores a skipped consumer
		c.askToClose(d.ConsumerID, d.Destination)
	}
}

// askToClose asks the Java client to close a consumer, and ends a receive that waits.
func (c *connection) askToClose(id *wire.ConsumerID, from *wire.Destination) {
	c.send(&wire.ConsumerControl{ConsumerID: id, Close: true})
	c.send(&wire.MessageDispatch{ConsumerID: id, Destination: from}) // an open transaction postpones the close
}

// end closes a subscription and discards its queued deliveries. The application may have seen the
// messages up to the broker sequence last. The other prefetched messages go back to their queue
// unchanged.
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

// lastSeenDelivery converts the broker sequence that a client reports on close to the ID of the
// last delivery that it has seen. The client reports the highest sequence of all its sessions. That
// sequence may come from a node whose clock was ahead, in which case the result is
// broker.DeliveriesUnknown.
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

// decline leaves a message for other consumers because this client cannot receive it. If the
// consumer pulls, its last pull is repeated, because the client would otherwise wait forever.
func (k *consumer) decline(d *broker.Delivery, reason error) {
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.sub == nil {
		return // the message was delivered before the subscription was refused
	}
	k.sub.Decline(d, reason.Error())
	if k.pull != nil {
		_ = k.pull() // an error means that the consumer has closed
	}
}
