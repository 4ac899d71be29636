package broker

import (
	"time"

	"github.com/quorate/quorate/internal/message"
)

// The interfaces in this file summarize the API for protocol implementations, in the order in which
// a protocol needs the methods. They are documentation. A protocol uses Conn, Subscription and Tx
// directly, or declares the subset that it needs.
//
// A protocol connection implements [Outlet]. [Broker.Connect] authenticates it and returns a
// [Conn].
//
//   - If a request returns no error, it is accepted. done is called exactly once, in the order of
//     the request queue. Respond to the client in done.
//   - Every error has a [Kind]; see [KindOf]. The protocol maps kinds to its codes in one table.
//     After [ErrUnknown] and [ErrNotMaster], close the socket without a response. The client then
//     retries on the next master.
//   - Outlet.Deliver receives the messages and must not block. Delivery.Sub.Value() returns
//     Spec.Value, so the protocol needs no map of subscriptions. After writing a message, call
//     Delivery.Written and set Delivery.Message to nil.
//   - Check Broker.Leased immediately before each write to the socket, for both messages and
//     responses.

// A Line is a request queue of a connection. One goroutine at a time submits requests. While that
// goroutine is blocked in Send or Commit, another one may acknowledge and call Close.
type Line interface {
	// Session returns another request queue of the same connection.
	Session() *Conn
	// TempDestination creates a temporary destination, and DeleteTemp deletes it.
	TempDestination(kind message.Kind, name string) (message.Destination, error)
	DeleteTemp(message.Destination) error
	// AddProducer and RemoveProducer are for protocols that announce their producers.
	AddProducer(id string, to message.Destination)
	RemoveProducer(id string)
	// Ready reports whether a send would block. SendFrom sends a message. The Producer argument of
	// SendFrom enables duplicate detection across a failover.
	Ready(bytes int, persistent bool) <-chan struct{}
	SendFrom(Producer, *message.Message, *Tx, func(done error)) error
	Subscribe(Spec) (*Subscription, error)
	RemoveDurable(client, name string, done func(error))
	Begin() (*Tx, error)
	// Close ends the connection with all its subscriptions and transactions.
	Close()
}

// A Consumer is one subscription.
type Consumer interface {
	Value() any
	// Settle handles all kinds of acknowledgement of all protocols; see Result.
	Settle(first, last uint64, how Outcome, tx *Tx, done func(error))
	// SetPrefetch and Flow control the consumer's credit.
	SetPrefetch(int)
	Flow(n int, wait time.Duration, empty func()) error
	// Close ends the subscription and requeues its outstanding deliveries with the result Returned.
	// CloseAfter is for clients that report the last delivery that they processed.
	Close(done func(error))
	CloseAfter(last int64, done func(error))
}

// A Transaction is local to its connection. Its sends and acknowledgements take effect at Commit.
// Call Fail if a request in the transaction was refused and the client gets no response to that
// request.
type Transaction interface {
	Fail(error)
	Commit(done func(error))
	Rollback(done func(error))
}

var (
	_ Line        = (*Conn)(nil)
	_ Consumer    = (*Subscription)(nil)
	_ Transaction = (*Tx)(nil)
)
