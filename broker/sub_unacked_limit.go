package broker

// An unacknowledged delivery takes memory even without its message. The prefetch does not bound their
// number: an OpenWire client regains credit by reporting messages as delivered, and any client can ask
// for a huge prefetch. So the deliveries of a connection have a budget in bytes.
const (
	// freeUnacked is the part of a consumer's unacknowledged deliveries that the budget ignores. It
	// covers the largest default prefetch, so that a consumer which acknowledges in batches never pauses.
	freeUnacked = 32768 * ackBytes
	// maxUnacked is the budget of a connection, unless transactionLimit is higher.
	maxUnacked = 128 << 20
)

// cost returns the bytes that an unacknowledged delivery counts for.
func (d *Delivery) cost() int64 { return ackBytes + int64(d.kilobytes)<<10 }

// countUnacked adds bytes, which may be negative, to the unacknowledged deliveries of a subscription.
// mu is held.
func (s *Subscription) countUnacked(bytes int64) {
	before := max(s.unackedBytes-freeUnacked, 0)
	s.unackedBytes += bytes
	change := max(s.unackedBytes-freeUnacked, 0) - before
	if change == 0 || s.room == nil {
		return
	}
	c, limit := s.conn, s.conn.r.unackedLimit()
	switch total := c.unackedBytes.Add(change); {
	case change > 0 && total >= limit:
		s.room.Pause(true)
	case change < 0 && total-change >= limit && (total < limit || s.unackedBytes <= freeUnacked):
		c.r.wg.Go(c.resumeConsumers) // in a new goroutine, because resumeConsumers takes the locks of the subscriptions
	}
}

func (r *master) unackedLimit() int64 { return max(maxUnacked, r.cfg.Limits.Transaction) }

// resumeConsumers ends the pause of each subscription that the budget no longer stops.
func (c *Conn) resumeConsumers() {
	for _, s := range c.subscriptions() {
		s.mu.Lock()
		resumes := s.room.Paused() && (s.unackedBytes <= freeUnacked || c.unackedBytes.Load() < c.r.unackedLimit())
		if resumes {
			s.room.Pause(false)
		}
		s.mu.Unlock()
		if resumes {
			s.reopened()
		}
	}
}

// warnIfPaused logs that the budget has stopped a consumer.
func (s *Subscription) warnIfPaused() {
	if r := s.conn.r; s.room.Paused() && r.usage.shouldLog("unacknowledged") {
		r.cfg.Logger.Warn("Dispatch to a consumer pauses until it acknowledges messages; transactionLimit raises the limit",
			"destination", s.spec.Destination.String(), "remote", s.conn.info.Remote, "unacknowledged", s.Outstanding(), "limit", r.unackedLimit())
	}
}
