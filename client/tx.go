package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// errTxEnded is neither ErrLost nor a ServerError, because the transaction may have been committed.
var errTxEnded = errors.New("the transaction has already ended")

// A Tx is a transaction. Its first Send or Ack binds it to the client's connection. If that connection is lost, the broker
// rolls the transaction back, and the methods of Tx return [ErrLost]. A Tx cannot be used
// again after Commit or Abort, even if that call has failed.
//
// The client still holds the deliveries that it has received since the reconnect. After a failed batch, either process
// those again, or unsubscribe to return them. A cumulative subscription returns them by itself; see [Spec].
type Tx struct {
	c          *Client
	rolledBack atomic.Bool // it was aborted, or the broker has refused its commit

	mu         sync.Mutex
	conn       *connection
	number     receipt
	bound      bool            // it has work on conn
	began      *connection     // the lost connection from which bind has moved it, or nil
	failed     bool            // failBatch has run
	ended      bool            // it was committed or aborted, so no further request is sent
	cumulative *cumulativeAcks // a pointer, so that Tx stays comparable
}

// cumulativeAcks holds the deliveries that a transaction has acknowledged in each cumulative subscription; see Commit.
type cumulativeAcks struct{ covered map[*unsettled][]received }

// Begin starts a transaction. It waits while the client is disconnected.
func (c *Client) Begin(ctx context.Context) (*Tx, error) {
	l, err := c.current(ctx)
	if err != nil {
		return nil, err
	}
	tx := &Tx{c: c, cumulative: &cumulativeAcks{map[*unsettled][]received{}}}
	return tx, tx.begin(l)
}

func (tx *Tx) begin(l *connection) error {
	tx.conn, tx.number = l, tx.c.nextReceipt()
	return tx.write(tx.c.protocol.transact(tx, begin, 0))
}

// bind precedes each piece of work. It moves a transaction without work to the current connection, because a worker
// may have begun it long before its message arrived. mu is held.
func (tx *Tx) bind() {
	if !tx.bound && !tx.ended && tx.conn.isBroken() {
		tx.c.mu.Lock()
		l := tx.c.mu.conn
		tx.c.mu.Unlock()
		if l != nil {
			tx.began = tx.conn
			_ = tx.begin(l) // the next write reports a lost connection
		}
	}
	tx.bound = true
}

func (tx *Tx) usable() error {
	if tx.conn.isBroken() {
		if !tx.failed && !tx.ended {
			tx.failBatch()
		}
		return ErrLost
	}
	if tx.ended {
		return errTxEnded
	}
	return nil
}

// failBatch marks the deliveries that the application has received for a lost transaction. mu is held.
func (tx *Tx) failBatch() {
	tx.failed = true
	tx.c.mu.Lock()
	defer tx.c.mu.Unlock()
	for _, s := range tx.c.mu.subs {
		_, used := tx.cumulative.covered[&s.unsettled]
		s.unsettled.fail(used)
	}
}

// write queues a packet of the transaction without waiting for a response.
func (tx *Tx) write(p packet) error {
	if err := tx.usable(); err != nil {
		return err
	}
	tx.conn.otherCause.Store(true)
	return tx.conn.write(p)
}

// Send adds a message to the transaction without waiting for the broker. If the broker refuses the
// message, Commit fails and the connection may be closed.
func (tx *Tx) Send(m *Message) error {
	out, err := m.outgoing()
	if err != nil {
		return err
	}
	tx.mu.Lock()
	defer tx.mu.Unlock()
	tx.bind()
	p, err := tx.c.protocol.send(out, 0, tx, 0)
	if err != nil {
		return err
	}
	return tx.write(p)
}

// Ack adds an acknowledgement to the transaction. It returns [ErrLost] if d was received on a different connection. A
// transaction that began after the loss of that connection stays open. The transaction is lost, even for a newer d, if a
// reconnect since Begin has interrupted a batch of d's cumulative subscription. If the subscription of d has ended, Ack
// aborts the transaction and returns [ErrUnsubscribed].
func (tx *Tx) Ack(d *Delivery) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	tx.bind()
	if tx.began != nil && !tx.ended && (d.conn != tx.conn || d.sub.unsettled.abandonedSince(tx.began)) { // its batch began on the lost connection
		tx.rollBack()
		tx.conn = tx.began
	}
	if d.conn != tx.conn {
		d.sub.unsettled.fail(true)
		return ErrLost
	}
	if d.acked || d.End {
		return nil
	}
	if err := tx.usable(); err != nil {
		return err
	}
	p, covered := d.settlement(false, tx, 0)
	if u := &d.sub.unsettled; d.sub.spec.Cumulative {
		tx.cumulative.covered[u] = append(tx.cumulative.covered[u], covered...)
	}
	err := tx.write(p)
	if err != nil && !tx.conn.isBroken() { // a commit would keep the sends, although d is back in its queue
		tx.rollBack()
		tx.ended = true
	}
	return err
}

// rollBack aborts the transaction without waiting. mu is held.
func (tx *Tx) rollBack() {
	_ = tx.write(tx.c.protocol.transact(tx, abort, 0)) // a lost connection aborts it too
	tx.release()
}

// release returns the acknowledged deliveries of an aborted transaction to their subscriptions. mu is held.
func (tx *Tx) release() {
	tx.rolledBack.Store(true)
	for u, covered := range tx.cumulative.covered {
		u.restore(tx.conn, covered)
	}
	clear(tx.cumulative.covered)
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
// until it acknowledges or rejects them, unsubscribes or disconnects. A cumulative subscription also returns them at the next Receive.
func (tx *Tx) Abort(ctx context.Context) error {
	return tx.end(ctx, abort)
}

func (tx *Tx) end(ctx context.Context, s step) error {
	result := make(chan error, 1)
	if err := tx.requestEnd(s, result); err != nil {
		return err
	}
	return await(ctx, result)
}

func (tx *Tx) requestEnd(s step, result chan<- error) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.ended {
		return errTxEnded
	}
	if tx.ended = true; s == abort {
		defer tx.release() // after the request, which must precede another acknowledgement of its deliveries
	}
	l, subs := tx.conn, slices.Collect(maps.Keys(tx.cumulative.covered))
	count := func(n int32) {
		for _, u := range subs {
			if s == commit {
				u.commits.Add(n)
			}
		}
	}
	count(1)
	err := l.callAsync(func(r receipt) packet { return tx.c.protocol.transact(tx, s, r) }, func(err error) {
		if _, refused := errors.AsType[*ServerError](err); refused { // even if the caller has stopped waiting
			if tx.rolledBack.Store(true); len(subs) > 0 {
				l.fail(err)
			}
		}
		count(-1)
		result <- err
	})
	if err != nil {
		tx.failBatch() // again, because the batch may have grown
		count(-1)
	}
	return err
}
