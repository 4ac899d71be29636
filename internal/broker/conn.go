package broker

import (
	"context"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/message"
)

// A Conn is a client connection with one request queue. Sends, acknowledgements and commits
// complete in the order in which they were submitted. Conn has what every protocol needs, and
// [FullConn] lists the groups of methods that only some need.
//
// Only one goroutine at a time may submit requests. As an exception, another goroutine may
// acknowledge and close while the first is blocked in Send or Commit.
type Conn interface {
	// Info returns the description of the client, which is read-only.
	Info() *ConnInfo

	// UserID returns the JMSXUserID for the connection's messages. With access control, it is the
	// authenticated name, which a guest cannot choose. Otherwise it is the name that the client
	// supplied.
	UserID() string

	// Budget returns the memory for large messages of the node that the client is connected to.
	Budget() *budget.Budget

	// AddProducer registers a producer for the statistics and advisories. id must be unique in the
	// cluster. to is zero for an anonymous producer. The producer ends with the connection, or with
	// ConnProducers.RemoveProducer.
	AddProducer(id string, to message.Destination)

	// Send sends a message, which must not be modified afterwards. Send blocks while too many bytes are
	// in flight, and while the disk or a queue is full; see Limits.SendTimeout. If p identifies the message
	// as a duplicate, it is confirmed and otherwise ignored.
	//
	// If Send returns an error, the message was refused and done is not called. Otherwise done, which
	// may be nil, is called in request order. A nil error in done means that a majority has stored the
	// message, if it is persistent and has a durable target. With tx, done reports only that the
	// message has joined the transaction.
	Send(p Producer, m *message.Message, tx Tx, done func(error)) error

	// Stalled reports that the protocol has read nothing for several seconds, because the given number of
	// requests wait for blocked sends. If the client's own unread acknowledgements keep a queue full, that
	// many sends with Producer.NoReply may exceed the queue's limit. Any goroutine may call Stalled.
	Stalled(requests int)

	// Subscribe opens a subscription. Deliveries may arrive before it returns. It blocks while a new
	// destination is created in the log.
	Subscribe(spec Spec) (Subscription, error)

	// RemoveDurable deletes a durable subscription with its pending messages. An active subscription is
	// refused. RemoveDurable blocks until the deletion is logged. done may be nil, and is called in
	// request order.
	RemoveDurable(client, name string, done func(error))

	// After calls done in request order, when all earlier requests are complete.
	After(done func(error))

	// SignOff records that the client has announced its disconnect, so the end of the connection is no
	// failure of a message, and the broker keeps nothing for the client's return.
	SignOff()

	// Leave reports that the client has disconnected while the protocol is still processing its last
	// requests. Leave closes the consumers and releases the client id. The protocol calls Close
	// afterwards.
	Leave()

	// PrepareDisconnect announces that the connection is about to be closed for a planned reason. Close
	// then does not count the unacknowledged deliveries as failed. Flow control protects the backlog that the
	// broker keeps for the client's return, and a transfer passes all of it on.
	//
	// On an edge, PrepareDisconnect also stops the deliveries that the client can receive on its next
	// connection, and waits until the client has acknowledged the earlier ones. The wait ends early if the
	// client makes no progress, and it uses at most half of the time that ctx has left. For the direct
	// clients of a master, the handover has already waited.
	PrepareDisconnect(ctx context.Context)

	// Close ends the connection from the protocol's side. It rolls back open transactions, returns
	// unacknowledged messages to their queues, and deletes temporary destinations. Unless SignOff was
	// called or the broker has ended the connection, it counts as lost: the message that the client was
	// processing may be poison (see queue.Loss). Close also publishes the connection's Will, or starts its delay.
	//
	// If a bridge or a client with ConnInfo.Resumes has not signed off, its temporary destinations and non-durable topic
	// subscriptions keep receiving messages for Limits.Reconnect. A connection with the same ID and user takes them over
	// with ConnTemp.TempDestination, and with Subscribe for the same Spec.ID. A bridge needs only the same client id and user.
	//
	// Close does not wait for the log and may be called more than once. Requests in flight still
	// complete.
	Close()
}

// A FullConn is a Conn with all groups of methods. The master and an edge implement it. A protocol keeps its
// connection in an interface of its own, which embeds Conn and the groups that the protocol uses.
type FullConn interface {
	Conn

	// For several protocols.
	ConnChecks
	ConnDestinations
	ConnDurables
	ConnMultiplex
	ConnProducers
	ConnTemp
	ConnTx

	// For MQTT.
	ConnNotes
	ConnRefusals
	ConnRetained
	ConnStoredSession
	ConnWill

	// For OpenWire, which also carries bridges and migrations.
	ConnBridge
	ConnJMS
	ConnMigration
	ConnXA
}
