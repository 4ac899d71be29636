package client

import "context"

// A Tx is a transaction. It lives on one connection: when that breaks it is
// rolled back, and its calls return ErrLost.
type Tx struct {
	c      *Client
	conn   *connection
	number receipt
}

// Begin begins a transaction.
func (c *Client) Begin(ctx context.Context) (*Tx, error) {
	l, err := c.current(ctx)
	if err != nil {
		return nil, err
	}
	tx := &Tx{c: c, conn: l, number: c.nextReceipt()}
	return tx, tx.write(c.protocol.transact(tx, begin, 0))
}

// say sends a packet of the transaction without waiting.
func (tx *Tx) write(p packet) error {
	if tx.conn.isBroken() {
		return ErrLost
	}
	return tx.conn.write(p)
}

// Send adds a message. It does not wait: what the broker has against it ends
// the connection, and the commit fails.
func (tx *Tx) Send(m *Message) error {
	p, err := tx.c.protocol.send(m, 0, tx, 0)
	if err != nil {
		return err
	}
	return tx.write(p)
}

// Ack adds an acknowledgement. The delivery must be of the same connection.
func (tx *Tx) Ack(d *Delivery) error {
	if d.conn != tx.conn {
		return ErrLost
	}
	return tx.write(tx.c.protocol.settle(d, false, tx, 0))
}

// Commit makes it happen, as a whole, and returns when the broker has
// confirmed. ErrLost and a *ServerError mean that it did not happen; after
// ErrUnknown nobody knows.
func (tx *Tx) Commit(ctx context.Context) error {
	return tx.end(ctx, commit)
}

// Abort rolls back.
func (tx *Tx) Abort(ctx context.Context) error {
	return tx.end(ctx, abort)
}

func (tx *Tx) end(ctx context.Context, s step) error {
	return tx.conn.call(ctx, func(r receipt) packet { return tx.c.protocol.transact(tx, s, r) })
}
