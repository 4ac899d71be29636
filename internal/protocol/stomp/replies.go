package stomp

import (
	"sync"

	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A reply is a pending RECEIPT or ERROR frame. Replies are sent in the order of their frames, each
// when it and all earlier replies are ready.
type reply struct {
	receipt   string
	requested bool   // the client requested a receipt, whose ID may be empty
	refusal   []byte // the ERROR frame that replaces the receipt
	ready     bool
	unordered bool // sent as soon as it is ready, regardless of frame order
	last      bool // the last frame, such as the reply to DISCONNECT

	sent      bool
	followers []item // the deliveries that wait for the reply to their SUBSCRIBE

	session  *session    // for done
	done     func(error) // finish, bound once
	reusable bool        // only session.mu.replies still refers to the reply
}

// sendReplies has the unused replies of SEND frames.
var sendReplies = sync.Pool{New: func() any { return new(reply) }}

// sendReplyFor is receiptFor and doneFunc for a SEND frame. The caller must not use the reply after the broker has accepted the message.
func (s *session) sendReplyFor(f *frame.Frame) (r *reply, done func(error)) {
	receipt, ok := f.Get("receipt")
	if !ok {
		return nil, s.done
	}
	if r = sendReplies.Get().(*reply); r.done == nil {
		r.done = r.finish
	}
	r.receipt, r.requested, r.session = receipt, true, s
	s.addPending(r)
	return r, r.done
}

func (r *reply) finish(err error) {
	if err != nil {
		r.session.refuse(r, err)
		return
	}
	r.reusable = true
	r.session.ready(r)
}

// id returns the receipt ID that the client requested. r may be nil.
func (r *reply) id() string {
	if r == nil {
		return ""
	}
	return r.receipt
}

// receiptFor registers a pending receipt for f. It returns nil if the client requested none.
// expedited is true for a frame that has overtaken a blocked frame. Its receipt is sent as soon as
// it is ready, which is allowed because a receipt does not imply that earlier frames were processed
// [STOMP 1.2 RECEIPT].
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

// replyFor registers the reply for a rejected frame, whether or not the client requested a receipt.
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

// awaitEarlierReplies waits until r, which may be nil, is the next reply. On an edge, a SUBSCRIBE could otherwise
// overtake a blocked SEND, and hold back the messages whose consumption would unblock it.
func (s *session) awaitEarlierReplies(r *reply) {
	s.Turns.Blocking(&s.requests, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for r != nil && s.mu.replies[0] != r && !s.Broken && !s.Ending {
			s.Room.Wait()
		}
	})
}

// ready marks r as ready and sends all replies that are now due. r may be nil.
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
	}
	s.Room.Broadcast()
	switch {
	case r.last: // the writer releases the client id before it writes the last item
		s.AddLast(answer)
	case answer.answer:
		s.Add(answer)
	}
	for _, it := range r.followers {
		s.Add(it)
	}
	if r.sent, r.followers = true, nil; r.reusable {
		*r = reply{done: r.done}
		sendReplies.Put(r)
	}
}

// doneFunc returns the callback that the broker calls with the outcome of a frame.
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

// handleResult is the callback for a frame without a receipt.
func (s *session) handleResult(err error) {
	if err != nil {
		s.refuse(nil, err)
	}
}

// handleAckResult is like handleResult for acknowledgements. It ignores a message that no longer
// exists because it has expired or was purged.
func (s *session) handleAckResult(err error) {
	if err != nil && broker.KindOf(err) != broker.KindNotFound {
		s.refuse(nil, err)
	}
}

// ackDoneFunc is like doneFunc for acknowledgements.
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
