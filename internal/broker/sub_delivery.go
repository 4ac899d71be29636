package broker

import (
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Delivery is one message that is dispatched to one subscription. The Outlet keeps the Delivery
// for the acknowledgement. After writing the message, the Outlet may set Message to nil, so that
// unacknowledged deliveries do not keep bodies in memory.
type Delivery struct {
	ID          uint64 // unique and increasing within the connection
	Sub         *Subscription
	Message     *message.Message    // shared and read-only
	Destination message.Destination // the queue or topic that delivers the message; Message may have been sent to another destination
	First       bool                // the consumer's first message of this group (JMSXGroupFirstForConsumer)
	Redelivered bool                // the message may have been delivered before
	Inherited   bool                // only an earlier master or another broker may have delivered the message, and no delivery has failed
	Count       uint32              // failed deliveries before this one
	End         bool                // marks the end of a browse; Message is nil and needs no acknowledgement

	suspended bool // see Suspend; only the Outlet uses it

	remote *relaywire.Origin // set on an edge, where source and entry are nil
	source *source           // nil for a browser
	size   int64             // bytes that count against the connection's budget for unwritten deliveries
	entry  *queue.Entry
	topic  *counters // see topicCounters; may be nil
	tx     *Tx       // the open transaction that has acknowledged the delivery; guarded by Subscription.mu
	taken  bool      // acknowledged or returned; guarded by Subscription.mu

	counted bool // the client has reported a failure; guarded by Subscription.mu
	kept    bool // see Kept; guarded by Subscription.mu

	asSent    bool // see Addresses
	pinned    bool // see Pinned
	exclusive bool // the consumer was exclusive at the dispatch
	credited  bool // the dispatch took a credit of the prefetch

	priority uint8 // copied from Message, which the Outlet may clear

	attempts   uint32 // delayed redeliveries so far
	kilobytes  uint32 // size of a message that stays in memory for an advisory; see cost
	queueBytes int64  // the share of the message in maxQueueBytes; 0 if its queue had no such limit at the dispatch

	at int64 // time of the dispatch, in milliseconds since 1970
}

func (localSub) redeliveryDelay(d *Delivery) time.Duration {
	if d.attempts == 0 || d.source == nil {
		return 0
	}
	return time.Duration(d.source.box.policy().redeliveryDelay(d.attempts)) * time.Millisecond
}

func (localSub) storedNumber(d *Delivery) (queue, number uint64) {
	if d.source == nil || d.entry == nil || d.entry.Volatile {
		return 0, 0
	}
	return uint64(d.source.box.id), d.entry.Seq
}

func (localSub) written(d *Delivery) {
	n := d.size
	d.size = 0
	switch {
	case n == 0:
	case d.suspended:
		d.Sub.room.Release(n)
	default:
		d.Sub.conn.room.Empty(n)
	}
}

// Original returns the destination to which the message was first sent. That is Message.Original if
// it is set, or else Message.Destination if the delivery is a copy. Otherwise the result is
// zero.
func (d *Delivery) Original() message.Destination {
	o := d.Message.Original
	if o.IsZero() && (d.Message.Destination != d.Destination || d.asSent) {
		o = d.Message.Destination
	}
	return o
}

// Addresses returns the destination and the original destination for the headers of the message.
// They are Destination and Original, unless a virtual topic leaves the headers of its copies unchanged.
func (d *Delivery) Addresses() (destination, original message.Destination) {
	if d.asSent {
		return d.Message.Destination, d.Message.Original
	}
	return d.Destination, d.Original()
}

// address gives d.Message the headers of its copy. Migrations route by these headers, so they
// always see the queue.
func (d *Delivery) address(r *master) {
	d.Message = withoutRecordedTopics(d.Message)
	if d.Destination != d.Message.Destination {
		d.Message, d.asSent = r.addressed(d.Destination, d.Message, !d.Sub.conn.isTool())
	}
}

// destination returns the destination that a delivery of m reports. For a queue, that is the queue
// itself, wherever the message was sent.
func (b *mailbox) destination(m *message.Message) message.Destination {
	if !b.dest.Kind.IsTopic() {
		return b.dest
	}
	if b.durable == nil {
		return m.Destination
	}
	return b.subscribedTopic(m)
}

func (localSub) volatileNumber(d *Delivery) (queue, number uint64) {
	if d.source == nil || d.entry == nil || !d.entry.Volatile || d.source.box.id == 0 {
		return 0, 0
	}
	return uint64(d.source.box.id), d.entry.Sub
}

func (s localSub) prefetched() (queue, first, last uint64, err error) {
	box := s.storedMailbox()
	if box == nil {
		return 0, 0, 0, &Error{Kind: KindNotMaster, Op: "read a subscription", Detail: "the subscription is closed"}
	}
	var after store.Pos
	for left := s.spec.Prefetch; left > 0; {
		list, err := s.conn.r.cfg.Store.Load(box.id, after, left, 1<<20)
		if err != nil {
			return 0, 0, 0, storeError("read a subscription", err)
		}
		if len(list) == 0 {
			break
		}
		for i := range list {
			seq := uint64(list[i].Pos.Seq)
			if last = max(last, seq); first == 0 || seq < first {
				first = seq
			}
		}
		after, left = list[len(list)-1].Pos, left-len(list)
	}
	for lane := after.Lane + 1; first != 0 && box.hasPriorityLanes() && lane <= topPriority; lane++ {
		head, err := s.conn.r.cfg.Store.Load(box.id, store.Pos{Lane: lane}, 1, 1)
		if err != nil {
			return 0, 0, 0, storeError("read a subscription", err)
		}
		if len(head) == 0 {
			break
		}
		first, lane = min(first, uint64(head[0].Seq)), head[0].Lane
	}
	return uint64(box.id), first, last, nil
}

func (c *localConn) SortNotes(owner string, names []string) {
	ret := &c.r.retained
	ret.mu.Lock()
	defer ret.mu.Unlock()
	own := ret.notes[owner]
	position := func(name string) store.Pos {
		if e := own[name]; e != nil {
			return e.pos
		}
		return store.Pos{}
	}
	slices.SortStableFunc(names, func(a, b string) int {
		switch p, q := position(a), position(b); {
		case p.Less(q):
			return -1
		case q.Less(p):
			return 1
		}
		return 0
	})
}

// pinPrefix starts the key of a pin record.
//
// A pinned message does not expire, because its consumer must finish a protocol exchange that has
// already begun for the message. The pin is a record of the queueState with the key
// "p<lane>/<seq>". The record exists until the message leaves its queue. A master of an earlier
// version ignores the record.
const pinPrefix = "p"

func pinKey(p queue.Place) string { return pinPrefix + strings.TrimPrefix(delayKey(p), delayPrefix) }

func (localSub) pin(d *Delivery, done func(error)) {
	box, e := d.source.box, d.entry
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		state := &box.shard.r.retained.state
		if e.State() != queue.Gone && !e.Volatile {
			e.Expires, e.Pinned = 0, true
			state.set(box.id, pinKey(e.Place), "1")
		}
		state.whenLogged(func(err error) { done(storeError("pin a message", err)) })
	}})
}

