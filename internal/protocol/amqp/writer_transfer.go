package amqp

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/protocol/amqp/mapping"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// An outgoingMessage is the unsent remainder of a message that is being transferred.
type outgoingMessage struct {
	transfer wire.Transfer
	message  []byte   // nil until the message is encoded
	more     [][]byte // the parts after message
	memory   *budget.Hold
	visible  *broker.Delivery // the delivery as the client sees it
	consumer *consumer
	delivery *broker.Delivery
}

// schedule hands the session to the writer if the session has data to send and an open window. mu
// is held.
func (s *session) schedule() {
	if s.scheduled || s.closed || s.window == 0 || s.partial == nil && len(s.ready) == 0 {
		return
	}
	s.scheduled = true
	s.c.out.ready = append(s.c.out.ready, s)
	s.c.Wake()
}

// next picks the next session that can send. If the session has a partly sent message, the consumer
// and the delivery are nil. Otherwise next dequeues a delivery from the session's consumers in
// round-robin order, and uses one link credit. mu is held.
func (w *writer) next() (*session, *consumer, *broker.Delivery) {
	for len(w.ready) > 0 {
		s := w.ready[0]
		w.ready = w.ready[1:]
		s.scheduled = false
		if s.closed || s.window == 0 {
			continue
		}
		if s.partial != nil {
			return s, nil, nil
		}
		for len(s.ready) > 0 {
			k := s.ready[0]
			s.ready = s.ready[1:]
			k.scheduled = false
			if len(k.queue) == 0 || k.credit() == 0 || k.closed {
				continue
			}
			d := k.queue[0]
			k.queue[0] = nil
			k.queue = k.queue[1:]
			k.count++
			k.schedule()
			s.schedule() // other consumers may have deliveries too
			return s, k, d
		}
	}
	w.ready = nil
	return nil, nil, nil
}

// sendNext encodes one message, or as much of it as the session window allows. It returns false if
// there is nothing to send, or if queued frames must be written first.
func (w *writer) sendNext() bool {
	c := w.c
	c.mu.Lock()
	if len(c.Queue) > 0 || c.Ending || c.mu.closeReceived {
		c.mu.Unlock()
		return false
	}
	s, k, d := w.next()
	if s == nil {
		c.mu.Unlock()
		return false
	}
	p := s.partial
	s.partial = nil
	visible := d
	if p == nil {
		id := s.nextDelivery
		s.nextDelivery++
		k.sending = true
		if !k.presettled && !k.browser {
			u := &unsettled{consumer: k, id: id, delivery: d.ID}
			s.unsettled[id] = u
			k.unsettled.Add(u)
			u.count(1)
			u.flagged, visible = k.applyFlag(d)
		}
		p = &outgoingMessage{consumer: k, delivery: d, visible: visible, transfer: wire.Transfer{
			Handle: k.handle, DeliveryID: wire.Some(id), DeliveryTag: binary.BigEndian.AppendUint32(nil, id),
			MessageFormat: wire.Some[uint32](0), Settled: wire.Some(k.presettled),
		}}
	}
	// Update the consumer's request for messages before this delivery stops counting against the
	// connection's delivery budget.
	limited := k != nil && k.browser
	c.mu.Unlock()
	if limited {
		k.demand()
	}
	if p.message == nil {
		if err := w.encode(p); err != nil {
			return w.postpone(s, p, err)
		}
		if limit := p.consumer.maxMessageSize; limit > 0 && uint64(p.size()) > limit {
			w.skip(s, p)
			return true
		}
	}
	w.encodeFrames(s, p)
	return true
}

func (w *writer) encode(p *outgoingMessage) error {
	c := w.c
	if !mapping.IsLarge(p.visible.Message) {
		w.message, p.transfer.MessageFormat.Value = mapping.Append(w.message[:0], p.visible, time.Now())
		p.message = w.message
		return nil
	}
	large, err := mapping.EncodeLarge(c, p.visible, time.Now())
	p.more, p.transfer.MessageFormat.Value, p.memory = large.Parts, large.Format, large.Memory
	if p.memory != nil {
		c.mu.Lock()
		w.holding++
		c.mu.Unlock()
	}
	return err
}

func (p *outgoingMessage) size() int {
	n := len(p.message)
	for _, part := range p.more {
		n += len(part)
	}
	return n
}

// appendFrame appends the next frame of the message to b.
func (p *outgoingMessage) appendFrame(b []byte, channel uint16, limit uint32) []byte {
	next := p.message
	for _, part := range p.more { // at the end of a part, join enough bytes to overfill the frame
		if missing := int(limit) - len(next); missing > 0 {
			next = slices.Concat(next, part[:min(len(part), missing)])
		}
	}
	b, rest := wire.AppendTransfer(b, channel, &p.transfer, next, limit)
	sent := len(next) - len(rest)
	p.memory.Moved(sent)
	if rest == nil {
		p.message, p.more = nil, nil
		return b
	}
	for sent >= len(p.message) {
		sent, p.message, p.more = sent-len(p.message), p.more[0], p.more[1:]
	}
	p.message = p.message[sent:]
	return b
}

