package master

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
)

func (s *subscription) SetPrefetch(n int) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	more := n - s.currentPrefetch
	if s.Closed() || more == 0 {
		return
	}
	s.currentPrefetch = n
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

func (s *subscription) Pull(wait time.Duration, empty func()) error {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if err := s.spec.CheckPull(s.Closed(), s.currentPrefetch, s.pulling.Load()); err != nil {
		return err
	}
	s.requestCredit(1, wait, empty)
	return nil
}

func (s *subscription) Flow(n int, wait time.Duration, empty func()) error {
	s.turns.end() // empty must follow the deliveries
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if err := s.spec.CheckFlow("flow", s.Closed()); err != nil {
		return err
	}
	s.requestCredit(n, wait, empty)
	return nil
}

// requestCredit implements Pull and Flow. Mu is held.
func (s *subscription) requestCredit(n int, wait time.Duration, empty func()) {
	s.pulling.Store(true)
	s.pullCount++
	p := &pullRequest{sub: s, number: s.pullCount, empty: empty, deadline: -1}
	switch {
	case wait == 0:
		p.deadline = 0
	case wait > 0:
		p.deadline = s.conn.master.now() + max(wait.Milliseconds(), 1)
	}
	if s.pool != nil {
		s.requestFromAll(p, n, wait)
		return
	}
	if len(s.sources) == 0 { // the queue was just deleted and is being created again
		s.conn.master.wg.Go(p.reportEmpty)
		return
	}
	l := s.sources[0]
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() { l.box.shard.pull(l, n, p) }})
}

// requestFromAll passes a pull request to all mailboxes of a subscription. Mu is held.
func (s *subscription) requestFromAll(p *pullRequest, n int, wait time.Duration) {
	s.pool.Flow(n)
	s.stopPullTimer()
	if wait > 0 {
		s.pullTimer = time.AfterFunc(wait, p.expire)
	}
	if wait != 0 {
		return
	}
	if len(s.sources) == 0 {
		s.conn.master.wg.Go(p.reportEmpty)
		return
	}
	p.left.Store(int64(len(s.sources)))
	for _, l := range s.sources {
		l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
			if l.box.machine == nil {
				p.mailboxEmpty()
				return
			}
			l.awaitPull(p)
		}})
	}
}

// stopPullTimer stops the timer of the previous request to several mailboxes. Most requests are
// satisfied long before their timeout. A client that pulls a thousand times per second with a
// timeout of one hour must not accumulate millions of timers. Mu is held.
func (s *subscription) stopPullTimer() {
	if s.pullTimer != nil {
		s.pullTimer.Stop()
		s.pullTimer = nil
	}
}

// A pullRequest is one call of Pull or Flow.
type pullRequest struct {
	sub      *subscription
	number   uint64 // only the subscription's latest request is valid
	deadline int64  // milliseconds since 1970; 0: as soon as no message is available; negative: no deadline
	empty    func()
	left     atomic.Int64 // with several mailboxes, the number that may still have a message
}

// A pullWaiter is a source with a pullRequest. It stays in mailbox.pulls after the request is satisfied, until its
// deadline, the next request or the end of the source. A dispatch therefore checks only the waiters that are due.
type pullWaiter struct {
	source *source
	*pullRequest
}

// Compare orders by deadline. Requests without one come last.
func (w pullWaiter) Compare(o pullWaiter) int {
	return cmp.Or(cmp.Compare(uint64(w.deadline), uint64(o.deadline)), cmp.Compare(w.sub.serial, o.sub.serial))
}

// unsatisfied reports whether the consumer still waits for a message of the request. The shard calls it.
func (w pullWaiter) unsatisfied() bool {
	if !w.current() {
		return false
	}
	m, c := w.source.box.machine, w.source.consumer
	return m == nil || c.Gone() || m.Flowing(c) > 0
}

// awaitPull makes p the request of the source. The shard calls it.
func (l *source) awaitPull(p *pullRequest) {
	l.forgetPull()
	l.pull = p
	l.box.pulls.Add(pullWaiter{l, p})
}

