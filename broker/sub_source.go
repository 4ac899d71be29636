package broker

import (
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/broker/queue"
)

// A link joins a subscription to one mailbox that it takes messages from. Most
// subscriptions have one; one to a pattern or to several destinations has more,
// which share its credit.
type source struct {
	sub      *Subscription
	box      *mailbox
	consumer *queue.Consumer
	topic    atomic.Pointer[topic] // of a live subscription to just one
	closed   atomic.Bool           // it has ended, and may still be in lists
	added    bool                  // the mailbox's machine has the consumer; the shard's own
	replays  bool                  // the subscription's replay selects, not its selector; likewise
	declined *declined             // nil until the consumer has declined a message; the shard's own
}

// link makes a link to a mailbox.
func (s *Subscription) newSource(box *mailbox) *source {
	l := &source{sub: s, box: box}
	l.consumer = &queue.Consumer{Value: l, Room: s.room, Exclusive: s.spec.Exclusive || box.policy.AllExclusive}
	if box.policy.UseConsumerPriority {
		l.consumer.Priority = s.spec.Priority
	}
	if s.selector != nil && box.durable == nil && !box.isTopicSubscriber() {
		l.consumer.Selector = s.selector.String()
		l.consumer.Match = func(e *queue.Entry) bool { return selectsEntry(s.selector, e) }
	}
	l.consumer.Pool = s.pool
	return l
}

// attach lets a link take from its mailbox. It reports false if the
// subscription has ended or has this mailbox already.
func (s *Subscription) attach(l *source) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if _, exists := s.boxes[l.box]; exists {
		return false
	}
	if s.boxes == nil {
		s.boxes = map[*mailbox]struct{}{}
	}
	s.boxes[l.box] = struct{}{}
	if s.pool == nil {
		l.consumer.Credit = s.window
	}
	s.sources = append(s.sources, l) // readers have the list as it was
	l.box.addConsumer(l)
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
		l.box.open().Add(l.consumer)
		l.added = true
	}})
	return true
}

// unlink takes back an attach. It reports false if that was done already.
func (s *Subscription) removeSource(l *source) bool {
	s.mu.Lock()
	i := slices.Index(s.sources, l)
	if i >= 0 {
		s.sources = slices.Delete(slices.Clone(s.sources), i, i+1)
		delete(s.boxes, l.box)
	}
	s.mu.Unlock()
	if i >= 0 {
		l.detach(queue.Seen)
	}
	return i >= 0
}

// orphaned follows the deletion of the queue that a link takes from. Only
// subscriptions with wildcards, and those that came at the moment of the
// deletion, have links to a queue that is deleted: the former let go of it, the
// latter take from the queue that is made anew. Called by the shard.
func (l *source) queueDeleted() {
	s, r := l.sub, l.sub.conn.r
	if !s.removeSource(l) {
		return // the subscription has ended, or looks for the queue itself
	}
	r.registry.mu.RLock()
	watches := s.watching(l.box.dest)
	r.registry.mu.RUnlock()
	if watches {
		return
	}
	r.wg.Go(func() {
		if err := s.takeFrom(l.box.dest); err != nil && s.conn.ctx.Err() == nil {
			r.logFailure(err, "a consumer gets nothing: its queue was deleted and cannot be made again", "queue", l.box.name, "client", s.conn.name())
		}
	})
}

// detach takes a link away for good; why says how what it holds goes back.
func (l *source) detach(why queue.Reason) {
	box := l.box
	if box.isTopicSubscriber() {
		box.shard.inbox.post(event{kind: evFunc, call: func() { box.shard.forget(box, ReasonSubscriberClosed) }})
		return
	}
	box.lastUse.use(l.sub.conn.r.now())
	box.removeConsumer(l)
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		if box.machine != nil {
			box.machine.Leave(l.consumer, why)
			box.shard.releaseHeld(box)
		}
	}})
	// The next one attaches behind this event, so it may be let in at once.
	if box.release() && !l.sub.conn.r.stopping.Load() {
		l.sub.conn.r.deleteShared(box)
	}
}

// maxUnwritten is how many bytes of deliveries may wait for a connection to be
// written: a client that does not read costs no more memory, whatever its prefetch.
const maxUnwritten = 1 << 20

// reopened lets everything that the connection's subscriptions take from look
// again: there is room for more.
func (c *Conn) reopened() {
	c.opened.Add(1)
	for _, s := range c.subscriptions() {
		s.reopened()
	}
}

func (s *Subscription) reopened() {
	if s.pool != nil {
		s.pool.Reopened()
		return
	}
	s.mu.Lock()
	sources := s.sources
	s.mu.Unlock()
	for _, l := range sources {
		l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
			if l.box.machine != nil {
				l.box.machine.Wake(l.consumer)
			}
		}})
	}
	if s.browser != nil {
		s.browser.post(func() {})
	}
}

// lent lets a mailbox look again: its consumer has got a credit that it waited for.
func creditGranted(c *queue.Consumer) {
	box := c.Value.(*source).box
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {}}) // the dispatch that follows takes it
}
