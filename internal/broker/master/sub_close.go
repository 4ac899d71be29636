package master

import (
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
)

func (s *subscription) Close(done func(error)) {
	s.conn.removeSubscription(s)
	s.end(queue.Seen)
	s.conn.submit(&op{name: "unsubscribe", done: done})
}

func (s *subscription) CloseAfter(last int64, done func(error)) {
	s.conn.removeSubscription(s)
	if last == broker.DeliveriesUnknown {
		s.end(queue.Seen)
	} else {
		s.endAfter(uint64(max(last, 0)), queue.Unread)
	}
	s.conn.submit(&op{name: "unsubscribe", done: done})
}

// end removes the consumer. why determines how its outstanding messages are requeued.
func (s *subscription) end(why queue.Reason) { s.endAfter(0, why) }

// endAfter is like end, but requeues the deliveries with IDs up to seen as queue.Seen. If the
// delivery whose ID is seen is still unsettled, they are requeued as queue.Tried instead.
func (s *subscription) endAfter(seen uint64, why queue.Reason) {
	counts := s.destinationCounters()
	s.Mu.Lock()
	if s.Closed() {
		s.Mu.Unlock()
		return
	}
	s.stopPullTimer()
	if s.browser == nil && seen > 0 {
		s.giveBack(seen)
	}
	if s.Counts().Staged > 0 {
		s.conn.master.orphanAcks.add(s.outstanding())
	}
	for d := range s.outstanding() {
		if d.Tx() == nil {
			d.countInFlight(-1)
		}
	}
	s.countUnacked(-s.unackedBytes)
	sources := s.sources
	s.sources, s.boxes = nil, nil
	s.Window.Close()
	s.Mu.Unlock()
	s.conn.master.registry.resources.release(&s.charge)
	s.turns.end()
	defer s.announceRemoval(counts)
	defer s.unpinNames()
	if s.browser != nil {
		s.browser.post(s.browser.stop)
		return
	}
	s.leave()
	for _, l := range sources {
		l.detach(why)
	}
}

// giveBack requeues the deliveries with IDs up to seen. They count as failed if seen is the ID of
// an unsettled delivery of this subscription. They do not count as failed if that delivery was
// settled or belonged to another consumer. Mu is held.
func (s *subscription) giveBack(seen uint64) {
	var marked, failed ackSet
	lastUnsettled := s.Find(seen) != nil
	for _, d := range s.Between(0, seen) {
		switch {
		case !d.FreeFor(nil):
		case lastUnsettled && !d.Retrying() && !d.Kept():
			failed.add(deliveryOf(d))
		default:
			marked.add(deliveryOf(d))
		}
	}
	marked.post(evReturn, queue.Seen)
	failed.post(evReturn, queue.Tried)
}

// announceRemoval emits ConsumerRemoved. from holds the counters of the consumer's destinations.
func (s *subscription) announceRemoval(from []*counters) {
	ms := s.conn.master
	s.announceMu.Lock()
	known := s.announced
	s.announceMu.Unlock()
	if !known {
		return
	}
	ms.advisor.countWatcher(s, -1)
	if ms.ctx.Err() == nil {
		ms.observe(Event{Kind: ConsumerRemoved, Destination: s.spec.Destination, Conn: s.conn, Consumer: s, Count: s.consumersIn(from)})
	}
}

// leave removes the subscription from the registry and from its topics.
func (s *subscription) leave() {
	reg := &s.conn.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.watchers.remove(s)
	for _, t := range s.topics {
		t.leave(s.live)
	}
	s.setTopics(nil)
}