// postpone keeps a message that got no memory until another session of the connection has released
// some. It reports whether the writer can continue.
func (w *writer) postpone(s *session, p *outgoingMessage, err error) bool {
	c := w.c
	if !errors.Is(err, budget.ErrCanceled) || c.isClosed() {
		c.Abort(err)
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.consumer.closed {
		w.abandon(s, p)
	} else {
		s.partial = p
	}
	if s.partial == nil || w.holding == 0 {
		s.schedule()
	} else if !slices.Contains(w.parked, s) {
		w.parked = append(w.parked, s)
	}
	return true
}

// abandon drops the rest of a message whose link has ended. mu is held.
func (w *writer) abandon(s *session, p *outgoingMessage) {
	if !p.transfer.More {
		s.nextDelivery-- // the client has not seen this id, and Proton requires consecutive ids
	}
	p.delivery.Written()
	w.release(p)
}

// release returns the memory of a message. mu is held.
func (w *writer) release(p *outgoingMessage) {
	if p.memory == nil {
		return
	}
	p.memory.Release()
	w.holding--
	for _, s := range w.parked {
		s.schedule()
	}
	p.memory, w.parked = nil, nil
}

// encodeFrames encodes as many frames of a message as the session window allows.
func (w *writer) encodeFrames(s *session, p *outgoingMessage) {
	c := w.c
	c.Leased = true
	for {
		before, first := len(c.Buf), !p.transfer.More
		c.Buf = p.appendFrame(c.Buf, s.channel, min(c.maxFrame, maxOutgoingFrame))
		// A presettled message is consumed with its last frame. Until then the client cannot have seen it.
		if k := p.consumer; p.message == nil && (k.presettled || k.browser) {
			if !k.settle(p.delivery.ID, p.delivery.ID, broker.Outcome{}, nil, nil) {
				c.Buf = c.Buf[:before]
				w.withdraw(s, p, first)
				return
			}
		}
		c.mu.Lock()
		s.window -= min(s.window, 1) // a Flow may have closed the window during the encoding
		s.nextOutgoing++
		if p.message == nil {
			w.release(p)
			p.consumer.sending = false
			p.consumer.finishDrain()
			s.schedule()
			s.suspendIfClosed()
			c.mu.Unlock()
			w.sent = append(w.sent, p.delivery)
			return
		}
		if s.window == 0 || len(c.Buf) >= duplex.FullBuffer {
			w.message = nil // the buffer now belongs to p
			if p.consumer.closed {
				w.abandon(s, p)
			} else {
				s.partial = p
			}
			s.schedule()
			s.suspendIfClosed()
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
	}
}

// withdraw drops a presettled delivery whose link ended while the last frame was being encoded. The
// message is back in its queue, so sending that frame would deliver it twice. unseen is true if no
// earlier frame of the delivery was sent.
func (w *writer) withdraw(s *session, p *outgoingMessage, unseen bool) {
	w.c.mu.Lock()
	w.release(p)
	if unseen {
		s.nextDelivery-- // reuse the delivery id, because Proton requires consecutive ids
	}
	s.schedule()
	w.c.mu.Unlock()
	p.delivery.Written()
}

// skip declines a message that exceeds the max-message-size of its link [AMQP 2.7.3]. The message stays in
// its queue for other consumers.
func (w *writer) skip(s *session, p *outgoingMessage) {
	c, k, d := w.c, p.consumer, p.delivery
	c.mu.Lock()
	if u := s.unsettled[p.transfer.DeliveryID.Value]; u != nil {
		s.forget(u)
	}
	s.nextDelivery-- // the client has not seen this id, and Proton requires consecutive ids
	w.release(p)
	k.count--
	k.sending = false
	k.returning++
	k.schedule()
	s.schedule() // other consumers may have waited behind the message
	first := !k.oversizeLogged
	k.oversizeLogged = true
	c.mu.Unlock()
	if first {
		c.opt.Logger.Warn("Skipping messages that exceed the max-message-size of an AMQP link", "remote", c.remote, "link", k.name,
			"message", d.Message.ID, "bytes", p.size(), "allowed", k.maxMessageSize)
	}
	k.subMu.Lock()
	if !k.subClosed {
		d.Sub.Decline(d, "the message exceeds the max-message-size of the AMQP link")
	}
	k.subMu.Unlock()
	d.Written()
	k.finishReturn()
	k.demand()
}
