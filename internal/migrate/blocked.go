package migrate

import (
	"context"
	"errors"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// ActiveMQ's producer flow control stops reading from a connection, and reports nothing. The wait
// never ends if a transaction exceeds the memory limit. The methods below replace those of
// peer.Peer, and close a connection that is blocked for connection.patience.

// blockedTimeout is the patience with a new broker that is not Quorate, and with each reply of ActiveMQ's list of jobs.
const blockedTimeout = time.Minute

var errBlocked = errors.New("the new broker has accepted nothing for a minute, probably because of its producer flow control: " +
	`raise its memoryLimit, storeUsage or jobSchedulerUsage, or set producerFlowControl="false", restart it, and run this again`)

var errListBlocked = errors.New("ActiveMQ's list of scheduled messages has stalled for a minute, probably because its store or memory is full: " +
	"raise its storeUsage or memoryUsage and run this again, or stop it and run quorate import")

// limitWaits sets the patience of the connection to the new broker.
func (m *mover) limitWaits() {
	if !m.to.isQuorate() {
		m.to.patience = blockedTimeout
	}
}

// watch starts the time limit of one wait, and returns the function that ends it.
func (conn *connection) watch() (stop func() bool) {
	if conn.patience == 0 {
		return func() bool { return true }
	}
	return time.AfterFunc(conn.patience, func() { conn.Break(errBlocked) }).Stop
}

func (conn *connection) WaitWritable() error {
	defer conn.watch()()
	return conn.Peer.WaitWritable()
}

func (conn *connection) Answer(ctx context.Context, c wire.Command) (wire.Data, error) {
	if m, ok := c.(*wire.Message); !ok || m.Destination != schedulerTopic { // a list of jobs can take longer
		defer conn.watch()()
	}
	return conn.Peer.Answer(ctx, c)
}

func (conn *connection) Ask(ctx context.Context, c wire.Command) error {
	_, err := conn.Answer(ctx, c)
	return err
}
