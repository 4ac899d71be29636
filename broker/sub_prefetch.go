package broker

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker/queue"
)

// SetPrefetch changes how many deliveries may be outstanding. A consumer that has more
// gets nothing until it has settled enough. With 0 it gets what Pull and Flow ask for.
func (s *Subscription) SetPrefetch(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	more := n - s.window
	if s.closed || more == 0 {
		return
	}
	s.window = n
	switch {
	case s.browser != nil:
		s.browser.post(func() { s.browser.grant(more) })
	case s.pool != nil:
		s.pool.Give(more)
	default:
		for _, l := range s.sources {
			l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
				if l.box.machine != nil {
					l.box.machine.Grant(l.consumer, more)
				}
			}})
		}
	}
}

// Pull asks for one message, for a subscription without a prefetch: one delivery
// follows, or empty is called, on a goroutine of the broker that it must
// not block. It is called after wait; with wait 0 as soon as it is known that there
// is nothing, in the store neither; never with a negative wait. One Pull at a time:
// while one waits, another is refused with KindInUse.
func (s *Subscription) Pull(wait time.Duration, empty func()) error {
	return s.requestCredit("pull", 1, wait, empty, false)
}

// Flow asks for n messages beside those of the prefetch. What is left of an earlier Flow
// or Pull is void, and its empty is not called. Else it is as Pull: if not all n were
// there when the time has come, the rest is void and empty is called.
func (s *Subscription) Flow(n int, wait time.Duration, empty func()) error {
	return s.requestCredit("flow", n, wait, empty, true)
}

func (s *Subscription) requestCredit(op string, n int, wait time.Duration, empty func(), again bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return errorf(KindNotFound, op, "the subscription to %s has ended", s.spec.Destination)
	case s.browser != nil:
		return errorf(KindInvalidArgument, op, "a browser of %s has a prefetch", s.spec.Destination)
	case !again && s.window > 0:
		return errorf(KindInvalidArgument, op, "the subscription to %s has a prefetch of %d", s.spec.Destination, s.window)
	case !again && s.pulling.Load():
		return errorf(KindInUse, op, "the subscription to %s waits for a message already", s.spec.Destination)
	}
	s.pulling.Store(true)
	s.pullCount++
	p := &pullRequest{sub: s, number: s.pullCount, empty: empty, deadline: -1}
	switch {
	case wait == 0:
		p.deadline = 0
	case wait > 0:
		p.deadline = s.conn.r.now() + max(wait.Milliseconds(), 1)
	}
	if s.pool != nil {
		s.requestFromAll(p, n, wait)
		return nil
	}
	if len(s.sources) == 0 { // its queue was deleted at this moment, and is made anew
		s.conn.r.wg.Go(p.reportEmpty)
		return nil
	}
	l := s.sources[0]
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() { l.box.shard.pull(l, n, p) }})
	return nil
}

// askAll asks all mailboxes that a subscription takes from. mu is held.
func (s *Subscription) requestFromAll(p *pullRequest, n int, wait time.Duration) {
	s.pool.Flow(n)
	s.stopPullTimer()
	if wait > 0 {
		s.pullTimer = time.AfterFunc(wait, p.expire)
	}
	if wait != 0 {
		return
	}
	if len(s.sources) == 0 {
		s.conn.r.wg.Go(p.reportEmpty)
		return
	}
	p.left.Store(int64(len(s.sources)))
	for _, l := range s.sources {
		l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
			if l.box.machine == nil {
				p.mailboxEmpty()
				return
			}
			l.box.pulls = append(l.box.pulls, pullWaiter{l.consumer, p})
		}})
	}
}

// stopWaiting ends the time of what was asked of several mailboxes before. Most of it has
// come long ago: who asks a thousand times a second, and would wait for an hour, must not
// have millions of timers. mu is held.
func (s *Subscription) stopPullTimer() {
	if s.pullTimer != nil {
		s.pullTimer.Stop()
		s.pullTimer = nil
	}
}

// A pulling is what a subscription has asked for.
type pullRequest struct {
	sub      *Subscription
	number   uint64 // the last one counts
	deadline int64  // milliseconds since 1970; 0: when it is known that nothing is there; negative: none
	empty    func()
	left     atomic.Int64 // of several mailboxes, those that may have something
}

// A waiting is a consumer for which something was asked.
type pullWaiter struct {
	consumer *queue.Consumer
	*pullRequest
}

// dry notes that a mailbox has nothing: the only one, or one of several.
func (p *pullRequest) mailboxEmpty() {
	if p.sub.pool == nil {
		p.reportEmpty()
	} else if p.left.Add(-1) == 0 {
		p.expire()
	}
}

// over ends the waiting for what was asked of several mailboxes.
func (p *pullRequest) expire() {
	if p.sub.pool.Flowing() > 0 {
		p.reportEmpty()
	}
}

// none tells that not all was there, unless the subscription has ended, or asked again.
func (p *pullRequest) reportEmpty() {
	s := p.sub
	s.mu.Lock()
	void := s.closed || s.pullCount != p.number
	if !void {
		s.pulling.Store(false)
		if s.pool != nil {
			s.pool.Flow(0)
		}
	}
	s.mu.Unlock()
	if !void {
		p.empty()
	}
}

// current reports whether nothing was asked since.
func (p *pullRequest) current() bool {
	p.sub.mu.Lock()
	defer p.sub.mu.Unlock()
	return p.sub.pullCount == p.number
}

// pull lets a consumer have n messages of its mailbox beside those of its prefetch, or
// has empty called, on the shard, at the deadline. Called by the shard.
func (s *shard) pull(l *source, n int, p *pullRequest) {
	if l.box.machine == nil {
		p.reportEmpty()
		return
	}
	l.box.machine.Flow(l.consumer, n)
	l.box.pulls = append(l.box.pulls, pullWaiter{l.consumer, p})
	s.mark(l.box)
}

// pulled looks at who waits for messages after a dispatch.
func (s *shard) checkPulls(box *mailbox, now int64) {
	var empty []*pullRequest
	box.pulls = slices.DeleteFunc(box.pulls, func(w pullWaiter) bool {
		switch {
		case !w.current():
			return true
		case w.consumer.Gone():
		case box.machine.Flowing(w.consumer) == 0:
			return true // it has them
		case w.deadline == 0 && box.machine.Dry(w.consumer), w.deadline > 0 && now >= w.deadline:
			if w.consumer.Pool == nil {
				box.machine.Flow(w.consumer, 0)
			}
		default:
			return false
		}
		empty = append(empty, w.pullRequest)
		return true
	})
	for _, p := range empty {
		p.mailboxEmpty()
	}
}

// unpull tells those who wait for messages of a mailbox that goes.
func (b *mailbox) cancelPulls() {
	pulls := b.pulls
	b.pulls = nil
	for _, w := range pulls {
		w.mailboxEmpty()
	}
}

// nextPull gives the first deadline of those who wait, 0 if there is none.
func (b *mailbox) nextPull() int64 {
	first := int64(0)
	for _, w := range b.pulls {
		if w.deadline > 0 && (first == 0 || w.deadline < first) {
			first = w.deadline
		}
	}
	return first
}
