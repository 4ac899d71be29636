package broker

import (
	"time"

	"github.com/quorate/quorate/message"
)

// The interfaces of this file are what a protocol's conversation calls, in the order in
// which it comes to need it. They are here to be read: a conversation uses Conn,
// Subscription and Tx themselves, or declares the part that it needs.
//
// A conversation is an [Outlet]. [Broker.Connect] lets it in and returns a [Conn].
//
//   - No error: the request is accepted, and done is called later, once, in the order of the
//     requests of its line. Answer the client there.
//   - An error has a [Kind], see [KindOf]. A table in the protocol turns kinds into its
//     codes. After [ErrUnknown] and [ErrNotMaster] nothing is answered: close the
//     socket, and the client asks the next master.
//   - Outlet.Deliver gets the messages, and must not block. Delivery.Sub.Value() is what the
//     Spec had, so no map is needed. Call Delivery.Written when the message has left, and set
//     Delivery.Message to nil then.
//   - Ask Broker.Leased right before the socket is written to, for messages and answers.

// A Line is a line of requests. One goroutine at a time makes them; acknowledgements and
// Close may come from another one while that is blocked in Send or Commit.
type Line interface {
	// Session returns another line of the same connection.
	Session() *Conn
	// TempDestination makes a temporary destination, DeleteTemp deletes it.
	TempDestination(kind message.Kind, name string) (message.Destination, error)
	DeleteTemp(message.Destination) error
	// AddProducer and RemoveProducer are for protocols that name their producers.
	AddProducer(id string, to message.Destination)
	RemoveProducer(id string)
	// Ready says whether a send would block, SendFrom sends: with a Producer what comes twice
	// after a failover is found.
	Ready(bytes int, persistent bool) <-chan struct{}
	SendFrom(Producer, *message.Message, *Tx, func(done error)) error
	Subscribe(Spec) (*Subscription, error)
	RemoveDurable(client, name string, done func(error))
	Begin() (*Tx, error)
	// Close ends the connection, whatever is still open.
	Close()
}

// A Consumer is one subscription.
type Consumer interface {
	Value() any
	// Settle takes every acknowledgement of every protocol; see Result.
	Settle(first, last uint64, how Outcome, tx *Tx, done func(error))
	// SetPrefetch and Flow say how much more may come.
	SetPrefetch(int)
	Flow(n int, wait time.Duration, empty func()) error
	// Close gives back what is outstanding as Returned, CloseAfter as the client reports it.
	Close(done func(error))
	CloseAfter(last int64, done func(error))
}

// A Transaction is local to its connection. What is sent and settled with it happens at
// Commit. Fail is for a request in it that was refused without an answer.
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
