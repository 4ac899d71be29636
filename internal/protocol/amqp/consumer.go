package amqp

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/ordered"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// A consumer is a link on which the client receives messages. Deliveries from the broker wait in
// the consumer's queue until the link has credit and the session window is open.
type consumer struct {
	s              *session
	handle         uint32
	remoteHandle   uint32 // the client's handle
	dest           message.Destination
	name           string              // of the link; after the Attach, of its subscription if it has one
	conn           brokerConn          // the link's own request queue in the broker
	temp           message.Destination // temporary destination that is deleted with the link, or zero
	durable        bool
	group          string // group of a shared subscription; see broker.Spec
	browser        bool
	presettled     bool // deliveries are sent settled
	maxMessageSize uint64
	defaultOutcome wire.State // applies if the client settles without an outcome; nil means released
	line           duplex.Line

	// subMu serializes the calls that settle deliveries or close sub, because the broker allows
	// only one such call at a time.
	subMu       sync.Mutex
	lastSettled int64 // highest delivery number that the client has settled
	subClosed   bool  // sub is closed

	demandMu sync.Mutex // held during a request for messages, so the latest request reflects the latest credit

	// Guarded by connection.mu.
	sub             broker.Subscription // nil until Subscribe has returned
	failed          bool                // Subscribe returned an error
	onSubClosed     func(error)         // set if the link ended before Subscribe returned; called when sub has ended
	closed          bool
	detached        bool // the Detach has been answered
	onlyPrefetched  bool // the application has seen no unsettled delivery; constant once closed is set
	queue           []*broker.Delivery
	scheduled       bool                      // the consumer is in session.ready
	count           uint32                    // delivery-count: messages sent [AMQP 2.6.7]
	sending         bool                      // the last message is only partly sent
	limit           uint32                    // delivery-count at which the credit runs out
	draining        bool                      // the client has set the drain flag
	exhausted       bool                      // the broker had no more messages
	requestSeq      uint64                    // number of requests for messages so far
	outstanding     int                       // messages of the latest request that have not arrived
	openEnded       bool                      // the latest request has no timeout
	extraCredit     bool                      // the client has credit beyond the latest request
	demandScheduled bool                      // a call of demand is pending, because the deliveries exceed the credit or all requested messages have arrived
	paused          bool                      // the consumer is in connection.mu.paused
	stalled         bool                      // the consumer is in session.stalled
	oversizeLogged  bool                      // a message above max-message-size has been logged
	unsettled       ordered.List[*unsettled]  // its part of session.unsettled
	used            int                       // unsettled deliveries outside transactions
	returning       int                       // goroutines that are returning unsent deliveries to their queue
	recalling       bool                      // the broker has not yet confirmed the return of excess deliveries
	late            []*broker.Delivery        // deliveries that were in transit at that return; they return too
	txs             map[*transaction]struct{} // transactions with outcomes for this link's deliveries, until the discharge is answered
	unflagged       map[messageRef]struct{}
}

// attachConsumer creates a link on which the client receives messages.
func (s *session) attachConsumer(a *wire.Attach) {
	c, b := s.c, s.attachReply(a)
	k := &consumer{
		s: s, handle: b.Handle, remoteHandle: a.Handle, name: a.Name, conn: c.bc.Session(), lastSettled: broker.NothingDelivered,
		presettled: a.SndSettleMode.Or(wire.SendMixed) == wire.SendSettled, maxMessageSize: a.MaxMessageSize.Or(0),
	}
	spec, source, err := k.subscriptionSpec(a)
	if err != nil {
		c.dropTemp(k.temp)
		s.refuseLink(a, b, err)
		return
	}
	if spec.IsDurable() {
		if err := c.checkDurable(); err != nil {
			c.fail(err)
			return
		}
	}
	k.dest, k.name = spec.Destination, cmp.Or(spec.DurableName, truncate(k.name, maxKeptText))
	s.addLink(a.Handle, k)
	c.Turns.Do(&k.line, 0, func() { k.subscribe(a, b, spec, source) })
}

