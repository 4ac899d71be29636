package amqp

import (
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/amqp/wire"
)

// A Detach, End or Close from the broker never overtakes earlier work. The Detach follows the outcomes
// of its link, the End follows the links of its session, and the Close follows all of them. Work with an
// unknown outcome never completes: the broker ends the connection without an answer.

// A barrier calls a function when all the work that was added has completed.
type barrier struct {
	left atomic.Int64
	then func()
}

// newBarrier returns a barrier with one piece of work, which its owner completes after adding the others.
func newBarrier(then func()) *barrier {
	b := &barrier{then: then}
	b.add()
	return b
}

func (b *barrier) add() { b.left.Add(1) }

// done completes one piece of work. The caller does not hold conversation.mu.
func (b *barrier) done() {
	if b.left.Add(-1) == 0 {
		b.then()
	}
}

// completed is done for the callback of a request to the broker.
func (b *barrier) completed(err error) {
	if err == nil || !silent(err) {
		b.done()
	}
}

// spawn calls f on a goroutine of the connection, unless the connection is over. mu is held.
func (c *conversation) spawn(f func()) {
	if !c.isOver() {
		c.Work.Go(f)
	}
}

// A follower waits for the outcomes of the messages that a link had received at some moment.
type follower struct {
	last    uint64 // the sequence number of the last of these messages
	left    int    // how many of them have no outcome yet
	barrier *barrier
}

// precede makes b wait for the outcomes of all messages that the link has received so far. mu is held.
func (p *producer) precede(b *barrier) {
	if p.open > 0 {
		b.add()
		p.followers = append(p.followers, &follower{last: p.received, left: p.open, barrier: b})
	}
}

// answered records that the outcome of a message is queued for the client. mu is held.
func (p *producer) answered(in *incoming) {
	p.taken++
	p.completed(in.sequence)
}

// completed releases the followers that wait for the message with a sequence number. 0 stands for the Attach. mu is held.
func (p *producer) completed(sequence uint64) {
	p.open--
	p.followers = slices.DeleteFunc(p.followers, func(f *follower) bool {
		if sequence <= f.last {
			f.left--
		}
		if f.left == 0 {
			p.s.c.spawn(f.barrier.done) // the caller may be a goroutine of the broker
		}
		return f.left == 0
	})
	p.replenish()
}

// retire removes a link from its session, and returns the function that ends the link. The caller calls
// that function after releasing mu. answer is sent when the link has ended, unless it is nil. mu is held.
func (s *session) retire(handle uint32, closed bool, answer *wire.Detach) func() {
	c, l := s.c, s.links[handle]
	delete(s.links, handle)
	s.ending.add()
	c.closing.add()
	return func() {
		l.detach(closed, func() {
			if answer != nil {
				answer.Handle = l.number()
				c.mu.Lock()
				s.detached(answer)
				c.mu.Unlock()
			}
			s.ending.done()
			c.closing.done()
		})
	}
}

// detach answers the client's Detach when the link has ended.
func (s *session) detach(d *wire.Detach) {
	c := s.c
	c.mu.Lock()
	if s.links[d.Handle] == nil {
		c.mu.Unlock()
		return // the broker has detached first
	}
	end := s.retire(d.Handle, d.Closed, &wire.Detach{Closed: d.Closed})
	c.mu.Unlock()
	end()
}

// dismiss ends a link from the broker's side. handle is the client's.
func (s *session) dismiss(handle uint32, l link, err error) {
	c := s.c
	c.mu.Lock()
	if s.links[handle] != l {
		c.mu.Unlock()
		return
	}
	end := s.retire(handle, false, &wire.Detach{Closed: true, Error: conditionOf(err)})
	c.mu.Unlock()
	end()
}

// detached sends a Detach. Its handle is free from then on. mu is held.
func (s *session) detached(d *wire.Detach) {
	s.c.out.add(item{session: s, body: d, confirms: d.Error == nil})
	delete(s.handles, d.Handle)
}

// end ends the session with its links. A durable subscription survives that.
func (s *session) end(why *wire.Error) {
	c := s.c
	var links []func()
	c.mu.Lock()
	for handle := range s.links {
		links = append(links, s.retire(handle, false, nil))
	}
	s.links, s.why = nil, why
	c.mu.Unlock()
	for _, end := range links {
		end()
	}
	s.ending.done()
}

// sayEnd sends the End, after the last link has ended.
func (s *session) sayEnd() {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.add(item{session: s, body: &wire.End{Error: s.why}, confirms: s.why == nil})
	s.closed = true
	delete(c.mu.channels, uint32(s.channel))
}

// farewell answers the client's Close when every earlier message has its outcome, and the log has every settlement.
func (c *conversation) farewell() {
	c.mu.Lock()
	if c.mu.parted || c.Ending {
		c.mu.Unlock()
		return
	}
	c.mu.parted = true
	c.Owed++ // the Close
	var links []link
	for _, s := range c.mu.sessions {
		for _, l := range s.links {
			links = append(links, l)
			if p, ok := l.(*producer); ok {
				p.precede(c.closing)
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
			l.requests().After(c.closing.completed)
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
