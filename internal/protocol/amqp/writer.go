package amqp

import (
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

const maxOutgoingFrame = 1 << 20 // maximum size of an outgoing frame in bytes, even if the client allows more

// An item is one frame in the writer's queue.
type item struct {
	header   string // a protocol header instead of a frame
	sasl     bool
	session  *session // selects the channel; nil means channel 0
	body     wire.Composite
	confirms bool // the frame may be written only while this node holds the lease
}

// A writer encodes the output of a connection: first the queued frames, then the sessions'
// messages.
type writer struct {
	c       *connection
	ready   []*session // sessions that may have messages to send, in round-robin order; guarded by connection.mu
	holding int        // messages that have memory of the budget; guarded by connection.mu
	parked  []*session // sessions that wait for that memory; guarded by connection.mu
	message []byte
	sent    []*broker.Delivery
}

// push queues a frame.
func (w *writer) push(it item) {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	w.add(it)
}

// add is like push, but the caller holds connection.mu.
func (w *writer) add(it item) {
	if it.session == nil || !it.session.closed {
		w.c.Owed++
		w.c.Add(it)
	}
}

// Weight returns the bytes of the client's text that a reply can repeat.
func (w *writer) Weight(it *item) int {
	switch b := it.body.(type) {
	case *wire.Attach:
		return len(wire.AppendFrame(nil, 0, b, nil))
	case *wire.Disposition:
		state := b.State
		if tx, ok := state.(*wire.TransactionalState); ok {
			state = tx.Outcome
		}
		if r, ok := state.(*wire.Rejected); ok && r.Error != nil {
			return len(r.Error.Condition) + len(r.Error.Description)
		}
	default:
		if e := errorOf(b); e != nil {
			return len(e.Description)
		}
	}
	return 0
}

// Confirms reports whether an item accepts a message or a commit.
func (w *writer) Confirms(it *item) bool {
	d, ok := it.body.(*wire.Disposition)
	return ok && d.State == wire.State(accepted)
}

// Encode appends a frame to the buffer.
func (w *writer) Encode(it *item) error {
	c, channel := w.c, uint16(0)
	if it.session != nil {
		channel = it.session.channel
	}
	if f, ok := it.body.(*wire.Flow); ok {
		it.session.fillFlow(f)
	}
	if e := errorOf(it.body); e != nil {
		e.Description = truncate(e.Description, int(min(max(c.maxFrame, wire.MinMaxFrameSize)-errorFrameOverhead, maxErrorText)))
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

// Fill appends message transfers until the buffer is full or no message can be sent.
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

// Sent releases the deliveries that were written, so that unsettled deliveries do not keep message
// bodies in memory.
func (w *writer) Sent() {
	for _, d := range w.sent {
		d.Message = nil
		d.Written()
	}
	clear(w.sent)
	w.sent = w.sent[:0]
	if cap(w.message) > duplex.FullBuffer {
		w.message = nil // do not keep a large buffer on a connection that may become idle
	}
}

// HangUp unregisters the connection from the broker.
func (w *writer) HangUp() {
	w.c.mu.Lock()
	bc := w.c.bc
	w.c.mu.Unlock()
	if bc != nil {
		bc.Close()
	}
}
