package client

import (
	"context"
	"errors"
	"sync/atomic"
)

// errTxEnded is neither ErrLost nor a ServerError, because the transaction may have been committed.
var errTxEnded = errors.New("the transaction has already ended")

// A Tx is a transaction. It is bound to one connection. If that connection is lost, the broker
// rolls the transaction back, and the methods of Tx return [ErrLost]. A Tx cannot be used
// again after Commit or Abort, even if that call has failed.
type Tx struct {
	c      *Client
	conn   *connection
	number receipt
	ended  atomic.Bool // release 0.3 would confirm a further commit, even after a rollback

	cumulative atomic.Bool // it has a cumulative acknowledgement; see Commit
}

// Begin starts a transaction. It waits while the client is disconnected.
func (c *Client) Begin(ctx context.Context) (*Tx, error) {
	l, err := c.current(ctx)
	if err != nil {
		return nil, err
	}
	tx := &Tx{c: c, conn: l, number: c.nextReceipt()}
	return tx, tx.write(c.protocol.transact(tx, begin, 0))
}

// write queues a packet of the transaction without waiting for a response.
func (tx *Tx) write(p packet) error {
	if tx.conn.isBroken() {
		return ErrLost
	}
	if tx.ended.Load() {
		return errTxEnded
	}
	tx.conn.otherCause.Store(true)
	return tx.conn.write(p)
}

// Send adds a message to the transaction without waiting for the broker. If the broker refuses the
// message, Commit fails and the connection may be closed.
func (tx *Tx) Send(m *Message) error {
	p, err := tx.c.protocol.send(m, 0, tx, 0)
	if err != nil {
		return err
	}
	return tx.write(p)
}

// Ack adds an acknowledgement to the transaction. It returns [ErrLost] if d was received on a
// different connection. If the subscription of d has ended, Ack aborts the transaction and returns
// [ErrUnsubscribed].
func (tx *Tx) Ack(d *Delivery) error {
	if d.conn != tx.conn {
		return ErrLost
	}
	if d.browsed || d.End {
		return nil
	}
	if d.sub.spec.Cumulative {
		tx.cumulative.Store(true)
	}
	err := tx.write(settlement{d.sub, tx.c.protocol.settle(d, false, tx, 0)})
	if err != nil && !errors.Is(err, ErrLost) && !tx.ended.Swap(true) { // a commit would keep the sends, although d is back in its queue
		_ = tx.conn.write(tx.c.protocol.transact(tx, abort, 0)) // a lost connection aborts it too
	}
	return err
}

// Commit commits the transaction atomically and waits for the broker's confirmation. After
// [ErrLost] or a [*ServerError] the transaction was not committed. After [ErrUnknown] it may or may
// not have been committed.
//
// After a refusal, an OpenWire client holds the acknowledged messages, as after Abort. A STOMP client loses its
// connection instead, and with it the backlogs of its temporary queues and non-durable subscriptions. So does an OpenWire
// client if the subscription is cumulative, because its next acknowledgement would consume those messages.
func (tx *Tx) Commit(ctx context.Context) error {
	return tx.end(ctx, commit)
}

// Abort rolls the transaction back. The broker does not redeliver its acknowledged messages. The client holds them
// until it acknowledges or rejects them, unsubscribes or disconnects. A cumulative acknowledgement includes them.
func (tx *Tx) Abort(ctx context.Context) error {
	return tx.end(ctx, abort)
}

func (tx *Tx) end(ctx context.Context, s step) error {
	if tx.ended.Swap(true) {
		return errTxEnded
	}
	result := make(chan error, 1)
	err := tx.conn.callAsync(func(r receipt) packet { return tx.c.protocol.transact(tx, s, r) }, func(err error) {
		if _, refused := errors.AsType[*ServerError](err); refused && tx.cumulative.Load() { // even if ctx is done
			tx.conn.fail(err)
		}
		result <- err
	})
	if err != nil {
		return err
	}
	return await(ctx, result)
}
