package amqp

import (
	"slices"
	"sync/atomic"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// The broker sends a Detach, End or Close only after the earlier work has completed. A Detach waits
// for the outcomes of its link's messages, an End waits until the links of its session have ended,
// and a Close waits for the work of all links. If an outcome is unknown, that work never completes,
// and the broker closes the connection without a reply.

// A barrier calls a function when all work added to the barrier has completed.
type barrier struct {
	pending atomic.Int64
	onDone  func()
}

// newBarrier returns a barrier that already has one piece of work, so that onDone is not called too
// early. The caller adds the other work and then calls done once.
func newBarrier(onDone func()) *barrier {
	b := &barrier{onDone: onDone}
	b.add()
	return b
}

func (b *barrier) add() { b.pending.Add(1) }

// done completes one piece of work. The caller must not hold connection.mu.
func (b *barrier) done() {
	if b.pending.Add(-1) == 0 {
		b.onDone()
	}
}

// completed is the variant of done for use as the callback of a broker request. It does nothing if
// the outcome is unknown or this node is not the master.
func (b *barrier) completed(err error) {
	if err == nil || !mustNotReply(err) {
		b.done()
	}
}

// spawn calls f on a new goroutine owned by the connection, unless the connection is closed. mu is
// held.
func (c *connection) spawn(f func()) {
	if !c.isClosed() {
		c.Work.Go(f)
	}
}

// An outcomeWaiter waits for the outcomes of all messages that a link had received when the waiter
// was created.
type outcomeWaiter struct {
	last    uint64 // sequence number of the last of these messages
	pending int    // number of these messages that have no outcome yet
	barrier *barrier
}

// awaitOutcomes makes b wait for the outcomes of all messages that the link has received so far. mu
// is held.
func (p *producer) awaitOutcomes(b *barrier) {
	if p.pending > 0 {
		b.add()
		p.waiters = append(p.waiters, &outcomeWaiter{last: p.received, pending: p.pending, barrier: b})
	}
}

// outcomeQueued records that the outcome of a message is queued for the client. mu is held.
func (p *producer) outcomeQueued(in *incoming) {
	if in.awaited {
		p.s.c.Answered()
	}
	p.finished++
	p.completed(in.sequence)
}

// completed notifies the waiters that the message with the given sequence number has an outcome.
// Sequence number 0 denotes the Attach. mu is held.
func (p *producer) completed(sequence uint64) {
	p.pending--
	p.waiters = slices.DeleteFunc(p.waiters, func(f *outcomeWaiter) bool {
		if sequence <= f.last {
			f.pending--
		}
		if f.pending == 0 {
			p.s.c.spawn(f.barrier.done) // on a new goroutine, because the caller may be a goroutine of the broker
		}
		return f.pending == 0
	})
	p.replenish()
}

// removeLink removes a link from its session and returns a function that ends the link. The caller
// must call that function after releasing mu. If answer is not nil, it is sent when the link has
// ended. mu is held.
func (s *session) removeLink(handle uint32, closed bool, answer *wire.Detach) func() {
	c, l := s.c, s.links[handle]
	delete(s.links, handle)
	s.ending.add()
	c.closing.add()
	return func() {
		l.detach(closed, func(refused error) {
			if answer != nil {
				answer.Handle = l.localHandle()
				if refused != nil {
					answer.Error = conditionOf(refused)
				}
				c.mu.Lock()
				s.sendDetach(answer)
				c.mu.Unlock()
			}
			s.ending.done()
			c.closing.done()
		})
	}
}

// handleDetach ends a link at the client's request, and replies when the link has ended.
func (s *session) handleDetach(d *wire.Detach) {
	c := s.c
	c.mu.Lock()
	if s.links[d.Handle] == nil {
		c.mu.Unlock()
		return // the broker has detached first
	}
	if k, ok := s.links[d.Handle].(*consumer); ok {
		k.onlyPrefetched = c.qpidJMS
	}
	end := s.removeLink(d.Handle, d.Closed, &wire.Detach{Closed: d.Closed})
	c.mu.Unlock()
	end()
}

// forceDetach closes a link from the broker's side with an error. handle is the client's handle.
func (s *session) forceDetach(handle uint32, l link, err error) {
	c := s.c
	c.mu.Lock()
	if s.links[handle] != l {
		c.mu.Unlock()
		return
	}
	end := s.removeLink(handle, false, &wire.Detach{Closed: true, Error: conditionOf(err)})
	c.mu.Unlock()
	end()
}

// sendDetach queues a Detach and frees its handle. mu is held.
func (s *session) sendDetach(d *wire.Detach) {
	s.c.out.add(item{session: s, body: d, confirms: d.Error == nil})
	delete(s.handles, d.Handle)
}

// end ends the session and its links. Durable subscriptions are kept.
func (s *session) end(endError *wire.Error) {
	c := s.c
	var links []func()
	c.mu.Lock()
	for handle := range s.links {
		links = append(links, s.removeLink(handle, false, nil))
	}
	s.links, s.endError = nil, endError
	c.mu.Unlock()
	for _, end := range links {
		end()
	}
	s.ending.done()
}

// sendEnd queues the End. It is called after the last link has ended.
func (s *session) sendEnd() {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.add(item{session: s, body: &wire.End{Error: s.endError}, confirms: s.endError == nil})
	s.closed = true
	delete(c.mu.channels, uint32(s.channel))
}

// handleClose answers the client's Close once every earlier message has an outcome and every
// settlement is in the log.
func (c *connection) handleClose() {
	c.mu.Lock()
	if c.mu.closeReceived || c.Ending {
		c.mu.Unlock()
		return
	}
	c.mu.closeReceived = true
	c.bc.SignOff()
	c.Owed++ // for the reply to the Close
	var links []link
	for _, s := range c.mu.sessions {
		for _, l := range s.links {
			links = append(links, l)
			if p, ok := l.(*producer); ok {
				p.awaitOutcomes(c.closing)
			}
		}
	}
	c.mu.Unlock()
	for _, l := range links {
		if k, ok := l.(*consumer); ok {
			k.stopPresettling()
		}
	}
	c.bc.Leave()
	answer := func() {
		for _, l := range links {
			c.closing.add()
			l.requestQueue().After(c.closing.completed)
		}
		c.bc.After(c.closing.completed)
	}
	if !c.Turns.Blocked() {
		answer()
		return
	}
	c.Work.Go(func() {
		c.Turns.Idle()
		answer()
	})
}
