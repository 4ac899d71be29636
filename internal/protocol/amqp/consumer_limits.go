package amqp

import (
	"math"
	"slices"
)

// Without a limit, a client that always grants credit and never settles would receive a whole
// queue. Options.Unsettled limits the unsettled deliveries of a session. The broker pays for their memory.
//
// Each link has a small reserve beyond the limit, so a link that does not settle never stops the
// other links. A delivery with an outcome in an open transaction does not count,
// because the client may need more messages before it commits.

const (
	maxBatch     = 10_000 // messages that a consumer may receive before the limit is checked again
	reserveShare = 250    // a link's reserve is the limit divided by this number
)

// count adds a delivery to the sums of its link and session. A sign of -1 subtracts it. mu is held.
func (u *unsettled) count(sign int) {
	u.consumer.used += sign
	u.consumer.s.unsettledCount += sign
}

// forget removes a delivery from its session. mu is held.
func (s *session) forget(u *unsettled) {
	if s.unsettled[u.id] != u {
		return
	}
	delete(s.unsettled, u.id)
	u.consumer.unsettled.Delete(u)
	if u.tx == nil {
		u.count(-1)
	}
}

// reserve returns the number of unsettled deliveries that a link may hold regardless of the other links.
func (o *Options) reserve() int { return max(o.Unsettled/reserveShare, 1) }

// allowance returns how many more messages the consumer may receive under the limit on unsettled
// deliveries. mu is held.
func (k *consumer) allowance() int {
	o := &k.s.c.opt
	if k.presettled {
		return math.MaxInt32
	}
	free := max(o.Unsettled-k.s.unsettledCount, o.reserve()-k.used)
	return min(max(free-len(k.queue), 0), maxBatch)
}

// pause registers the consumer to be resumed when the limit allows it. It returns true for the
// first pause in a session, which the caller logs. mu is held.
func (k *consumer) pause() (first bool) {
	s := k.s
	if !k.paused {
		k.paused = true
		s.c.mu.paused = append(s.c.mu.paused, k)
	}
	first = !s.warned
	s.warned = true
	return first
}

// resumeConsumers resumes the paused consumers that are well below the limit again. mu is held.
func (c *connection) resumeConsumers() {
	reserve := c.opt.reserve()
	c.mu.paused = slices.DeleteFunc(c.mu.paused, func(k *consumer) bool {
		few := k.s.unsettledCount <= c.opt.Unsettled*3/4 || k.used <= reserve/2
		if k.paused = !k.closed && !few; !k.paused {
			c.spawn(k.demand)
		}
		return !k.paused
	})
}
