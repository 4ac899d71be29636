package broker

import "time"

// A Subscription is one consumer. Only one goroutine at a time may settle its deliveries or close it.
type Subscription interface {
	// ID returns the subscription's id, which is unique in the cluster.
	ID() string

	// Conn returns the connection of the subscription.
	Conn() Conn

	// Spec returns the subscription's Spec, with the initial effective prefetch.
	Spec() Spec

	// Value returns Spec.Value.
	Value() any

	// Ack acknowledges d. With cumulative, it also acknowledges every earlier outstanding delivery of
	// the subscription. The consumer may receive the next message at once.
	//
	// done may be nil. It is called in request order, after a majority has logged the removal of the
	// persistent messages. With tx, the acknowledgement joins the transaction, and done reports only
	// that. The error has KindNotFound if d is not outstanding, and KindInUse if another transaction
	// holds d.
	Ack(d *Delivery, cumulative bool, tx Tx, done func(error))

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
	Settle(first, last uint64, how Outcome, tx Tx, done func(error))

	// Decline settles a delivery that is too large for its client. The message returns to its queue or
	// durable subscription without being marked as redelivered, and other consumers can take it. This
	// consumer is not offered the message again. A non-durable topic subscription has no other
	// consumer, so its copy is dropped and counted as ledger.Skipped with the given cause. A bridge's
	// subscription dead-letters a message that has a list of topics.
	//
	// Decline counts as a call of Settle. The Outlet must still call Written.
	Decline(d *Delivery, cause string)

	// Withdraw takes the acknowledgement of a single delivery out of its open transaction, so that Settle
	// can give the delivery another outcome. It does nothing if there is no such acknowledgement.
	// The subscription must have Spec.Redelivers.
	Withdraw(id uint64)

	// Outstanding returns the number of unacknowledged deliveries. It excludes deliveries that are
	// acknowledged in an open transaction.
	Outstanding() int

	// Holds reports whether a delivery is outstanding. An acknowledgement in a transaction that has not
	// ended leaves it outstanding.
	Holds(id uint64) bool

	// Fresh reports whether a delivery is outstanding and lacks the redelivered flag, which means that
	// its queue has not delivered the message before.
	Fresh(id uint64) bool

	// AppendUnacked appends the deliveries that Settle would take for the same range and transaction, in
	// the order of their IDs. Deliveries that tx has already acknowledged are included. tx may be nil.
	AppendUnacked(list []Unacked, first, last uint64, tx Tx) []Unacked

	// SetPrefetch changes the limit on outstanding deliveries. A consumer above the new limit receives
	// nothing until it has settled enough deliveries. With 0, the consumer receives only the messages
	// that Pull and Flow request.
	SetPrefetch(n int)

	// Pull requests one message for a subscription without a prefetch. Either one delivery follows, or
	// empty is called. empty runs on a goroutine of the broker and must not block.
	//
	// If wait is positive, empty is called when no message has arrived within that time. If wait is 0,
	// empty is called as soon as the broker finds no message in memory or in the store. If wait is
	// negative, empty is never called. While a Pull is pending, another Pull fails with KindInUse.
	Pull(wait time.Duration, empty func()) error

	// Flow grants credit for n messages in addition to the prefetch. It cancels the remaining credit of
	// an earlier Flow or Pull, whose empty is then not called. wait works as in Pull: if fewer than n
	// messages arrive in time, the remaining credit is canceled and empty is called.
	Flow(n int, wait time.Duration, empty func()) error

	// Prefetched returns the range of sequence numbers (see Delivery.Number) of the subscription's n
	// oldest stored messages, where n is its prefetch. An earlier consumer may have received these
	// messages. first and last are 0 if no message is stored. Prefetched reads from the store, and
	// fails unless the subscription is attached to one queue or durable subscription. With priorities,
	// the range covers the next n messages and begins at the oldest message of any priority.
	Prefetched() (queue, first, last uint64, err error)

	// SetNoLocal sets whether a durable subscription, or a queue of a virtual topic, omits the messages
	// that the consumer's own client sends. The pending messages are kept. The setting is not stored,
	// so the caller must repeat the call whenever it subscribes.
	SetNoLocal(on bool)

	// Close ends the subscription. Unacknowledged messages return to their places in the queue, with
	// the redelivered flag and an unchanged count. done may be nil, and is called in request order.
	Close(done func(error))

	// CloseAfter is like Close, for a client that reports last, the ID of the last delivery that the
	// application has seen. Deliveries with IDs up to last are requeued with the redelivered flag, and
	// the others as if they had never been delivered. If the delivery with ID last is itself
	// unacknowledged, the seen deliveries also count as failed. last may be NothingDelivered or
	// DeliveriesUnknown.
	CloseAfter(last int64, done func(error))
}

// Special values for the argument last of CloseAfter.
const (
	NothingDelivered  = -1 // the application has seen no delivery
	DeliveriesUnknown = -2 // the client has not reported its progress
)

// An Unacked describes an outstanding delivery. A protocol uses it to find the deliveries that an
// acknowledgement covers.
type Unacked struct {
	ID       uint64 // the Delivery's ID
	Priority uint8  // the message's priority
	Retrying bool   // the client has reported a failure, and redelivers the message by itself
	At       int64  // time of the delivery, in milliseconds since 1970
}
