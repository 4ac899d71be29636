package amqp

import (
	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
)

const largest = 1 << 20 // bytes of a frame, for clients that read any

// An item is one frame in the queue of the writer.
type item struct {
	header   string // a protocol header instead of a frame
	sasl     bool
	session  *session // whose channel it goes to; nil: 0
	body     wire.Composite
	confirms bool // it may only leave under the lease
}

// A writer encodes what the client is told: the frames that are queued, then what the sessions have to send.
type writer struct {
	c       *conversation
	ready   []*session // that may have messages to send, in turn; guarded by conversation.mu
	message []byte
	sent    []*broker.Delivery
}

// push queues a frame.
func (w *writer) push(it item) {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	w.add(it)
}

// add is push for a caller that holds conversation.mu.
func (w *writer) add(it item) {
	if it.session == nil || !it.session.closed {
		w.c.Owed++
		w.c.Add(it)
	}
}

// Encode appends a frame to the buffer.
func (w *writer) Encode(it *item) error {
	c, channel := w.c, uint16(0)
	if it.session != nil {
		channel = it.session.channel
	}
	if f, ok := it.body.(*wire.Flow); ok {
		it.session.fill(f)
	}
	if e := errorOf(it.body); e != nil {
		e.Description = shortened(e.Description, int(min(max(c.frame, wire.MinMaxFrameSize)-aroundText, longestText)))
	}
	c.Paid++
	c.Leased = c.Leased || it.confirms
	switch {
	case it.header != "":
		c.Buf = append(c.Buf, it.header...)
	case it.sasl:
		c.Buf = wire.AppendSASL(c.Buf, it.body)
	default:
		c.Buf = wire.AppendFrame(c.Buf, channel, it.body, nil)
	}
	return nil
}

// Fill appends messages.
func (w *writer) Fill() {
	for len(w.c.Buf) < duplex.FullBuffer {
		if !w.sendNext() {
			return
		}
	}
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	w.c.Wake()
}

// Sent lets go of what was written, so that what the client has and did not settle holds no bodies.
func (w *writer) Sent() {
	for _, d := range w.sent {
		d.Message = nil
		d.Written()
	}
	clear(w.sent)
	w.sent = w.sent[:0]
	if cap(w.message) > duplex.FullBuffer {
		w.message = nil // the connection may be idle from now on
	}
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
