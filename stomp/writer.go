package stomp

import (
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/payload"
	"github.com/quorate/quorate/stomp/frame"
)

const bigBody = 32 << 10 // written without copying it

// An item is one frame in the queue of the writer, or what is to be done behind the frames before it.
type item struct {
	closes   *subscription // ends when all that was written of it is acknowledged
	closed   func(error)   // outcome of that
	delivery *broker.Delivery
	sub      *subscription // of the delivery
	receipt  string
	frame    []byte // encoded: CONNECTED, ERROR
	answer   bool   // a RECEIPT, or the ERROR frame that stands for it
}

// A writer encodes what the client is told.
type writer struct {
	s    *session
	sent []item // deliveries in the buffer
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

// deliver writes a message, a large one from where it lies.
func (w *writer) deliver(it *item) error {
	s := w.s
	if it.sub.closed.Load() {
		it.delivery.Written()
		return nil
	}
	s.Leased = true
	if d := it.delivery; !d.End {
		d.Message = transformMap(payload.Portable(d.Message), it.sub.transformation)
	}
	s.Buf = s.appendMessage(s.Buf, it.sub, it.delivery)
	if body := deliveredBody(it.delivery); len(body) < bigBody || s.opt.FrameByFrame {
		s.Buf = frame.Close(s.Buf, body)
	} else {
		s.Buf = append(s.Buf, '\n')
		if err := s.Through(body); err != nil {
			return err
		}
		s.Buf = append(s.Buf, 0, '\n')
	}
	w.sent = append(w.sent, *it)
	return nil
}

// Sent lets go of what was written, so that a backlog which the client
// has and did not acknowledge holds no bodies. In auto mode that was all: the
// last delivery of a subscription is acknowledged for all before it.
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
			it.delivery.Sub.Ack(it.delivery, true, nil, w.s.ackDone)
			it.sub.calls.Unlock()
		}
	}
	clear(w.sent)
	w.sent = w.sent[:0]
}

// HangUp ends the client's connection at the broker.
func (w *writer) HangUp() {
	w.s.mu.Lock()
	bc := w.s.bc
	w.s.mu.Unlock()
	if bc != nil {
		bc.Close()
	}
}
