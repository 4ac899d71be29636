package amqp

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/message"
)

// A consumer is a link on which the client gets messages. What the broker delivers waits in its queue
// until the link has credit and the session a window.
type consumer struct {
	s       *session
	handle  uint32
	peer    uint32 // the client's handle
	from    message.Destination
	name    string
	conn    *broker.Conn        // its line of requests
	temp    message.Destination // that ends with the link; zero: none
	durable bool
	group   string // that the subscription belongs to if it is shared, see broker.Spec
	browser bool
	settled bool // what is written is settled
	largest uint64
	outcome wire.State // of what the client settles without one; nil: released
	line    duplex.Line

	// calls is held during calls of sub that settle or close, of which the broker takes one at a time.
	calls sync.Mutex
	last  int64 // the last delivery that the client has settled
	over  bool  // sub is closed

	asking sync.Mutex // held while the broker is asked, so that the last question is that of the last credit

	// Guarded by conversation.mu.
	sub      *broker.Subscription // nil until Subscribe has returned
	failed   bool                 // it has, with an error
	leaving  func(error)          // what follows the end of sub, for a link that has ended before
	closed   bool
	queue    []*broker.Delivery
	listed   bool                      // it is in session.ready
	count    uint32                    // messages sent [AMQP 2.6.7]
	sending  bool                      // the last of them has not gone whole
	limit    uint32                    // up to which one the client has given credit
	draining bool                      // the client wants what is there, and its credit back
	dry      bool                      // there was no more
	asked    uint64                    // counts the questions to the broker
	due      int                       // messages of the last question that have not come
	lasting  bool                      // that question has no end: all of due comes some day
	thirsty  bool                      // the client has credit for more than that
	late     bool                      // the broker is about to be asked: too much has come, or all that was due
	waits    bool                      // it is in conversation.mu.waiting
	stalled  bool                      // it is in session.stalled
	declined bool                      // a message above its max-message-size was logged
	used     usage                     // its unsettled deliveries outside transactions
	taking   int                       // goroutines that return unsent deliveries to their queue
	txs      map[*transaction]struct{} // that have outcomes of its deliveries, until their discharge is answered
	spared   map[place]struct{}
}

// consume makes a link on which the client gets messages.
func (s *session) consume(a *wire.Attach) {
	c, b := s.c, s.answer(a)
	k := &consumer{
		s: s, handle: b.Handle, peer: a.Handle, name: a.Name, conn: c.bc.Session(), last: broker.NothingDelivered,
		settled: a.SndSettleMode.Or(wire.SendMixed) == wire.SendSettled, largest: a.MaxMessageSize.Or(0),
	}
	spec, source, err := k.specify(a)
	if err != nil {
		c.dropTemp(k.temp)
		s.refuse(a, b, err)
		return
	}
	k.from = spec.Destination
	s.add(a.Handle, k)
	c.Turns.Do(&k.line, 0, func() { k.subscribe(a, b, spec, source) })
}

// subscribe begins the subscription, and answers the Attach by b.
func (k *consumer) subscribe(a, b *wire.Attach, spec broker.Spec, source *wire.Source) {
	sub, err := k.conn.Subscribe(spec)
	if err != nil {
		source = nil
	}
	b.Source = source
	b.OfferedCapabilities = offered(a.DesiredCapabilities, sharedSubscriptions)
	c := k.s.c
	c.mu.Lock()
	k.sub, k.failed = sub, err != nil
	leaving := k.leaving
	if err != nil && (leaving == nil || silent(err)) {
		c.mu.Unlock()
		k.s.refuse(a, b, err)
		c.dropTemp(k.temp)
		return
	}
	c.out.add(item{session: k.s, body: b})
	k.awake()
	c.mu.Unlock()
	switch {
	case leaving == nil:
		k.demand()
	case err != nil:
		c.dropTemp(k.temp)
		leaving(nil)
	default:
		k.end(leaving)
	}
}