// forgetPull removes the source from mailbox.pulls. The shard calls it.
func (l *source) forgetPull() {
	if l.pull != nil {
		l.box.pulls.Delete(pullWaiter{l, l.pull})
		l.pull = nil
	}
}

// cancelPull reports an empty mailbox to the source's request, if it has an unsatisfied one. The shard calls it.
func (l *source) cancelPull() {
	w := pullWaiter{l, l.pull}
	if l.forgetPull(); w.pullRequest != nil && w.unsatisfied() {
		w.mailboxEmpty()
	}
}

// mailboxEmpty records that one of the request's mailboxes has no message for it.
func (p *pullRequest) mailboxEmpty() {
	if p.sub.pool == nil {
		p.reportEmpty()
	} else if p.left.Add(-1) == 0 {
		p.expire()
	}
}

// expire ends a request to several mailboxes, and calls empty if credit remains.
func (p *pullRequest) expire() {
	if p.sub.pool.Flowing() > 0 {
		p.reportEmpty()
	}
}

// reportEmpty calls empty, unless the subscription has ended or has made a newer request.
func (p *pullRequest) reportEmpty() {
	s := p.sub
	s.Mu.Lock()
	void := s.Closed() || s.pullCount != p.number
	if !void {
		s.pulling.Store(false)
		if s.pool != nil {
			s.pool.Flow(0)
		}
	}
	s.Mu.Unlock()
	if !void {
		p.empty()
	}
}

// current reports whether p is the subscription's latest request.
func (p *pullRequest) current() bool {
	p.sub.Mu.Lock()
	defer p.sub.Mu.Unlock()
	return p.sub.pullCount == p.number
}

// pull grants a consumer credit for n messages in addition to its prefetch. If credit remains at
// the deadline, empty is called on the shard. The shard calls pull.
func (s *shard) pull(l *source, n int, p *pullRequest) {
	if l.box.machine == nil {
		p.reportEmpty()
		return
	}
	l.box.machine.Flow(l.consumer, n)
	l.awaitPull(p)
	s.mark(l.box)
}

// checkPulls completes the pull requests whose deadline has come. It runs after a
// dispatch.
func (s *shard) checkPulls(box *mailbox, now int64) {
	var empty []pullWaiter
	var ended []*source
	for w := range box.pulls.All() {
		if w.deadline < 0 || w.deadline > now {
			break
		}
		if w.unsatisfied() {
			if w.deadline == 0 && !box.machine.Dry(w.source.consumer) {
				continue
			}
			empty = append(empty, w)
		}
		ended = append(ended, w.source)
	}
	for _, l := range ended {
		l.forgetPull()
	}
	if len(empty) > 0 && box.durable != nil {
		box.noteEmptyPull()
	}
	for _, w := range empty {
		if c := w.source.consumer; !c.Gone() && c.Pool == nil {
			box.machine.Flow(c, 0) // after the loop, because Dry is then false for all consumers of the view
		}
		w.mailboxEmpty()
	}
}

// cancelPulls reports an empty mailbox to all pending pull requests, because the mailbox is being
// removed.
func (b *mailbox) cancelPulls() {
	for _, w := range b.pulls.Slice() {
		w.source.cancelPull()
	}
}

// nextPull returns the earliest deadline of the pending pull requests, or 0 if there is none.
func (b *mailbox) nextPull() int64 {
	for w := range b.pulls.All() {
		if w.deadline != 0 {
			return max(w.deadline, 0)
		}
	}
	return 0
}

func (c *localConn) PolicyPrefetch(spec *broker.Spec) int {
	d := c.master.dotted(spec.Destination)
	if all, err := d.Split(); err == nil { // Subscribe reports the error
		d = all[0]
	}
	switch p := c.master.policy(d); {
	case spec.Browser:
		return p.QueueBrowserPrefetch
	case spec.IsDurable():
		return p.DurableTopicPrefetch
	case d.Kind.IsTopic():
		return p.TopicPrefetch
	default:
		return p.QueuePrefetch
	}
}
