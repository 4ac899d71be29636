package stomp

import (
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/stomp/frame"
)

// A reply is a receipt that is owed. Replies leave in the order of their
// frames, each once it is ready and those before it have left.
type reply struct {
	receipt   string
	requested bool   // for a receipt, whose name may be empty
	refusal   []byte // the ERROR frame that is written instead
	ready     bool
	unordered bool // not in the order
	last      bool // the reply to DISCONNECT: nothing follows
}

// id returns the receipt that the client asked for; r may be nil.
func (r *reply) id() string {
	if r == nil {
		return ""
	}
	return r.receipt
}

// expect owes a receipt for f, if the client wants one; else it returns nil.
// An expedited one leaves as soon as it is ready: a receipt does not say that
// the frames before were processed [STOMP 1.2 RECEIPT].
func (s *session) receiptFor(f *frame.Frame, expedited bool) *reply {
	receipt, ok := f.Get("receipt")
	if !ok {
		return nil
	}
	r := &reply{receipt: receipt, requested: true, unordered: expedited}
	if !expedited {
		s.addPending(r)
	}
	return r
}

// owed returns the reply for a frame that is refused, whether or not the client wants a
// receipt for it.
func (s *session) replyFor(f *frame.Frame, expedited bool) *reply {
	r := s.receiptFor(f, expedited)
	if r == nil {
		if r = (&reply{unordered: expedited}); !expedited {
			s.addPending(r)
		}
	}
	return r
}

func (s *session) addPending(r *reply) {
	s.mu.Lock()
	s.mu.replies = append(s.mu.replies, r)
	s.Owed++
	s.mu.Unlock()
}

// ready lets a reply leave. A nil one is nothing.
func (s *session) ready(r *reply) {
	if r == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.ready = true
	if r.unordered {
		s.sendReply(r)
		return
	}
	n := 0
	for n < len(s.mu.replies) && s.mu.replies[n].ready {
		s.sendReply(s.mu.replies[n])
		n++
	}
	clear(s.mu.replies[:n])
	if s.mu.replies = s.mu.replies[n:]; len(s.mu.replies) == 0 {
		s.mu.replies = nil
	}
}

// sendReply queues a reply for the writer. mu is held.
func (s *session) sendReply(r *reply) {
	if r.unordered {
		s.Owed++
	}
	var answer item
	if r.refusal != nil || r.requested {
		answer = item{receipt: r.receipt, frame: r.refusal, answer: true}
	} else {
		s.Owed--
		s.Room.Broadcast()
	}
	switch {
	case r.last: // the writer releases the client id before it writes the last item
		s.AddLast(answer)
	case answer.answer:
		s.Add(answer)
	}
}

// settle returns what the broker calls with the outcome of a frame.
func (s *session) doneFunc(r *reply) func(error) {
	if r == nil {
		return s.done
	}
	return func(err error) {
		if err != nil {
			s.refuse(r, err)
			return
		}
		s.ready(r)
	}
}

// outcome is settle for a frame without a receipt.
func (s *session) handleResult(err error) {
	if err != nil {
		s.refuse(nil, err)
	}
}

// acked is outcome for acknowledgements. One of a message that is gone, expired
// or purged meanwhile, has nothing left to do.
func (s *session) handleAckResult(err error) {
	if err != nil && broker.KindOf(err) != broker.KindNotFound {
		s.refuse(nil, err)
	}
}

// settleAck is settle for acknowledgements.
func (s *session) ackDoneFunc(r *reply) func(error) {
	if r == nil {
		return s.ackDone
	}
	return func(err error) {
		if err != nil && broker.KindOf(err) != broker.KindNotFound {
			s.refuse(r, err)
			return
		}
		s.ready(r)
	}
}
