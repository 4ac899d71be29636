package broker

import (
	"sync/atomic"
	"time"
)

// A subImpl executes the requests of a Subscription and its deliveries. It is a localSub on the
// master, and an edgeSub on an edge. Both use the Subscription's list of outstanding deliveries.
type subImpl interface {
	connection() *Conn
	id() string
	settleRange(first, last uint64, how Outcome, tx *Tx, done func(error))
	decline(d *Delivery, cause string)
	withdraw(id uint64)
	setPrefetch(n int)
	prefetched() (queue, first, last uint64, err error)
	setNoLocal(on bool)
	close(done func(error))
	closeAfter(last int64, done func(error))
	requestCredit(op string, n int, wait time.Duration, empty func(), again bool) error
	// settleThrough settles the deliveries from first to d, which must be outstanding.
	settleThrough(op string, first uint64, d *Delivery, how Outcome, tx *Tx, done func(error))
	// refuse calls done with err when the earlier requests are complete.
	refuse(op string, err error, done func(error))

	written(d *Delivery)
	suspend(d *Delivery)
	retained(d *Delivery) int
	pin(d *Delivery, done func(error))
	storedNumber(d *Delivery) (queue, number uint64)
	volatileNumber(d *Delivery) (queue, number uint64)
	redeliveryDelay(d *Delivery) time.Duration
}

type localSub struct{ *Subscription }

// newLocalSub completes a subscription of the master.
func newLocalSub(s *Subscription) *Subscription {
	s.impl, s.serial = localSub{s}, lastSubSerial.Add(1)
	return s
}

var lastSubSerial atomic.Uint64

func (s localSub) connection() *Conn { return s.conn.public() }

// Conn returns the connection of the subscription.
func (s *Subscription) Conn() *Conn { return s.impl.connection() }

// ID returns the subscription's id, which is unique in the cluster.
func (s *Subscription) ID() string { return s.impl.id() }

// Ack acknowledges d. With cumulative, it also acknowledges every earlier outstanding delivery of
// the subscription. The consumer may receive the next message at once.
//
// done may be nil. It is called in request order, after a majority has logged the removal of the
// persistent messages. With tx, the acknowledgement joins the transaction, and done reports only
// that. The error has KindNotFound if d is not outstanding, and KindInUse if another transaction
// holds d.
func (s *Subscription) Ack(d *Delivery, cumulative bool, tx *Tx, done func(error)) {
	s.settleOne("ack", d, cumulative, Outcome{}, tx, done)
}

// Pull requests one message for a subscription without a prefetch. Either one delivery follows, or
// empty is called. empty runs on a goroutine of the broker and must not block.
//
// If wait is positive, empty is called when no message has arrived within that time. If wait is 0,
// empty is called as soon as the broker finds no message in memory or in the store. If wait is
// negative, empty is never called. While a Pull is pending, another Pull fails with KindInUse.
func (s *Subscription) Pull(wait time.Duration, empty func()) error {
	return s.impl.requestCredit("pull", 1, wait, empty, false)
}

// Flow grants credit for n messages in addition to the prefetch. It cancels the remaining credit of
// an earlier Flow or Pull, whose empty is then not called. wait works as in Pull: if fewer than n
// messages arrive in time, the remaining credit is canceled and empty is called.
func (s *Subscription) Flow(n int, wait time.Duration, empty func()) error {
	s.turns.end() // empty must follow the deliveries
	return s.impl.requestCredit("flow", n, wait, empty, true)
}

func (s *Subscription) settleOne(name string, d *Delivery, cumulative bool, how Outcome, tx *Tx, done func(error)) {
	if d == nil || d.Sub != s {
		s.impl.refuse(name, s.notOutstandingError(name), done)
		return
	}
	first := d.ID
	if cumulative {
		first = 0
	}
	s.impl.settleThrough(name, first, d, how, tx, done)
}

// Settle applies an outcome to the deliveries with IDs from first to last. A first of 0 means the
// oldest outstanding delivery. Deliveries that are already settled are skipped. A range without an
// outstanding delivery is not an error, because a client may acknowledge a message after it was
// requeued. done may be nil, and is called in request order. For Consumed, it is called after a
// majority has logged the removal of the persistent messages.
//
// With tx, the outcome takes effect at the commit. Until then the deliveries stay outstanding, but
// their prefetch credit is returned. In a transaction, a range without an outstanding delivery
// makes the commit fail, because another consumer may receive the messages. Received, Retrying and
// Kept take effect at once and are never part of a transaction.
func (s *Subscription) Settle(first, last uint64, how Outcome, tx *Tx, done func(error)) {
	s.impl.settleRange(first, last, how, tx, done)
}

