package master

import (
	"context"

	"github.com/quorate/quorate/internal/broker"
)

// The methods in this file shorten frequent calls of the tests.

// nack returns d to its queue as a failed delivery. With cumulative, it also returns every earlier
// outstanding delivery.
func nack(d *broker.Delivery, cumulative bool, tx broker.Tx, done func(error)) {
	deliveryOf(d).sub().settle(newAckOp("nack", done), broker.AckSpan(d, cumulative), broker.Outcome{Result: broker.Failed}, transactionOf(tx), d)
}

// reject settles d with the result Rejected.
func reject(d *broker.Delivery, done func(error)) {
	deliveryOf(d).sub().settle(newAckOp("reject", done), broker.AckSpan(d, false), broker.Outcome{Result: broker.Rejected}, nil, d)
}

// local returns the master's side of the client's connection.
func (o *client) local() *localConn { return o.c.(*localConn) }

// Retry sends all dead letters of a queue back, as SendBack does, and returns how many it moved.
func (b *Broker) Retry(ctx context.Context, name string) (int, error) {
	c, err := b.SendBack(ctx, name, Selection{})
	return c.Done, err
}
