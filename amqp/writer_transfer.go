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
	if len(c.Queue) > 0 || c.Ending || c.mu.parted {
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
			u := &unsettled{consumer: k, id: id, delivery: d.ID, bytes: d.Retained()}
			s.unsettled[id] = u
			u.count(1)
			u.marked, shown = k.mark(d)
		}
		p = &parts{consumer: k, delivery: d, transfer: wire.Transfer{
			Handle: k.handle, DeliveryID: wire.Some(id), DeliveryTag: binary.BigEndian.AppendUint32(nil, id),
			MessageFormat: wire.Some[uint32](0), Settled: wire.Some(k.settled),
		}}
	}
	// The broker learns of the new limit before this delivery leaves the budget of the connection.
	limited := k != nil && (k.browser || k.due > 0 && k.overBytes())
	c.mu.Unlock()
	if limited {
		k.demand()
	}
	if p.message == nil {
		encode := mapping.Append
		if c.opt.UserIDs {
			encode = mapping.AppendWithUser
		}
		w.message, p.transfer.MessageFormat.Value = encode(w.message[:0], shown, time.Now())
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
		before, first := len(c.Buf), !p.transfer.More
		c.Buf, p.message = wire.AppendTransfer(c.Buf, s.channel, &p.transfer, p.message, min(c.frame, largest))
		// A presettled message is consumed with its last frame. Until then the client cannot have seen it.
		if k := p.consumer; p.message == nil && (k.settled || k.browser) {
			if !k.settle(p.delivery.ID, p.delivery.ID, broker.Outcome{}, nil, nil) {
				c.Buf = c.Buf[:before]
				w.withdraw(s, p, first)
				return
			}
		}
		c.mu.Lock()
		s.window--
		s.nextOutgoing++
		if p.message == nil {
			p.consumer.sending = false
			p.consumer.drained()
			s.awake()
			s.suspendIfClosed()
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
			s.suspendIfClosed()
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
	}
}

// withdraw gives up a presettled delivery whose link has ended while its last frame was encoded. The message is
// back in its queue, so that frame would deliver it twice. unseen says that the delivery had no earlier frame.
func (w *writer) withdraw(s *session, p *parts, unseen bool) {
	w.c.mu.Lock()
	if unseen {
		s.nextDelivery-- // see skip
	}
	s.awake()
	w.c.mu.Unlock()
	p.delivery.Written()
}

// skip declines a message that exceeds the max-message-size of its link [AMQP 2.7.3]. The message stays in
// its queue for other consumers.
func (w *writer) skip(s *session, p *parts) {
	c, k, d := w.c, p.consumer, p.delivery
	c.mu.Lock()
	if u := s.unsettled[p.transfer.DeliveryID.Value]; u != nil {
		s.forget(u)
	}
	s.nextDelivery-- // the client has not seen it, and Proton insists on numbers without a gap
	k.count--
	k.sending = false
	k.taking++
	k.awake()
	first := !k.declined
	k.declined = true
	c.mu.Unlock()
	if first {
		c.opt.Logger.Warn("An AMQP link skips messages that exceed its max-message-size", "remote", c.remote, "link", k.name,
			"message", d.Message.ID, "bytes", len(w.message), "allowed", k.largest)
	}
	k.calls.Lock()
	if !k.over {
		d.Sub.Decline(d, "the message exceeds the max-message-size of the AMQP link")
	}
	k.calls.Unlock()
	d.Written()
	k.taken()
	k.demand()
}
