package openwire

import (
	"errors"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// An item is one command in the queue of the writer.
type item struct {
	delivery      *broker.Delivery
	consumer      *consumer     // of the delivery
	command       wire.Data     // nil: the Response that says nothing but "done"
	correlationID int32         // the command that this Response is for
	response      bool          // it was owed, and confirms something
	use           *wire.Options // no command: what was agreed holds from here on
}

// A writer encodes what the client is told. The order of encoding must be the order on the wire.
type writer struct {
	declined bool // a message was too large for the client; only the first is logged

	c        *connection
	encoder  *wire.Encoder
	sent     []*broker.Delivery
	outgoing outgoing
	done     wire.Response
}

// Encode appends an item to the buffer.
func (w *writer) Encode(it *item) (err error) {
	c := w.c
	if it.response {
		c.Paid++
		c.Leased = true
	}
	switch {
	case it.use != nil:
		w.encoder.Use(*it.use)
	case it.delivery != nil:
		return w.encodeDelivery(it)
	case it.command == nil:
		w.done.CorrelationID = it.correlationID
		c.Buf, err = w.encoder.Append(c.Buf, &w.done)
	default:
		c.Buf, err = w.encoder.Append(c.Buf, it.command)
	}
	return err
}

// encodeDelivery encodes a message. One that this client cannot take, because it is
// longer than the client allows for example, is left to other consumers.
func (w *writer) encodeDelivery(it *item) (err error) {
	c, d := w.c, it.delivery
	if it.consumer.closed.Load() {
		d.Written()
		return nil
	}
	if len(w.sent) == 0 || d.Message != nil && d.Message.InTime > w.outgoing.now {
		w.outgoing.now = c.opt.Now().UnixMilli()
	}
	command := w.outgoing.dispatch(it.consumer, d, c.base)
	c.aliases.apply(command.Message)
	c.Buf, err = w.encoder.Append(c.Buf, command)
	if errors.Is(err, wire.ErrTooBig) && omitLongFields(command.Message, c.agreed.Tight) {
		c.Buf, err = w.encoder.Append(c.Buf, command)
	}
	if errors.Is(err, wire.ErrTooBig) {
		if !w.declined {
			w.declined = true
			c.opt.Logger.Warn("An OpenWire client skips messages that are too large for it", "remote", c.remote, "message", d.Message.ID, "error", err)
		}
		d.Written()
		it.consumer.decline(d, err)
		return nil
	}
	if c.reconnected && d.Redelivered && command.Message != nil {
		it.consumer.acks.redeliveries.written(d, command)
	}
	if d.ID > c.newest.Load() {
		c.newest.Store(d.ID)
	}
	c.Leased = true
	w.sent = append(w.sent, d)
	return err
}

// Sent lets go of what was written, so that what the client has and did not acknowledge holds no bodies.
func (w *writer) Sent() {
	for _, d := range w.sent {
		d.Message = nil
		d.Written()
	}
	clear(w.sent)
	w.sent = w.sent[:0]
}

// HangUp ends the client's connection at the broker.
func (w *writer) HangUp() {
	w.c.mu.Lock()
	bc := w.c.bc
	w.c.mu.Unlock()
	if bc != nil {
		bc.Close()
	}
}