// Decline settles a delivery that is too large for its client. The message returns to its queue or
// durable subscription without being marked as redelivered, and other consumers can take it. This
// consumer is not offered the message again. A non-durable topic subscription has no other
// consumer, so its copy is dropped and counted as ReasonSkipped with the given cause. A bridge's
// subscription dead-letters a message that has a list of topics.
//
// Decline counts as a call of Settle. The Outlet must still call Written.
func (s *Subscription) Decline(d *Delivery, cause string) { s.impl.decline(d, cause) }

// Withdraw takes the acknowledgement of a single delivery out of its open transaction, so that Settle
// can give the delivery another outcome. It does nothing if there is no such acknowledgement.
// The subscription must have Spec.Redelivers.
func (s *Subscription) Withdraw(id uint64) { s.impl.withdraw(id) }

// SetPrefetch changes the limit on outstanding deliveries. A consumer above the new limit receives
// nothing until it has settled enough deliveries. With 0, the consumer receives only the messages
// that Pull and Flow request.
func (s *Subscription) SetPrefetch(n int) { s.impl.setPrefetch(n) }

// Prefetched returns the range of sequence numbers (see Delivery.Number) of the subscription's n
// oldest stored messages, where n is its prefetch. An earlier consumer may have received these
// messages. first and last are 0 if no message is stored. Prefetched reads from the store, and
// fails unless the subscription is attached to one queue or durable subscription. With priorities,
// the range covers the next n messages and begins at the oldest message of any priority.
func (s *Subscription) Prefetched() (queue, first, last uint64, err error) {
	return s.impl.prefetched()
}

// SetNoLocal sets whether a durable subscription, or a queue of a virtual topic, omits the messages
// that the consumer's own client sends. The pending messages are kept. The setting is not stored,
// so the caller must repeat the call whenever it subscribes.
func (s *Subscription) SetNoLocal(on bool) { s.impl.setNoLocal(on) }

// Close ends the subscription. Unacknowledged messages return to their places in the queue, with
// the redelivered flag and an unchanged count. done may be nil, and is called in request order.
func (s *Subscription) Close(done func(error)) { s.impl.close(done) }

// CloseAfter is like Close, for a client that reports last, the ID of the last delivery that the
// application has seen. Deliveries with IDs up to last are requeued with the redelivered flag, and
// the others as if they had never been delivered. If the delivery with ID last is itself
// unacknowledged, the seen deliveries also count as failed. last may be NothingDelivered or
// DeliveriesUnknown.
func (s *Subscription) CloseAfter(last int64, done func(error)) { s.impl.closeAfter(last, done) }

// impl also accepts a Delivery that a protocol has built.
func (d *Delivery) impl() subImpl {
	if d.remote == nil {
		return localSub{d.Sub}
	}
	return d.Sub.impl
}

// Written reports that the delivery was written to the client, or never will be. The Outlet calls
// it once for each delivery. Dispatch to a connection pauses while more than maxUnwritten bytes are
// unwritten.
func (d *Delivery) Written() { d.impl().written(d) }

// Suspend reports that the Outlet cannot write the delivery yet because of its consumer's own flow
// control, such as link credit, a session window or a Receive Maximum. The delivery then counts
// against the byte budget of its subscription instead of that of its connection, so dispatch to the
// connection's other consumers continues.
//
// Suspend does not block and may be called repeatedly, but not concurrently with Written. The
// Outlet must still call Written.
func (d *Delivery) Suspend() { d.impl().suspend(d) }

// Retained returns the bytes of the message that stay in memory until the delivery is acknowledged.
// It is 0 for a message that the broker can read from the store again. The Outlet calls it before it
// clears Message.
func (d *Delivery) Retained() int { return d.impl().retained(d) }

// Pin exempts a stored message from expiry in its queue, also after a failover. It does not
// block. done is called when the log has the pin, and must not block.
func (d *Delivery) Pin(done func(error)) { d.impl().pin(d, done) }

// Number returns the id of the message's queue or durable subscription, and its sequence number
// there. Both stay the same across a failover. They are 0 if the message is only in memory.
func (d *Delivery) Number() (queue, number uint64) { return d.impl().storedNumber(d) }

// VolatileNumber returns the id of a non-persistent message's queue or durable subscription, and
// the message's number there. [Delivery.Number] does the same for a persistent message. The number
// stays the same for every delivery of the message. Both results are 0 if the message is
// persistent, or is not in a queue or a durable subscription.
func (d *Delivery) VolatileNumber() (queue, number uint64) { return d.impl().volatileNumber(d) }

// RedeliveryDelay returns the length of the message's last redelivery delay. It is 0 if the broker
// has never delayed the message.
func (d *Delivery) RedeliveryDelay() time.Duration { return d.impl().redeliveryDelay(d) }
