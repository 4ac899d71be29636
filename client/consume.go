package client

import (
	"context"
	"errors"
)

// Consume subscribes, and calls handle for one message after another until ctx is done or the subscription fails. It
// continues across failovers, and returns nil only at the end of a queue browse. To process several messages of a queue
// at a time, call Consume in several goroutines, with a small Spec.Prefetch.
//
// If handle returns nil, Consume acknowledges the message. If it returns an error, Consume rejects the message as
// [Delivery.Nack] does, and continues. After an error while ctx is done, the message returns to its queue instead.
// Consume leaves a message alone if handle has acknowledged or rejected it.
//
// If handle acknowledges the message with [Tx.Ack] and returns an error before the commit, Consume aborts that transaction.
// It rejects the message if the transaction was aborted or its commit refused, whatever handle returns.
func (c *Client) Consume(ctx context.Context, spec Spec, handle func(context.Context, *Delivery) error) (err error) {
	s, err := c.Subscribe(ctx, spec)
	if err != nil {
		return err
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		if failed := s.Unsubscribe(closing); failed != nil {
			err = errors.Join(err, failed)
		}
	}()
	for ctx.Err() == nil {
		d, err := s.Receive(ctx)
		if err != nil || d.End {
			return err
		}
		if err := d.conclude(ctx, handle(ctx, d)); err != nil && !isReconnect(err) {
			return err
		}
	}
	return ctx.Err()
}

// conclude settles a delivery according to the outcome of its handler.
func (d *Delivery) conclude(ctx context.Context, outcome error) error {
	tx := d.tx.Load()
	if tx != nil && outcome != nil {
		_ = tx.Abort(ctx) // an error means that it has ended already, or ends with its connection
	}
	undone := tx != nil && tx.rolledBack.Load() // the client would hold the message for good
	switch {
	case d.settled.Load() && !undone:
		return nil
	case outcome == nil && !undone:
		return d.AckAsync(nil)
	case ctx.Err() != nil: // the handler was interrupted, which says nothing about the message
		return ctx.Err()
	}
	return d.Nack(ctx)
}

// isReconnect reports whether a request failed because its connection was lost.
func isReconnect(err error) bool { return errors.Is(err, ErrLost) || errors.Is(err, ErrUnknown) }
