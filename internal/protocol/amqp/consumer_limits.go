package amqp

import (
	"math"
	"slices"
)

// Without a limit, a client that always grants credit and never settles would receive a whole
// queue. Every unsettled delivery costs memory, and a non-persistent message also keeps its body in
// memory. Two limits bound that memory: Options.Unsettled and Options.UnsettledBytes.
//
// Each link has a small reserve beyond both limits, so a link that does not settle never stops the
// other links. A delivery with an outcome in an open transaction counts toward neither limit,
// because the client may need more messages before it commits.

const (
	maxBatch     = 10_000 // messages that a consumer may receive before the limits are checked again
	reserveShare = 250    // a link's reserve is each limit divided by this number
	// transactionShare is the multiple of Options.UnsettledBytes that one transaction may retain.
	transactionShare = 4
)

// A usage is the number and total size of a set of unsettled deliveries.
type usage struct {
	count int
	bytes int // see broker.Delivery.Retained
}

// count adds a delivery to the sums of its link, session and connection. A sign of -1 subtracts it. mu is held.
func (u *unsettled) count(sign int) {
	k := u.consumer
	k.used.count += sign
	k.used.bytes += sign * u.bytes
	k.s.unsettledCount += sign
	k.s.c.mu.retained += sign * u.bytes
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

// reserve returns the number and size of unsettled deliveries that a link may hold regardless of
// the other links.
func (o *Options) reserve() usage {
	return usage{max(o.Unsettled/reserveShare, 1), max(o.UnsettledBytes/reserveShare, 1)}
}

// overBytes reports whether the consumer must pause because of Options.UnsettledBytes. mu is held.
func (k *consumer) overBytes() bool {
	c := k.s.c
	return c.mu.retained >= c.opt.UnsettledBytes && k.used.bytes >= c.opt.reserve().bytes
}

// allowance returns how many more messages the consumer may receive under the limits on unsettled
// deliveries. mu is held.
func (k *consumer) allowance() int {
	o := &k.s.c.opt
	switch {
	case k.presettled:
		return math.MaxInt32
	case k.overBytes():
		return 0
	}
	free := max(o.Unsettled-k.s.unsettledCount, o.reserve().count-k.used.count)
	return min(max(free-len(k.queue), 0), maxBatch)
}

// pause registers the consumer to be resumed when the limits allow it. It returns true for the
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

// resumeConsumers resumes the paused consumers that are well below the limits again. mu is held.
func (c *connection) resumeConsumers() {
	reserve := c.opt.reserve()
	c.mu.paused = slices.DeleteFunc(c.mu.paused, func(k *consumer) bool {
		few := k.s.unsettledCount <= c.opt.Unsettled*3/4 || k.used.count <= reserve.count/2
		small := c.mu.retained <= c.opt.UnsettledBytes*3/4 || k.used.bytes <= reserve.bytes/2
		if k.paused = !k.closed && !(few && small); !k.paused {
			c.spawn(k.demand)
		}
		return !k.paused
	})
}
