package broker

import (
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// ConnChecks asks for a permission before the request that needs it. The broker checks each request anyway.
type ConnChecks interface {
	// MaySend returns the permission error that a send to d would get. It is for protocols whose
	// clients announce their producers. The zero destination is always allowed.
	MaySend(d message.Destination) error

	// MayRead returns the error that a subscription to d would get because the user may not read d.
	MayRead(d message.Destination, durable bool) error
}

// ConnDurables lists durable subscriptions.
type ConnDurables interface {
	// Durables returns the durable subscriptions that the connection may read from.
	Durables() []store.Subscription

	// OwnDurables returns the durable subscriptions of the connection's client id, in order of
	// creation.
	OwnDurables() []store.Subscription
}

// ConnMultiplex gives a connection further request queues.
type ConnMultiplex interface {
	// Session returns another request queue of the same connection. It is for protocols with
	// independent sessions: a session that blocks or waits for the log does not delay the others.
	//
	// Subscriptions and transactions complete their requests on the request queue that created them.
	// All other state belongs to the connection. Close on any request queue ends the connection, and so
	// does the first request with an unknown outcome.
	Session() FullConn
}

// ConnProducers is for clients that open and close their producers. Conn.AddProducer follows the checks.
type ConnProducers interface {
	// MayProduce returns an error if a new producer lacks a permission or exceeds a limit. to may be
	// zero.
	MayProduce(to message.Destination) error

	// CreateForProducer creates the destinations that a new producer names, with the permissions that its
	// first message would need. to may be zero. It may block until the log has a new queue.
	CreateForProducer(to message.Destination) error

	// RemoveProducer unregisters a producer.
	RemoveProducer(id string)
}

// ConnRefusals is for a protocol that cannot refuse a message.
type ConnRefusals interface {
	// CountRefused records a message that the protocol confirms although the broker has not accepted
	// it, because the protocol cannot report the refusal.
	CountRefused(m *message.Message)
}

// ConnJMS is for clients that choose their message IDs and their prefetch themselves.
type ConnJMS interface {
	// Sender returns the message.Wire.Sender for the messages whose IDs this connection's client chooses.
	Sender() string

	// PolicyPrefetch returns the prefetch limit that the destination policy sets for a subscription. It
	// is for protocols whose clients always send a prefetch, and so cannot ask for the default. A
	// result of 0 means that the consumer pulls each message. For a list of destinations, the policy of
	// the first one applies.
	PolicyPrefetch(spec *Spec) int
}

// ConnMigration serves the commands that move messages from one broker to another.
type ConnMigration interface {
	// SendTo is like Send, but delivers only to the queue or durable subscription of the given
	// consumer, which must belong to this connection. SendTo is for importing a message that another
	// broker has already routed, so composite destinations, mirrors, other subscriptions, scheduling
	// and timestamp correction do not apply. failed is the number of failed deliveries at that broker.
	SendTo(to Subscription, m *message.Message, failed uint32, tx Tx, done func(error)) error

	// Backlogs returns the number of pending messages of each durable subscription that the connection
	// may read, by client id and name. hidden reports whether a durable subscription or a prepared
	// transaction exists that the connection's user is not permitted to see, or whether a BROWSE
	// request would omit one of the scheduled messages that are due first.
	Backlogs() (pending map[[2]string]uint64, hidden bool)
}
