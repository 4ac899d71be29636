package broker

import "github.com/quorate/quorate/internal/message"

// ConnDestinations creates, lists and deletes queues and topics.
type ConnDestinations interface {
	// Create creates the queues and topics that a client names, unless they exist. A name with wildcards
	// creates nothing. Create may block until the log has a new queue.
	Create(d message.Destination) error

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
}

// ConnTemp creates and deletes temporary destinations.
type ConnTemp interface {
	// TempDestination creates a temporary queue or topic. It exists only in the master's memory [S17]
	// and ends with the connection. Any connection may send to it, but only this connection may consume
	// from it. An empty name is replaced with a unique one. If the connection already owns the name,
	// the existing destination is returned. A client that has reconnected takes over its detached
	// destination; see Conn.PrepareDisconnect.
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
