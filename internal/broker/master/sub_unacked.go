package master

import (
	"time"

	"github.com/quorate/quorate/internal/base/budget"
)

// An unacknowledged delivery takes memory even if its message is not in memory. The prefetch does
// not bound the number of such deliveries: an OpenWire client regains credit by reporting messages
// as delivered, and any client can ask for a huge prefetch. The connection therefore pays for them, and dispatch pauses
// for the consumers that hold the most.

// freeUnacked is how many bytes of each consumer's unacknowledged deliveries need no payment. It covers the largest default
// prefetch, because a consumer that acknowledges in batches would wait for ever if its dispatch paused within a batch.
const freeUnacked = 32768 * ackBytes

// fewUnacked replaces freeUnacked while the kernel is about to end the node because of the deliveries.
const fewUnacked = 16 * ackBytes

// deliveriesEndangerNode reports whether the process is near its enforced limit, and much of its memory has unacknowledged deliveries.
func (ms *master) deliveriesEndangerNode() bool {
	l := &ms.cfg.Limits
	return ms.unacked.Load()*fewUnacked > l.Budget.Size()/8 && l.NearLimit()
}

// paidUnacked returns the bytes of the unacknowledged deliveries for which the connection pays. Mu is held.
func (s *subscription) paidUnacked() int64 { return max(s.unackedBytes-freeUnacked, 0) }

// cost returns the memory of an unacknowledged delivery, in bytes.
func (d *delivery) cost() int64 { return ackBytes + int64(d.kilobytes)<<10 }

// countUnacked adds bytes, which may be negative, to the unacknowledged deliveries of a subscription.
// Mu is held.
func (s *subscription) countUnacked(bytes int64) {
	if bytes < 0 {
		s.conn.search.noteSettled()
	}
	before, units := s.paidUnacked(), s.unackedBytes/fewUnacked
	s.unackedBytes += bytes
	more := s.unackedBytes/fewUnacked - units
	if s.room == nil || more == 0 && s.paidUnacked() == before {
		return
	}
	s.conn.master.unacked.Add(more)
	s.room.CountUnacked(before, s.paidUnacked())
	if (bytes > 0 || s.room.Paused()) && s.reviewPause() {
		s.conn.master.wg.Go(s.reopened) // in a new goroutine, because it takes Mu
	}
}

// reviewPause pauses or resumes the dispatch, and reports whether the caller must call reopened. Mu is held.
func (s *subscription) reviewPause() (resumed bool) {
	unaffordable := s.paidUnacked() > 0 && !s.room.MayHold(s.paidUnacked())
	was, pauses := s.room.Paused(), unaffordable || s.unackedBytes >= fewUnacked && s.conn.master.deliveriesEndangerNode()
	if pauses != was {
		s.room.Pause(pauses)
	}
	if c := s.conn; pauses && c.rechecks.CompareAndSwap(false, true) { // other clients may return memory
		time.AfterFunc(budget.LongestPoll, c.resumeConsumers)
	}
	return was && !pauses
}

// resumeConsumers resumes the dispatch to each paused subscription for which there is memory again.
func (c *localConn) resumeConsumers() {
	if c.rechecks.Store(false); c.Ctx.Err() != nil {
		return
	}
	for _, s := range c.subscriptions() {
		s.Mu.Lock()
		resumed := s.room.Paused() && s.reviewPause()
		s.Mu.Unlock()
		if resumed {
			s.reopened()
		}
	}
}

// warnIfPaused logs a warning if the unacknowledged deliveries have paused the dispatch to the subscription.
func (s *subscription) warnIfPaused() {
	if ms := s.conn.master; s.room.Paused() && ms.host.ShouldLog("unacknowledged") {
		ms.cfg.Logger.Warn("Dispatch to a consumer pauses until it acknowledges messages", "destination", s.spec.Destination.String(),
			"remote", s.conn.Info().Remote, "unacknowledged", s.Outstanding(), "reason", s.conn.txMemory.Shortage())
	}
}
