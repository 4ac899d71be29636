package broker

import (
	"context"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/message"
)

// A Conn is a client connection with one request queue. Sends, acknowledgements and commits
// complete in the order in which they were submitted. Session returns further request queues.
//
// Only one goroutine at a time may submit requests. As an exception, another goroutine may
// acknowledge and close while the first is blocked in Send or Commit.
type Conn interface {
	Producing
	Consuming
	Destinations
	Transactions
	Sessions

	// ID returns the connection's id, which is unique in the cluster.
	ID() string

	// Info returns the description of the client, which is read-only.
	Info() *ConnInfo

	// UserID returns the JMSXUserID for the connection's messages. With access control, it is the
	// authenticated name, which a guest cannot choose. Otherwise it is the name that the client
	// supplied.
	UserID() string

	// Sender returns the message.Wire.Sender for the messages whose IDs this connection's client chooses.
	Sender() string

	// Budget returns the memory for large messages of the node that the client is connected to.
	Budget() *budget.Budget

	// Session returns another request queue of the same connection. It is for protocols with
	// independent sessions: a session that blocks or waits for the log does not delay the others.
	//
	// Subscriptions and transactions complete their requests on the request queue that created them.
	// All other state belongs to the connection. Close on any request queue ends the connection, and so
	// does the first request with an unknown outcome.
	Session() Conn

	// After calls done in request order, when all earlier requests are complete.
	After(done func(error))

	// Close ends the connection from the protocol's side. It rolls back open transactions, returns
	// unacknowledged messages to their queues, and deletes temporary destinations. Unless SignOff was
	// called or the broker has ended the connection, it counts as lost: the message that the client was
	// processing has one more failed delivery. Close also publishes the connection's Will, or starts its delay.
	//
	// Close does not wait for the log and may be called more than once. Requests in flight still
	// complete.
	Close()

	// SignOff records that the client has announced its disconnect, so the end of the connection is no
	// failure of a message. It is unnecessary if the protocol closes the subscriptions first.
	SignOff()

	// Leave reports that the client has disconnected while the protocol is still processing its last
	// requests. Leave closes the consumers and releases the client id. The protocol calls Close
	// afterwards.
	Leave()

	// TakenOver reports whether another connection has taken over the client id.
	TakenOver() bool

	// ExpectReconnect announces that the connection is about to be closed for a planned reason. Close
	// then does not count the unacknowledged deliveries as failed. If the client can resume them (see
	// ConnInfo.Resumes), its temporary destinations and non-durable topic subscriptions keep receiving
	// messages for Limits.Reconnect. A connection with the same ID and user takes them over with
	// TempDestination, and with Subscribe for the same Spec.ID.
	ExpectReconnect()

	// PrepareDisconnect calls ExpectReconnect. On an edge, it also stops the deliveries that the client
	// can receive on its next connection, and waits until the client has acknowledged the earlier ones.
	// The wait ends early if the client makes no progress, and it uses at most half of the time that ctx
	// has left. For the direct clients of a master, the handover has already waited.
	PrepareDisconnect(ctx context.Context)
}

// Destinations is the part of a Conn that creates and deletes destinations.
type Destinations interface {
	// Create creates the queues and topics that a client names, unless they exist. A name with wildcards
	// creates nothing. Create may block until the log has a new queue.
	Create(d message.Destination) error

	// CreateForProducer creates the destinations that a new producer names, with the permissions that its
	// first message would need. to may be zero. It may block until the log has a new queue.
	CreateForProducer(to message.Destination) error

	// Delete deletes a topic, or a queue with its messages, on a client's request. A destination with
	// consumers or durable subscriptions is refused. Deleting a missing destination succeeds.
	//
	// Delete blocks until the deletion is logged. done may be nil, and is called in request order.
	Delete(d message.Destination, done func(error))

	// DeleteUnused deletes a private queue of the client if the queue is empty and has no consumers.
	// Otherwise the error has KindInUse. A message that another client commits at the same moment may
	// be deleted with the queue, so DeleteUnused is not for shared queues.
	//
	// DeleteUnused blocks until the deletion is logged. done may be nil, and is called in request
	// order.
	DeleteUnused(queue string, done func(error))

	// QueuesWith returns the names of the queues that begin with prefix, in order.
	QueuesWith(prefix string) (all []string)

	// TempDestination creates a temporary queue or topic. It exists only in the master's memory [S17]
	// and ends with the connection. Any connection may send to it, but only this connection may consume
	// from it. An empty name is replaced with a unique one. If the connection already owns the name,
	// the existing destination is returned. A client that has reconnected takes over its detached
	// destination; see ExpectReconnect.
	//
	// TempDestination returns after the advisory for the destination is dispatched. A Java client sends
	// only to announced temporary destinations, so the advisory must precede a request that names one.
	TempDestination(kind message.Kind, name string) (message.Destination, error)

	// MirrorTemp is TempDestination for a bridge. via lists the brokers from the destination's owner to this one, as Spec.Via
	// does. The advisory has that path, so that the mirror does not return to one of those brokers. owner is the
	// property OwnerKey of the advisory that announced d to the bridge, or 0.
	MirrorTemp(d message.Destination, via string, owner int64) error

	// CheckTemp returns an error of KindInvalidDestination if d is a temporary destination that does not
	// exist. Shortly after a failover it accepts a destination that its owner may create again, as Send
	// does.
	CheckTemp(d message.Destination) error

	// DeleteTemp deletes a temporary destination of this connection. A destination with consumers is
	// refused with KindInUse [JMS 1.1 §4.4.3]. Deleting a missing destination succeeds. A client that
	// has reconnected may delete its detached destination without taking it over first.
	DeleteTemp(d message.Destination) error

	// ForceDeleteTemp is like DeleteTemp, but also deletes a destination that has consumers. The
	// consumers receive no more messages.
	ForceDeleteTemp(d message.Destination) error
}
