package openwire

import (
	"errors"
	"math"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// An item is an entry in the write queue.
type item struct {
	delivery      *broker.Delivery
	consumer      *consumer     // the recipient of delivery
	command       wire.Data     // nil means a plain Response
	correlationID int32         // ID of the command that the plain Response answers
	response      bool          // the item is a pending response, and needs the lease
	counted       bool          // the item is no response, but counts toward maxPendingResponses
	endsList      bool          // command is the last part of a list of durable subscriptions
	window        *window       // if set, the item is a ProducerAck
	use           *wire.Options // if set, the item only switches the encoder to these options
}

// A writer encodes outgoing commands. Commands must be encoded in the order in which they are
// written.
type writer struct {
	declined bool // a message was too large for the client; only the first is logged

	c        *connection
	encoder  *wire.Encoder
	sent     []*broker.Delivery
	outgoing outgoing
	done     wire.Response
}

// Weight returns the bytes of the client's text that a reply can repeat.
func (w *writer) Weight(it *item) int {
	switch d := it.command.(type) {
	case *wire.ExceptionResponse:
		return len(d.Exception.Message)
	case *wire.ConnectionError:
		return len(d.Exception.Message)
	case *wire.MessageDispatch: // see refusePull
		if d.Destination == nil {
			return len(d.ConsumerID.ConnectionID)
		}
		return len(d.ConsumerID.ConnectionID) + len(d.Destination.Name)
	}
	return 0
}

// Confirms reports whether an item is a plain Response.
func (w *writer) Confirms(it *item) bool { return it.response && it.command == nil }

// Encode appends an item to the buffer.
func (w *writer) Encode(it *item) (err error) {
	c := w.c
	if it.response || it.counted {
		c.Paid++
		c.Leased = c.Leased || it.response
	}
	switch {
	case it.use != nil:
		w.encoder.Use(*it.use)
	case it.delivery != nil:
		return w.encodeDelivery(it)
	case it.window != nil:
		for n := it.window.freed.Swap(0); n > 0 && err == nil; n -= math.MaxInt32 {
			c.Buf, err = w.encoder.Append(c.Buf, &wire.ProducerAck{ProducerID: it.window.producer, Size: int32(min(n, math.MaxInt32))})
		}
	case it.command == nil:
		w.done.CorrelationID = it.correlationID
		c.Buf, err = w.encoder.Append(c.Buf, &w.done)
	default:
		if c.Buf, err = w.encoder.Append(c.Buf, it.command); it.endsList {
			<-c.unwrittenLists
		}
	}
	return err
}

// encodeDelivery encodes a message. If the client cannot receive the message, for example because
// it exceeds the client's frame size, the message is left to other consumers.
func (w *writer) encodeDelivery(it *item) (err error) {
	c, d := w.c, it.delivery
	if it.consumer.closed.Load() {
		d.Written()
		return nil
	}
	stored := d.Message
	var memory *budget.Hold
	defer func() {
		w.outgoing.rest, w.outgoing.message.DataStructure = nil, nil
		memory.Release()
	}()
	if !d.End {
		var converted *message.Message
		if converted, memory, err = convert(c, stored); err != nil {
			return err
		}
		d.Message = converted
	}
	if len(w.sent) == 0 || d.Message != nil && d.Message.InTime > w.outgoing.now {
		w.outgoing.now = c.opt.Now().UnixMilli()
	}
	command := w.outgoing.dispatch(it.consumer, d, c.base)
	it.consumer.applyAlias(command.Message)
	d.Message = stored
	tail, err := w.appendDispatch(command)
	if errors.Is(err, wire.ErrTooBig) && omitLongFields(command.Message, c.agreed.Tight) {
		tail, err = w.appendDispatch(command)
	}
	if errors.Is(err, wire.ErrTooBig) && !d.End {
		if !w.declined {
			w.declined = true
			c.opt.Logger.Warn("Skipping messages that are too large for an OpenWire client: they stay pending for other consumers", "remote", c.remote, "message", d.Message.ID, "error", err)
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
	w.outgoing.releaseProperties()
	if err == nil {
		err = c.EndFrame(w.outgoing.rest, tail, memory)
	}
	if err == nil && memory != nil && command.Message.DataStructure != nil { // the embedded body must not outlast its memory
		embedded := c.Buf
		c.Buf = nil
		err = c.EndFrame(embedded, nil, memory)
	}
	w.sent = append(w.sent, d)
	return err
}

// appendDispatch encodes a command. If it has a big body, tail is the part after that body.
func (w *writer) appendDispatch(command *wire.MessageDispatch) (tail []byte, err error) {
	if c, rest := w.c, w.outgoing.rest; rest == nil {
		c.Buf, err = w.encoder.Append(c.Buf, command)
	} else {
		c.Buf, tail, err = w.encoder.AppendAround(c.Buf, command, len(rest))
	}
	return tail, err
}

// Sent releases the messages that were written, so that unacknowledged deliveries do not keep their
// bodies in memory.
func (w *writer) Sent() {
	for _, d := range w.sent {
		d.Message = nil
		d.Written()
	}
	clear(w.sent)
	w.sent = w.sent[:0]
}

// HangUp closes the broker's side of the connection.
func (w *writer) HangUp() {
	w.c.mu.Lock()
	bc := w.c.bc
	w.c.mu.Unlock()
	if bc != nil {
		bc.Close()
	}
}