// Pinned reports whether the message was pinned during an earlier delivery.
func (d *Delivery) Pinned() bool { return d.pinned }

// restorePin applies the stored pin to a message that was read from the store. The loader calls it.
func (b *mailbox) restorePin(e *queue.Entry) {
	state := &b.shard.r.retained.state
	if e.Expires == 0 {
		return
	}
	if state.get(b.id, pinKey(e.Place)) != "" {
		e.Expires, e.Pinned = 0, true
	}
}

// forgetPin deletes the pin of a message that has left its queue.
func (b *mailbox) forgetPin(e *queue.Entry) {
	if e.Pinned {
		b.shard.r.retained.state.set(b.id, pinKey(e.Place), "")
	}
}

// forgetPurgedPins is forgetPin for the messages of a purge, which need not be in memory.
func (b *mailbox) forgetPurgedPins() {
	b.shard.r.retained.state.clearIf(b.id, func(key string) bool {
		place, isPin := strings.CutPrefix(key, pinPrefix)
		_, seq, ok := parsePair(place, 8)
		return isPin && ok && seq <= b.intake.purged.Load()
	})
}

// maxSuspended is the number of suspended bytes at which dispatch to a subscription pauses.
const maxSuspended = 64 << 10

func (localSub) suspend(d *Delivery) {
	if d.size != 0 && !d.suspended {
		d.suspended = d.Sub.room.Suspend(d.size, d.Sub.conn.r.share(limits.DeliveryMemory))
	}
}

func (localSub) retained(d *Delivery) int {
	if d.source == nil || !d.entry.Volatile && !d.source.box.policy().Advise.Consumed {
		return 0
	}
	return d.Message.Size()
}