// subscribe creates the subscription and sends b as the reply to the Attach a.
func (k *consumer) subscribe(a, b *wire.Attach, spec broker.Spec, source *wire.Source) {
	sub, err := k.conn.Subscribe(spec)
	if err != nil {
		source = nil
	}
	b.Source = source
	b.OfferedCapabilities = supportedCapabilities(a.DesiredCapabilities, sharedSubscriptions)
	c := k.s.c
	c.mu.Lock()
	k.sub, k.failed = sub, err != nil
	onSubClosed := k.onSubClosed
	if err != nil && (onSubClosed == nil || mustNotReply(err)) {
		c.mu.Unlock()
		k.s.refuseLink(a, b, err)
		c.dropTemp(k.temp)
		return
	}
	c.out.add(item{session: k.s, body: b})
	k.schedule()
	c.mu.Unlock()
	switch {
	case onSubClosed == nil:
		k.demand()
	case err != nil:
		c.dropTemp(k.temp)
		onSubClosed(nil)
	default:
		k.end(onSubClosed)
	}
}

// Deliver queues a message from the broker for its consumer. It does not block.
func (c *connection) Deliver(d *broker.Delivery) {
	k := d.Sub.Value().(*consumer)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case d.End:
		k.exhausted = true
		k.finishDrain()
	case k.closed || c.Broken:
		d.Written()
	case k.recalling || len(k.late) > 0:
		d.Suspend()
		k.late = append(k.late, d)
	default:
		k.queue = append(k.queue, d)
		if k.s.window == 0 || len(k.queue) > k.credit() {
			d.Suspend()
		}
		k.outstanding = max(k.outstanding-1, 0)
		k.schedule()
		if !k.browser && !k.demandScheduled && (len(k.queue) > k.credit() || k.extraCredit && k.outstanding == 0) {
			k.demandScheduled = true
			c.Work.Go(k.demand)
		}
	}
}

// credit returns the remaining link credit. mu is held.
func (k *consumer) credit() int { return int(max(int32(k.limit-k.count), 0)) }

// schedule hands the consumer to the writer if the consumer has both queued deliveries and credit.
// mu is held.
func (k *consumer) schedule() {
	if len(k.queue) == 0 || k.credit() == 0 || k.sub == nil || k.closed {
		return
	}
	if !k.scheduled {
		k.scheduled = true
		k.s.ready = append(k.s.ready, k)
	}
	k.s.schedule()
}

// flow updates the link credit from the client's Flow.
func (k *consumer) flow(f *wire.Flow) {
	if tx, _ := f.Properties.Get("txn-id"); tx != nil { // [AMQP 4.4.3]
		k.s.forceDetach(k.remoteHandle, k, newError(wire.NotImplemented, "transactional acquisition is not supported: remove txn-id from the flow, and settle each message with a transactional state instead"))
		return
	}
	c := k.s.c
	c.mu.Lock()
	k.limit = f.DeliveryCount.Or(0) + min(f.LinkCredit.Or(0), math.MaxInt32)
	k.draining = f.Drain
	if !k.browser {
		k.exhausted = false
	} else {
		k.suspendFrom(k.credit())
	}
	k.schedule()
	if f.Echo && !f.Drain {
		k.sendFlow()
	}
	c.mu.Unlock()
	k.demand()
}

// demand requests as many messages from the broker as the client has credit for. If the client has
// reduced its credit, the excess deliveries return to their positions in the queue.
func (k *consumer) demand() {
	k.demandMu.Lock()
	defer k.demandMu.Unlock()
	extra := k.requestMessages()
	if len(extra) == 0 {
		return
	}
	returned := newBarrier(k.finishRecall)
	for _, d := range extra {
		d.Written()
		returned.add()
		if !k.settle(d.ID, d.ID, broker.Outcome{Result: broker.Unread}, nil, func(error) { returned.done() }) {
			returned.done()
		}
	}
	k.finishReturn()
	returned.done()
}

