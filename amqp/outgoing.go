package amqp

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/amqp/mapping"
	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
)

// parts is what is left of a message whose first frames have gone.
type parts struct {
	transfer wire.Transfer
	message  []byte
	consumer *consumer
	delivery *broker.Delivery
}

// awake has the writer look at the session. mu is held.
func (s *session) awake() {
	if s.listed || s.closed || s.window == 0 || s.rest == nil && len(s.ready) == 0 {
		return
	}
	s.listed = true
	s.c.out.ready = append(s.c.out.ready, s)
	s.c.Wake()
}

// next returns a session that may send, and what: the rest of a message, or the next one in turn. A frame of its
// window is taken. mu is held.
func (w *writer) next() (*session, *consumer, *broker.Delivery) {
	for len(w.ready) > 0 {
		s := w.ready[0]
		w.ready = w.ready[1:]
		s.listed = false
		if s.closed || s.window == 0 {
			continue
		}
		if s.rest != nil {
			return s, nil, nil
		}
		for len(s.ready) > 0 {
			k := s.ready[0]
			s.ready = s.ready[1:]
			k.listed = false
			if len(k.queue) == 0 || k.credit() == 0 || k.closed {
				continue
			}
			d := k.queue[0]
			k.queue[0] = nil
			k.queue = k.queue[1:]
			k.count++
			k.awake()
			s.awake() // others may have something, too
			return s, k, d
		}
	}
	w.ready = nil
	return nil, nil, nil
}

// sendNext encodes one message, or as much of it as the client takes. It reports false if there is
// nothing to send, or frames wait that go before.
func (w *writer) sendNext() bool {
	c := w.c
	c.mu.Lock()
	if len(c.Queue) > 0 || c.Ending {
		c.mu.Unlock()
		return false
	}
	s, k, d := w.next()
	if s == nil {
		c.mu.Unlock()
		return false
	}
	p := s.rest
	s.rest = nil
	shown := d
	if p == nil {
		id := s.nextDelivery
		s.nextDelivery++
		k.sending = true
		if !k.settled && !k.browser {
			u := &unsettled{consumer: k, id: id, delivery: d.ID}
			s.unsettled[id] = u
			u.marked, shown = k.mark(d)
		}
		p = &parts{consumer: k, delivery: d, transfer: wire.Transfer{
			Handle: k.handle, DeliveryID: wire.Some(id), DeliveryTag: binary.BigEndian.AppendUint32(nil, id),
			MessageFormat: wire.Some[uint32](0), Settled: wire.Some(k.settled),
		}}
	}
	c.mu.Unlock()
	if p.message == nil {
		w.message, p.transfer.MessageFormat.Value = mapping.Append(w.message[:0], shown, time.Now())
		if k.largest > 0 && uint64(len(w.message)) > k.largest {
			w.skip(s, p)
			return true
		}
		p.message = w.message
	}
	w.encodeParts(s, p)
	return true
}

// encodeParts encodes the frames of a message that the session has a window for.
func (w *writer) encodeParts(s *session, p *parts) {
	c := w.c
	c.Leased = true
	for {
		c.Buf, p.message = wire.AppendTransfer(c.Buf, s.channel, &p.transfer, p.message, min(c.frame, largest))
		// A presettled message is consumed with its last frame. Until then the client cannot have seen it.
		if k := p.consumer; p.message == nil && (k.settled || k.browser) {
			k.settle(p.delivery.ID, p.delivery.ID, broker.Outcome{}, nil, nil)
		}
		c.mu.Lock()
		s.window--
		s.nextOutgoing++
		if p.message == nil {
			p.consumer.sending = false
			p.consumer.drained()
			s.awake()
			c.mu.Unlock()
			w.sent = append(w.sent, p.delivery)
			return
		}
		if s.window == 0 || len(c.Buf) >= duplex.FullBuffer {
			w.message = nil // it belongs to what is left
			if p.consumer.closed {
				p.delivery.Written()
			} else {
				s.rest = p
				s.awake()
			}
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
	}
}

// skip makes a dead letter of a message that the client cannot take. It would come again for ever.
func (w *writer) skip(s *session, p *parts) {
	c, k, d := w.c, p.consumer, p.delivery
	c.mu.Lock()
	delete(s.unsettled, p.transfer.DeliveryID.Value)
	s.nextDelivery-- // the client has not seen it, and Proton insists on numbers without a gap
	k.count--
	k.sending = false
	k.taking++
	c.mu.Unlock()
	c.opt.Logger.Warn("message cannot be sent to an AMQP client", "remote", c.remote, "message", d.Message.ID, "bytes", len(w.message), "allowed", k.largest)
	d.Written()
	c.Work.Go(func() {
		k.settle(d.ID, d.ID, broker.Outcome{Result: broker.Poisoned, Cause: "the message is larger than its consumer takes (max-message-size)"}, nil, nil)
		k.taken()
		k.demand()
	})
}