// Deliver takes a message from the broker. It does not block.
func (c *conversation) Deliver(d *broker.Delivery) {
	k := d.Sub.Value().(*consumer)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case d.End:
		k.dry = true
		k.drained()
	case k.closed || c.Broken:
		d.Written()
	default:
		k.queue = append(k.queue, d)
		if k.s.window == 0 || len(k.queue) > k.credit() {
			d.Suspend()
		}
		k.due = max(k.due-1, 0)
		k.awake()
		if !k.browser && !k.late && (len(k.queue) > k.credit() || k.thirsty && k.due == 0) {
			k.late = true
			c.Work.Go(k.demand)
		}
	}
}

// credit is how many messages the client takes now. mu is held.
func (k *consumer) credit() int { return int(max(int32(k.limit-k.count), 0)) }

// awake has the writer look at the consumer, if it has something to send and may. mu is held.
func (k *consumer) awake() {
	if len(k.queue) == 0 || k.credit() == 0 || k.sub == nil || k.closed {
		return
	}
	if !k.listed {
		k.listed = true
		k.s.ready = append(k.s.ready, k)
	}
	k.s.awake()
}

// flow takes the client's credit.
func (k *consumer) flow(f *wire.Flow) {
	if tx, _ := f.Properties.Get("txn-id"); tx != nil { // [AMQP 4.4.3]
		k.s.dismiss(k.peer, k, problem(wire.NotImplemented, "a flow cannot name a transaction; give the outcome of each message in the transaction instead"))
		return
	}
	c := k.s.c
	c.mu.Lock()
	k.limit = f.DeliveryCount.Or(0) + min(f.LinkCredit.Or(0), math.MaxInt32)
	k.draining = f.Drain
	if !k.browser {
		k.dry = false
	} else {
		k.suspendFrom(k.credit())
	}
	k.awake()
	if f.Echo && !f.Drain {
		k.tell()
	}
	c.mu.Unlock()
	k.demand()
}

// demand asks the broker for as many messages as the client has credit for. What was delivered for a credit that
// the client has taken back returns to its place.
func (k *consumer) demand() {
	k.asking.Lock() // until all is on its way back: what the client has credit for next must not overtake it
	defer k.asking.Unlock()
	extra := k.ask()
	if len(extra) == 0 {
		return
	}
	for _, d := range extra {
		d.Written()
		k.settle(d.ID, d.ID, broker.Outcome{Result: broker.Unread}, nil, nil)
	}
	k.taken()
}

// taken notes that something has returned. Until then the client settles no ranges: it might be within.
func (k *consumer) taken() {
	k.s.c.mu.Lock()
	defer k.s.c.mu.Unlock()
	k.taking--
}

// ask asks the broker, and returns what the client has no credit for. asking is held.
func (k *consumer) ask() (extra []*broker.Delivery) {
	c := k.s.c
	c.mu.Lock()
	k.late = false
	sub := k.sub
	if sub == nil || k.closed {
		c.mu.Unlock()
		return nil
	}
	if k.browser {
		k.drained()
		prefetch := min(k.credit(), max(k.s.frames(), 1), atOnce)
		c.mu.Unlock()
		sub.SetPrefetch(prefetch)
		return nil
	}
	more := k.credit() - len(k.queue)
	if more < 0 {
		at := len(k.queue) + more
		extra, k.queue = k.queue[at:], k.queue[:at:at]
		k.taking++
		more = 0
	}
	if k.lasting && k.due > 0 && more >= k.due && !k.draining && !k.overBytes() {
		k.thirsty = more > k.due // a question now would add to what is on its way
		c.mu.Unlock()
		return nil
	}
	wanted, full := more, false
	if more = min(more, k.room()); more == 0 && wanted > 0 {
		full = k.await()
	}
	allowed := more
	more = k.withinWindow(more)
	k.asked++
	asked, drain := k.asked, k.draining
	k.due, k.lasting, k.thirsty = more, !drain, wanted > more && more > 0
	if allowed == 0 {
		k.dry = k.draining
		k.drained()
	}
	c.mu.Unlock()
	if full {
		c.opt.Logger.Warn("An AMQP client gets no more messages until it settles some", "client", c.clientID, "remote", c.remote,
			"unsettled", c.opt.Unsettled, "bytes", c.opt.UnsettledBytes)
	}
	empty := func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case k.asked != asked:
			return
		case drain:
			k.dry = true
			k.drained()
		default: // the queue was deleted at this moment, and is made anew
			time.AfterFunc(again, k.demand)
		}
		k.due = 0
	}
	wait := forever
	if drain {
		wait = 0
	}
	_ = sub.Flow(more, wait, empty) // an error says that the subscription has ended
	return extra
}