// finishRecall resumes the requests for messages, now that no delivery can overtake the returned ones.
func (k *consumer) finishRecall() {
	c := k.s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	k.recalling = false
	c.spawn(k.demand)
}

// finishReturn records that a goroutine has finished returning unsent deliveries. While a return is
// in progress, deliveries are settled one by one, because a range could include the deliveries
// being returned.
func (k *consumer) finishReturn() {
	k.s.c.mu.Lock()
	defer k.s.c.mu.Unlock()
	k.returning--
}

// requestMessages requests messages from the broker. It returns the queued deliveries that exceed
// the client's credit. demandMu is held.
func (k *consumer) requestMessages() (extra []*broker.Delivery) {
	c := k.s.c
	c.mu.Lock()
	k.demandScheduled = false
	sub := k.sub
	if sub == nil || k.closed || k.recalling {
		c.mu.Unlock()
		return nil
	}
	if len(k.late) > 0 {
		extra, k.late, k.recalling = k.late, nil, true
		k.returning++
		c.mu.Unlock()
		return extra
	}
	if k.browser {
		k.finishDrain()
		prefetch := min(k.credit(), max(k.s.windowSize(), 1), maxBatch)
		c.mu.Unlock()
		sub.SetPrefetch(prefetch)
		return nil
	}
	more := k.credit() - len(k.queue)
	if more < 0 {
		at := len(k.queue) + more
		extra, k.queue, k.recalling = k.queue[at:], k.queue[:at:at], true
		k.returning++
		more = 0
	}
	coveredByOpenRequest := k.openEnded && k.outstanding > 0 && more >= k.outstanding
	if coveredByOpenRequest && !k.draining {
		k.extraCredit = more > k.outstanding // a new request would add to the deliveries already in transit
		c.mu.Unlock()
		return nil
	}
	wanted, full := more, false
	if more = min(more, k.allowance()); more == 0 && wanted > 0 {
		full = k.pause()
	}
	allowed := more
	more = k.withinWindow(more)
	k.requestSeq++
	seq, drain := k.requestSeq, k.draining
	k.outstanding, k.openEnded, k.extraCredit = more, !drain, wanted > more && more > 0
	if allowed == 0 {
		k.exhausted = k.draining
		k.finishDrain()
	}
	c.mu.Unlock()
	if full {
		c.opt.Logger.Warn("Pausing delivery to an AMQP client until it settles some of its messages", "client", c.clientID, "remote", c.remote, "unsettled", c.opt.Unsettled)
	}
	empty := func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case k.requestSeq != seq:
			return
		case drain:
			k.exhausted = true
			k.finishDrain()
		default: // the queue was just deleted and is being recreated
			time.AfterFunc(retryDelay, k.demand)
		}
		k.outstanding = 0
	}
	wait := noTimeout
	if drain {
		wait = 0
	}
	_ = sub.Flow(more, wait, empty) // an error means that the subscription has ended
	return extra
}

const (
	noTimeout  time.Duration = -1
	retryDelay               = 100 * time.Millisecond // between requests to a queue that is being recreated
)

// finishDrain answers a drain request once the credit is used up or all available messages are sent
// [AMQP 2.6.7]. mu is held.
func (k *consumer) finishDrain() {
	if !k.draining || k.closed || k.sending || k.credit() > 0 && (len(k.queue) > 0 || !k.exhausted) {
		return
	}
	k.sendFlow()
	k.draining = false
}

// sendFlow sends the link state to the client. During a drain, it first consumes the remaining
// credit. mu is held.
func (k *consumer) sendFlow() {
	if k.draining && k.credit() > 0 {
		k.count = k.limit
	}
	k.s.c.out.add(item{session: k.s, body: &wire.Flow{
		Handle: wire.Some(k.handle), DeliveryCount: wire.Some(k.count), LinkCredit: wire.Some(uint32(k.credit())),
		Available: wire.Some(uint32(len(k.queue))), Drain: k.draining,
	}})
}

