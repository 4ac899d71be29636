package broker

import (
	"time"

	"github.com/quorate/quorate/internal/message"
)

// A Delivery is one message that is dispatched to one subscription. The Outlet keeps the Delivery
// for the acknowledgement. After writing the message, the Outlet may set Message to nil, so that
// unacknowledged deliveries do not keep bodies in memory.
type Delivery struct {
	Dispatch // nil in a Delivery that a protocol has built for its own encoder

	ID              uint64 // unique and increasing within the connection
	Sub             Subscription
	Message         *message.Message    // shared and read-only
	Destination     message.Destination // the queue or topic that delivers the message; Message may have been sent to another destination
	At              int64               // time of the dispatch, in milliseconds since 1970
	RedeliveryDelay time.Duration       // length of the message's last redelivery delay; 0 if the broker has never delayed it
	Count           uint32              // failed deliveries before this one, and repeated losses of its consumer
	First           bool                // the consumer's first message of this group (JMSXGroupFirstForConsumer)
	Redelivered     bool                // the message may have been delivered before
	Inherited       bool                // only an earlier master or another broker may have delivered the message, and no delivery has failed
	Pinned          bool                // the message was pinned during an earlier delivery
	AsSent          bool                // see Addresses
	End             bool                // marks the end of a browse; Message is nil and needs no acknowledgement

	slot // guarded by Window.Mu
}

// A Dispatch is the broker's side of a Delivery.
type Dispatch interface {
	// Written reports that the delivery was written to the client, or never will be. The Outlet calls
	// it once for each delivery. Dispatch to a connection pauses while more than MaxUnwritten bytes are
	// unwritten.
	Written()

	// Suspend reports that the Outlet cannot write the delivery yet because of its consumer's own flow
	// control, such as link credit, a session window or a Receive Maximum. The delivery then counts
	// against the byte budget of its subscription instead of that of its connection, so dispatch to the
	// connection's other consumers continues.
	//
	// Suspend does not block and may be called repeatedly, but not concurrently with Written. The
	// Outlet must still call Written.
	Suspend()

	// Pin exempts a stored message from expiry in its queue, also after a failover. It does not
	// block. done is called when the log has the pin, and must not block.
	Pin(done func(error))

	// Number returns the id of the message's queue or durable subscription, and its sequence number
	// there. Both stay the same across a failover. They are 0 if the message is only in memory.
	Number() (queue, number uint64)

	// VolatileNumber returns the id of a non-persistent message's queue or durable subscription, and
	// the message's number there. Number does the same for a persistent message. The number
	// stays the same for every delivery of the message. Both results are 0 if the message is
	// persistent, or is not in a queue or a durable subscription.
	VolatileNumber() (queue, number uint64)
}

// Original returns the destination to which the message was first sent. That is Message.Original if
// it is set, or else Message.Destination if the delivery is a copy. Otherwise the result is
// zero.
func (d *Delivery) Original() message.Destination {
	o := d.Message.Original
	if o.IsZero() && (d.Message.Destination != d.Destination || d.AsSent) {
		o = d.Message.Destination
	}
	return o
}

// Addresses returns the destination and the original destination for the headers of the message.
// They are Destination and Original, unless a virtual topic leaves the headers of its copies unchanged.
func (d *Delivery) Addresses() (destination, original message.Destination) {
	if d.AsSent {
		return d.Message.Destination, d.Message.Original
	}
	return d.Destination, d.Original()
}
