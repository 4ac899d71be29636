package master

import "github.com/quorate/quorate/internal/base/limits"

// An unacknowledged delivery takes memory even if its message is not in memory. The prefetch does
// not bound the number of such deliveries: an OpenWire client regains credit by reporting messages
// as delivered, and any client can ask for a huge prefetch. The unacknowledged deliveries of a
// connection therefore have a budget in bytes.
const (
	// freeUnacked is how many bytes of each consumer's unacknowledged deliveries do not count
	// toward the budget. It covers the largest default prefetch, so that dispatch to a consumer
	// that acknowledges in batches never pauses.
	freeUnacked = 32768 * ackBytes
)

// cost returns the bytes that an unacknowledged delivery counts toward its connection's budget.
func (d *delivery) cost() int64 { return ackBytes + int64(d.kilobytes)<<10 }

// countUnacked adds bytes, which may be negative, to the unacknowledged deliveries of a subscription.
// Mu is held.
func (s *subscription) countUnacked(bytes int64) {
	if bytes < 0 {
		s.conn.search.noteSettled()
	}
	before := max(s.unackedBytes-freeUnacked, 0)
	s.unackedBytes += bytes
	change := max(s.unackedBytes-freeUnacked, 0) - before
	if change == 0 || s.room == nil {
		return
	}
	c, limit := s.conn, s.conn.master.unackedLimit()
	total := c.unackedBytes.Add(change)
	wasOverLimit := total-change >= limit
	switch {
	case change > 0 && total >= limit:
		s.room.Pause(true)
	case change < 0 && wasOverLimit && s.withinBudget(total, limit):
		c.master.wg.Go(c.resumeConsumers) // in a new goroutine, because resumeConsumers takes the locks of the subscriptions
	}
}

// withinBudget reports whether the subscription may get deliveries while its connection has total unacknowledged bytes.
func (s *subscription) withinBudget(total, limit int64) bool {
	return total < limit || s.unackedBytes <= freeUnacked
}

func (ms *master) unackedLimit() int64 {
	return max(ms.share(limits.DeliveryMemory), ms.cfg.Limits.Transaction)
}

// resumeConsumers resumes dispatch to each paused subscription that is within the budget for
// unacknowledged deliveries again.
func (c *localConn) resumeConsumers() {
	for _, s := range c.subscriptions() {
		s.Mu.Lock()
		resumes := s.room.Paused() && s.withinBudget(c.unackedBytes.Load(), c.master.unackedLimit())
		if resumes {
			s.room.Pause(false)
		}
		s.Mu.Unlock()
		if resumes {
			s.reopened()
		}
	}
}

// warnIfPaused logs a warning if dispatch to the subscription is paused by the budget for
// unacknowledged deliveries.
func (s *subscription) warnIfPaused() {
	if ms := s.conn.master; s.room.Paused() && ms.host.ShouldLog("unacknowledged") {
		ms.cfg.Logger.Warn("Dispatch to a consumer pauses until it acknowledges messages: the unacknowledged deliveries of its connection have reached their memory limit; increase transactionLimit to allow more",
			"destination", s.spec.Destination.String(), "remote", s.conn.Info().Remote, "unacknowledged", s.Outstanding(), "limit", ms.unackedLimit())
	}
}