// An Unacked describes an outstanding delivery. A protocol uses it to find the deliveries that an
// acknowledgement covers.
type Unacked struct {
	ID       uint64 // the Delivery's ID
	Priority uint8  // the message's priority
	Retrying bool   // the client has reported a failure, and redelivers the message by itself
	At       int64  // time of the delivery, in milliseconds since 1970
}

// AppendUnacked appends the deliveries that Settle would take for the same range and transaction, in
// the order of their IDs. Deliveries that tx has already acknowledged are included. tx may be nil.
func (s *Subscription) AppendUnacked(list []Unacked, first, last uint64, tx *Tx) []Unacked {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.between(first, last) {
		if !d.taken && (d.tx == nil || d.tx == tx) && (!d.kept || first == last) {
			list = append(list, Unacked{ID: d.ID, Priority: d.priority, Retrying: d.counted, At: d.at})
		}
	}
	return list
}

// Holds reports whether a delivery is outstanding. An acknowledgement in a transaction that has not
// ended leaves it outstanding.
func (s *Subscription) Holds(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.between(id, id)
	return len(list) > 0 && !list[0].taken
}

func (s localSub) withdraw(id uint64) {
	var tx *Tx
	s.mu.Lock()
	if list := s.between(id, id); len(list) > 0 {
		tx = list[0].tx
	}
	s.mu.Unlock()
	if tx == nil {
		return
	}
	var found *ackSet
	tx.mu.Lock()
	for i, a := range slices.Backward(tx.acks) {
		if len(a.held) == 1 && a.held[0].Sub == s.Subscription && a.held[0].ID == id {
			found, tx.acks = a, slices.Delete(tx.acks, i, i+1)
			break
		}
	}
	tx.mu.Unlock()
	if found != nil {
		found.undo(lostAck)
	}
}

// An unacknowledged delivery takes memory even if its message is not in memory. The prefetch does
// not bound the number of such deliveries: an OpenWire client regains credit by reporting messages
// as delivered, and any client can ask for a huge prefetch. The unacknowledged deliveries of a
// connection therefore have a budget in bytes.
const (
	// freeUnacked is how many bytes of each consumer's unacknowledged deliveries do not count
	// toward the budget. It covers the largest default prefetch, so that dispatch to a consumer
	// that acknowledges in batches never pauses.
	freeUnacked = 32768 * ackBytes
)

// cost returns the bytes that an unacknowledged delivery counts toward its connection's budget.
func (d *Delivery) cost() int64 { return ackBytes + int64(d.kilobytes)<<10 }

// countUnacked adds bytes, which may be negative, to the unacknowledged deliveries of a subscription.
// mu is held.
func (s *Subscription) countUnacked(bytes int64) {
	before := max(s.unackedBytes-freeUnacked, 0)
	s.unackedBytes += bytes
	change := max(s.unackedBytes-freeUnacked, 0) - before
	if change == 0 || s.room == nil {
		return
	}
	c, limit := s.conn, s.conn.r.unackedLimit()
	switch total := c.unackedBytes.Add(change); {
	case change > 0 && total >= limit:
		s.room.Pause(true)
	case change < 0 && total-change >= limit && (total < limit || s.unackedBytes <= freeUnacked):
		c.r.wg.Go(c.resumeConsumers) // in a new goroutine, because resumeConsumers takes the locks of the subscriptions
	}
}

func (r *master) unackedLimit() int64 {
	return max(r.share(limits.DeliveryMemory), r.cfg.Limits.Transaction)
}

// resumeConsumers resumes dispatch to each paused subscription that is within the budget for
// unacknowledged deliveries again.
func (c *localConn) resumeConsumers() {
	for _, s := range c.subscriptions() {
		s.mu.Lock()
		resumes := s.room.Paused() && (s.unackedBytes <= freeUnacked || c.unackedBytes.Load() < c.r.unackedLimit())
		if resumes {
			s.room.Pause(false)
		}
		s.mu.Unlock()
		if resumes {
			s.reopened()
		}
	}
}

// warnIfPaused logs a warning if dispatch to the subscription is paused by the budget for
// unacknowledged deliveries.
func (s *Subscription) warnIfPaused() {
	if r := s.conn.r; s.room.Paused() && r.usage.shouldLog("unacknowledged") {
		r.cfg.Logger.Warn("Dispatch to a consumer pauses until it acknowledges messages: the unacknowledged deliveries of its connection have reached their memory limit; increase transactionLimit to allow more",
			"destination", s.spec.Destination.String(), "remote", s.conn.info.Remote, "unacknowledged", s.Outstanding(), "limit", r.unackedLimit())
	}
}