func (k *consumer) localHandle() uint32      { return k.handle }
func (k *consumer) requestQueue() brokerConn { return k.conn }

// detach ends the subscription at once, so that its unsettled messages return to their queue. A
// message that has an outcome in an open transaction stays reserved until the transaction is
// discharged.
func (k *consumer) detach(closed bool, done func(error)) {
	c := k.s.c
	answer := func(refused error) {
		c.mu.Lock()
		k.detached = true
		k.forgetAll()
		c.mu.Unlock()
		done(refused)
	}
	ended := newBarrier(func() {
		if !closed || !k.durable {
			answer(nil)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		shares := k.group != "" && (k.sub == nil || !k.sub.Spec().Exclusive)
		c.spawn(func() { k.unsubscribe(shares, answer) })
	})
	c.mu.Lock()
	k.closed = true
	for _, d := range append(k.queue, k.late...) {
		d.Written()
	}
	k.queue, k.late = nil, nil
	if rest := k.s.partial; rest != nil && rest.consumer == k {
		c.out.abandon(k.s, rest)
		k.s.partial = nil
		k.s.schedule() // other consumers may have waited behind the message
	}
	if k.stalled {
		k.s.stalled = slices.DeleteFunc(k.s.stalled, func(other *consumer) bool { return other == k })
	}
	if k.scheduled { // the writer does not visit a session whose window is closed
		k.s.ready = slices.DeleteFunc(k.s.ready, func(other *consumer) bool { return other == k })
	}
	k.forgetAll()
	for t := range k.txs {
		t.controlLink.awaitOutcomes(ended) // the discharge may be in progress
	}
	sub, failed := k.sub, k.failed
	if sub == nil && !failed { // the reply to the Attach must precede the reply to the Detach
		k.onSubClosed = ended.completed
	}
	c.mu.Unlock()
	switch {
	case failed:
		ended.done()
	case sub != nil:
		k.end(ended.completed)
	}
}

// forgetAll removes the link's unsettled deliveries from its session, except those that have an
// outcome in an open transaction. mu is held.
func (k *consumer) forgetAll() {
	for _, u := range k.unsettled.Slice() {
		if u.tx == nil {
			k.s.forget(u)
			k.s.returned.include(u.id)
		}
	}
	k.s.c.resumeConsumers()
}

// unsubscribe deletes the durable subscription of the link. A shared subscription is kept while it
// has other links, which is no error for a link that shares it.
func (k *consumer) unsubscribe(shares bool, done func(error)) {
	client, name := k.s.c.clientID, k.name
	if k.group != "" {
		client, name = k.group, subscriptionOf(name)
	}
	k.conn.RemoveDurable(client, name, func(err error) {
		switch {
		case err == nil, broker.KindOf(err) == broker.KindNotFound, shares && broker.KindOf(err) == broker.KindInUse:
			done(nil)
		case !mustNotReply(err):
			done(err)
		}
	})
}

// end closes the subscription. Unsettled deliveries return to the queue with the redelivered flag,
// and do not count as failed.
//
// In two cases, the application cannot have seen the deliveries after the last settled one, so they
// return unchanged. A presettled link has not sent them. Qpid JMS delays its Detach until it has settled
// every message that the application has received, and does not release the prefetched ones. Its End
// gives no such assurance.
func (k *consumer) end(done func(error)) {
	ended := newBarrier(func() { done(nil) })
	ended.add()
	k.subMu.Lock()
	k.subClosed = true
	if k.presettled || k.onlyPrefetched {
		k.sub.CloseAfter(k.lastSettled, ended.completed)
	} else {
		k.sub.Close(ended.completed)
	}
	k.subMu.Unlock()
	k.s.c.dropTemp(k.temp)
	k.s.c.deleteDropped()
	ended.done()
}
