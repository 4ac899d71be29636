package master

import (
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
)

// A source connects a subscription to one mailbox from which it consumes. Most subscriptions have
// one source. A subscription to a pattern or a list has several, which share its credit.
type source struct {
	sub      *subscription
	box      *mailbox
	consumer *queue.Consumer
	closed   atomic.Bool // the source has ended, but may still be in lists
	added    bool        // the consumer was added to the machine; only the shard uses it
	aborted  bool        // see abortAtOverrun; only the shard uses it
	declined *declined   // nil until the consumer declines a message; only the shard uses it

	route routeSelection // only the shard uses it
	pull  *pullRequest   // its request in mailbox.pulls, or nil; only the shard uses it

	asked, trial *trial // its pending trial, and the last one that has delivered a suspect; guarded by trials.mu
	admitted     *trial // see trial.deliver; only the shard uses it
}

// newSource creates a source for a mailbox.
func (s *subscription) newSource(box *mailbox) *source {
	l := &source{sub: s, box: box}
	l.consumer = &queue.Consumer{Value: l, Room: s.room, Resumable: s.conn.relayed()}
	if s.selector != nil && box.durable == nil && !box.isTopicSubscriber() {
		l.consumer.Selector = s.selector.String()
		l.consumer.Match = box.matcher(s.selector)
	}
	if box.id != 0 && !s.conn.relaysMessages() {
		l.consumer.OnTrial = &s.conn.search.onTrial
	}
	if _, streams := s.conn.Outlet.(broker.Streamer); s.room != nil && (streams || s.conn.relayed()) {
		l.consumer.Admit = l.admitLarge
	}
	l.consumer.Pool = s.pool
	return l
}

// attach starts consuming from a source. It reports false if the subscription has ended or already
// consumes from that mailbox.
func (s *subscription) attach(l *source) bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if s.Closed() {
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
		l.consumer.Credit = s.currentPrefetch
	}
	s.sources = append(s.sources, l) // appending is safe, because concurrent readers do not look beyond the length of their slice
	l.box.addConsumer(l)
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
		l.consumer.Exclusive, l.consumer.Priority = l.rank() // on the shard, so that no reload is missed
		l.box.open().Add(l.consumer)
		l.added = true
		l.box.noteConsumer(l)
		if s.conn.Migrates() { // it would take a delayed dispatch for an empty queue
			l.box.machine.RestoreStarted()
		}
	}})
	return true
}

// removeSource undoes attach. It reports false if the source was already removed.
func (s *subscription) removeSource(l *source) bool {
	s.Mu.Lock()
	i := slices.Index(s.sources, l)
	if i >= 0 {
		s.sources = slices.Delete(slices.Clone(s.sources), i, i+1)
		delete(s.boxes, l.box)
	}
	s.Mu.Unlock()
	if i >= 0 {
		l.detach(queue.Seen)
	}
	return i >= 0
}

// queueDeleted handles the deletion of the source's queue. Only two kinds of subscription can have
// a source on a deleted queue. A wildcard subscription drops the source. A subscription that
// attached during the deletion creates the queue again and attaches to it, or loses its connection.
// The shard calls queueDeleted.
func (l *source) queueDeleted() {
	s, ms := l.sub, l.sub.conn.master
	if !s.removeSource(l) {
		return // the subscription has ended, or is looking up the queue itself
	}
	ms.registry.mu.RLock()
	watches := s.watching(l.box.dest)
	ms.registry.mu.RUnlock()
	if watches || !l.isNamed() { // after a reload, a pattern may no longer see the deleted queue
		return
	}
	ms.wg.Go(func() {
		err := s.takeFrom(l.box.dest)
		ending := s.conn.Ctx.Err() != nil || ms.handover.sealed.Load() || s.isClosed()
		if err != nil && !ending {
			ms.logFailure(err, "A consumer receives no messages: its queue was deleted and cannot be created again", "queue", l.box.name, "client", s.conn.name())
			s.conn.Fail(err)
		}
	})
}

// detach permanently removes a source from its mailbox. why determines how its outstanding messages
// are returned.
func (l *source) detach(why queue.Reason) {
	box := l.box
	if box.isTopicSubscriber() {
		box.shard.inbox.post(event{kind: evFunc, call: func() { box.shard.forget(box, ledger.SubscriberClosed) }})
		return
	}
	box.lastUse.use(l.sub.conn.master.now())
	box.removeConsumer(l)
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		if l.cancelPull(); box.machine != nil {
			box.machine.Leave(l.consumer, why)
			box.shard.releaseHeld(box)
			box.reviewReplay()
		}
	}})
	// The shard handles the event above before the next consumer's attach event, so the
	// subscription can be released to that consumer at once.
	if c := l.sub.conn; box.release(c.interrupted()) {
		c.master.durables.deleteShared(box)
	}
}

// reopened restarts dispatch to all subscriptions of the connection, because its write budget has
// space again.
func (c *localConn) reopened() {
	c.opened.Add(1)
	for _, s := range c.subscriptions() {
		s.reopened()
	}
}

func (s *subscription) reopened() {
	if s.pool != nil {
		s.pool.Reopened()
		return
	}
	s.Mu.Lock()
	sources := s.sources
	s.Mu.Unlock()
	for _, l := range sources {
		l.wake()
	}
	if s.browser != nil {
		s.browser.post(func() {})
	}
}

// wake restarts dispatch to the consumer.
func (l *source) wake() {
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
		if l.box.machine != nil {
			l.box.machine.Wake(l.consumer)
		}
	}})
}

// creditGranted restarts dispatch from a mailbox whose consumer has received a credit from its
// pool.
func creditGranted(c *queue.Consumer) {
	box := c.Value.(*source).box
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {}}) // the following dispatch uses the credit
}

// consumers returns the consumers of a mailbox in the order of their arrival. The caller must not change the list.
func (b *mailbox) consumers() []*source {
	if b.closedSources.Load() > 0 {
		b.sourcesMu.Lock()
		b.compactSources()
		b.sourcesMu.Unlock()
	}
	return b.allSources()
}

// allSources is like consumers, but may include closed sources.
func (b *mailbox) allSources() []*source {
	if sources := b.sources.Load(); sources != nil {
		return *sources
	}
	return nil
}

// compactSources removes the closed sources. sourcesMu is held.
func (b *mailbox) compactSources() {
	next := remaining(b.allSources())
	b.sources.Store(&next)
	b.closedSources.Store(0)
}

func (b *mailbox) addConsumer(l *source) {
	b.shard.master.retained.selectors.consumerAdded(l)
	b.stats.consumers.Add(1)
	l.countMatch(1)
	b.sourcesMu.Lock()
	defer b.sourcesMu.Unlock()
	next := append(b.allSources(), l) // readers do not access elements beyond the length of their slice
	b.sources.Store(&next)
}

func (b *mailbox) removeConsumer(l *source) {
	b.shard.master.retained.selectors.consumerRemoved(l)
	b.stats.consumers.Add(-1)
	l.countMatch(-1)
	b.sourcesMu.Lock()
	defer b.sourcesMu.Unlock()
	l.closed.Store(true)
	if 2*int(b.closedSources.Add(1)) >= len(b.allSources()) {
		b.compactSources()
	}
}
