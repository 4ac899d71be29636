package stomp

import (
	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// An item is an entry in the writer's queue: a frame, or a subscription to close after the
// preceding frames.
type item struct {
	closes   *subscription // closed once its written messages are acknowledged
	closed   func(error)   // receives the result of closing
	delivery *broker.Delivery
	sub      *subscription // the subscription of delivery
	receipt  string
	frame    []byte // an encoded CONNECTED or ERROR frame
	answer   bool   // a RECEIPT, or the ERROR frame that replaces it
}

// A writer encodes the frames for the client.
type writer struct {
	s    *session
	sent []item // deliveries in the buffer
}

// Weight returns the bytes of the client's text that a reply can repeat.
func (w *writer) Weight(it *item) int { return len(it.receipt) + len(it.frame) }

// Confirms reports whether an item is a RECEIPT that needs no write of its own.
func (w *writer) Confirms(it *item) bool {
	return it.answer && it.frame == nil && !w.s.opt.FrameByFrame
}

// Encode appends a frame to the buffer.
func (w *writer) Encode(it *item) error {
	s := w.s
	if it.answer {
		s.Paid++
	}
	switch {
	case it.closes != nil:
		if err := s.Flush(); err != nil {
			return err
		}
		it.closes.close(it.closed)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.closing--
		s.Room.Broadcast()
		return nil
	case it.delivery != nil:
		if err := w.deliver(it); err != nil {
			return err
		}
	case it.answer && it.frame == nil:
		s.Leased = true
		s.Buf = frame.Open(s.Buf, frame.Receipt)
		s.Buf = s.version.AppendHeader(s.Buf, "receipt-id", it.receipt)
		s.Buf = frame.Close(s.Buf, nil)
	default:
		s.Buf = append(s.Buf, it.frame...)
	}
	if s.opt.FrameByFrame {
		return s.Flush()
	}
	return nil
}

// deliver writes a message. A large body bypasses the buffer.
func (w *writer) deliver(it *item) error {
	s := w.s
	if it.sub.closed.Load() {
		it.delivery.Written()
		return nil
	}
	d := it.delivery
	var memory *budget.Hold
	stored := d.Message
	if !d.End {
		converted, h, err := formFor(it.sub.transformation).For(s, stored)
		if err != nil {
			return err
		}
		defer func() {
			d.Message = stored
			h.Release()
		}()
		d.Message, memory = converted, h
	}
	s.Leased = true
	s.Buf = s.appendMessage(s.Buf, it.sub, d)
	if it.sub.namesFormat && !d.End {
		s.Buf = s.version.AppendHeader(s.Buf, frame.HeaderFormat, formatOf(stored, d.Message))
	}
	if _, inParts := s.conn.(duplex.PartsWriter); s.opt.FrameByFrame && !inParts {
		s.Buf = frame.Close(s.Buf, deliveredBody(d))
	} else {
		s.Buf = append(s.Buf, '\n')
		if err := s.EndFrame(deliveredBody(d), []byte{0, '\n'}, memory); err != nil {
			return err
		}
	}
	w.sent = append(w.sent, *it)
	return nil
}

// Sent releases the written messages, so that unacknowledged deliveries do not keep their bodies in
// memory. In auto mode it also acknowledges them, with one cumulative acknowledgement for each run
// of deliveries of a subscription.
func (w *writer) Sent() {
	for i := range w.sent {
		it := &w.sent[i]
		it.delivery.Message = nil
		it.delivery.Written()
		if it.sub.mode != ackAuto || it.delivery.End {
			continue
		}
		if i+1 == len(w.sent) || w.sent[i+1].sub != it.sub || w.sent[i+1].delivery.End {
			it.sub.calls.Lock()
			it.delivery.Sub.Settle(0, it.delivery.ID, broker.Outcome{NoReply: true}, nil, w.s.ackDone)
			it.sub.calls.Unlock()
		}
	}
	clear(w.sent)
	w.sent = w.sent[:0]
}

// HangUp closes the broker connection.
func (w *writer) HangUp() {
	w.s.mu.Lock()
	bc := w.s.bc
	w.s.mu.Unlock()
	if bc != nil {
		bc.Close()
	}
}