const (
	forever time.Duration = -1
	again                 = 100 * time.Millisecond // between two questions to a queue that is being made
)

// drained gives the client its credit back if it has got all that there was [AMQP 2.6.7]. mu is held.
func (k *consumer) drained() {
	if !k.draining || k.closed || k.sending || k.credit() > 0 && (len(k.queue) > 0 || !k.dry) {
		return
	}
	k.tell()
	k.draining = false
}

// tell sends the client the state of the link. One that is drained has no credit left. mu is held.
func (k *consumer) tell() {
	if k.draining && k.credit() > 0 {
		k.count = k.limit
	}
	k.s.c.out.add(item{session: k.s, body: &wire.Flow{
		Handle: wire.Some(k.handle), DeliveryCount: wire.Some(k.count), LinkCredit: wire.Some(uint32(k.credit())),
		Available: wire.Some(uint32(len(k.queue))), Drain: k.draining,
	}})
}

func (k *consumer) number() uint32         { return k.handle }
func (k *consumer) requests() *broker.Conn { return k.conn }

// detach ends the subscription at once, so that its unsettled messages return to their queue. A transaction
// keeps the messages that have an outcome in it.
func (k *consumer) detach(closed bool, done func()) {
	c := k.s.c
	answer := func() {
		c.mu.Lock()
		k.forgetAll(true)
		c.mu.Unlock()
		done()
	}
	ended := newBarrier(func() {
		if !closed || !k.durable {
			answer()
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.spawn(func() { k.unsubscribe(answer) })
	})
	c.mu.Lock()
	k.closed = true
	for _, d := range k.queue {
		d.Written()
	}
	k.queue = nil
	if rest := k.s.rest; rest != nil && rest.consumer == k {
		rest.delivery.Written()
		k.s.rest = nil
	}
	if k.stalled {
		k.s.stalled = slices.DeleteFunc(k.s.stalled, func(other *consumer) bool { return other == k })
	}
	k.forgetAll(false)
	for t := range k.txs {
		t.by.precede(ended) // its discharge may be under way
	}
	sub, failed := k.sub, k.failed
	if sub == nil && !failed { // the answer to the Attach goes before that to the Detach
		k.leaving = ended.completed
	}
	c.mu.Unlock()
	switch {
	case failed:
		ended.done()
	case sub != nil:
		k.end(ended.completed)
	}
}

// forgetAll removes the deliveries of the link from its session. Those in a transaction are removed
// only if staged is true. mu is held.
func (k *consumer) forgetAll(staged bool) {
	if k.used.count > 0 || staged && len(k.txs) > 0 {
		for _, u := range k.s.unsettled {
			if u.consumer == k && (staged || u.tx == nil) {
				k.s.forget(u)
			}
		}
	}
	k.s.c.relieve()
}

// unsubscribe deletes the durable subscription of the link. A shared one stays while it has other links.
func (k *consumer) unsubscribe(done func()) {
	client, name := k.s.c.clientID, k.name
	if k.group != "" {
		client, name = k.group, subscriptionOf(name)
	}
	k.conn.RemoveDurable(client, name, func(err error) {
		if err == nil || !silent(err) {
			done()
		}
	})
}

// end ends the subscription. What the client had returns as if nothing had happened, but for what came before the last
// message that it has settled: that it has seen.
func (k *consumer) end(done func(error)) {
	ended := newBarrier(func() { done(nil) })
	ended.add()
	k.calls.Lock()
	k.over = true
	k.sub.CloseAfter(k.last, ended.completed)
	k.calls.Unlock()
	k.s.c.dropTemp(k.temp)
	k.s.c.deleteDropped()
	ended.done()
}
