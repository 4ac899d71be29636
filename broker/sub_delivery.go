package broker

import (
	"time"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

// A Delivery is one message on its way to one subscription. The Outlet reads it
// and keeps it for the acknowledgement; when Message has been written it may
// set it to nil, so that an unacknowledged backlog does not hold bodies.
type Delivery struct {
	ID          uint64 // unique and rising within the connection
	Sub         *Subscription
	Message     *message.Message    // shared with others: not to be changed
	Destination message.Destination // of the queue, or the topic: Message may have been sent elsewhere
	First       bool                // the first of its group for this consumer: JMSXGroupFirstForConsumer
	Redelivered bool                // may have been delivered before
	Inherited   bool                // by an earlier master, if at all; nobody has failed at it, or had it since
	Count       uint32              // failed deliveries before this one
	End         bool                // a browser has seen all; Message is nil, there is nothing to acknowledge

	suspended bool // see Suspend; the Outlet's own

	source *source // nil for a browser
	size   int64   // bytes of the connection's room that it takes
	entry  *queue.Entry
	tx     *Tx  // that has acknowledged it and has not ended; under the subscription's lock
	taken  bool // acknowledged or returned; likewise

	counted bool // the client has reported that it failed; likewise
	kept    bool // see Kept; likewise

	pinned bool // see Pinned

	priority uint8 // of Message, which the Outlet may drop

	attempts  uint32 // delayed redeliveries so far
	kilobytes uint32 // of a message that stays in memory for an advisory; see cost

	at int64 // when it was made, in milliseconds since 1970
}

// RedeliveryDelay returns the length of the message's last redelivery delay. It is 0 if the broker
// has never delayed the message.
func (d *Delivery) RedeliveryDelay() time.Duration {
	if d.attempts == 0 || d.source == nil {
		return 0
	}
	return time.Duration(d.source.box.policy.redeliveryDelay(d.attempts)) * time.Millisecond
}

// Number returns the queue or durable subscription that the message waits in and its number there, which stay the same
// from one master to the next. They are 0 if the message is only in memory.
func (d *Delivery) Number() (queue, number uint64) {
	if d.source == nil || d.entry == nil || d.entry.Volatile {
		return 0, 0
	}
	return uint64(d.source.box.id), d.entry.Seq
}

// Written tells that the delivery has left for the client, or never will: the
// Outlet calls it once. Beyond maxUnwritten bytes of which that is not told a
// connection gets nothing more.
func (d *Delivery) Written() {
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

// Original gives where the message was sent first: what it says itself, else its
// destination if that is not Destination.
func (d *Delivery) Original() message.Destination {
	o := d.Message.Original
	if o.IsZero() && d.Message.Destination != d.Destination {
		o = d.Message.Destination
	}
	return o
}

// destination gives what a message is delivered as: what is in a queue belongs
// to that queue, wherever it was sent.
func (b *mailbox) destination(m *message.Message) message.Destination {
	if !b.dest.Kind.IsTopic() {
		return b.dest
	}
	switch {
	case b.durable == nil:
		return m.Destination
	case b.wildcard:
		return b.subscribedTopic(m)
	}
	return b.dest
}
