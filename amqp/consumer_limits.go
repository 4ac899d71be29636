package amqp

import (
	"math"
	"slices"
)

// A client that always gives credit and never settles would receive a whole queue. Every unsettled
// delivery costs memory, and a non-persistent one also keeps its body there. Two limits bound that
// memory: Options.Unsettled and Options.UnsettledBytes.
//
// Each link has a small reserve beyond both limits, so a link that does not settle never stops the
// other links. A delivery with an outcome in an open transaction counts for neither limit, because the
// client may need more messages before it commits.

const (
	atOnce       = 10_000 // messages that a consumer may receive before the limits are checked again
	reserveShare = 250    // the reserve of a link is this fraction of each limit
	// transactionShare is the multiple of Options.UnsettledBytes that one transaction may retain.
	transactionShare = 4
)

// A usage sums unsettled deliveries.
type usage struct {
	count int
	bytes int // see broker.Delivery.Retained
}

// count adds a delivery to the sums of its link, session and connection. A sign of -1 subtracts it. mu is held.
func (u *unsettled) count(sign int) {
	k := u.consumer
	k.used.count += sign
	k.used.bytes += sign * u.bytes
	k.s.used += sign
	k.s.c.mu.retained += sign * u.bytes
}

// forget removes a delivery from its session. mu is held.
func (s *session) forget(u *unsettled) {
	if s.unsettled[u.id] != u {
		return
	}
	delete(s.unsettled, u.id)
	if u.tx == nil {
		u.count(-1)
	}
}

// reserve returns the unsettled bytes that a link may hold regardless of the other links.
func (o *Options) reserve() usage {
	return usage{max(o.Unsettled/reserveShare, 1), max(o.UnsettledBytes/reserveShare, 1)}
}

// overBytes reports whether the limit in bytes stops the consumer. mu is held.
func (k *consumer) overBytes() bool {
	c := k.s.c
	return c.mu.retained >= c.opt.UnsettledBytes && k.used.bytes >= c.opt.reserve().bytes
}

// room returns how many more messages the limits allow the consumer. mu is held.
func (k *consumer) room() int {
	o := &k.s.c.opt
	switch {
	case k.settled:
		return math.MaxInt32
	case k.overBytes():
		return 0
	}
	free := max(o.Unsettled-k.s.used, o.reserve().count-k.used.count)
	return min(max(free-len(k.queue), 0), atOnce)
}

// await makes the consumer ask the broker again when the limits allow it. It reports true the first time
// in a session, when the pause is logged. mu is held.
func (k *consumer) await() (first bool) {
	s := k.s
	if !k.waits {
		k.waits = true
		s.c.mu.waiting = append(s.c.mu.waiting, k)
	}
	first = !s.warned
	s.warned = true
	return first
}

// relieve resumes the consumers that are well below the limits again. mu is held.
func (c *conversation) relieve() {
	reserve := c.opt.reserve()
	c.mu.waiting = slices.DeleteFunc(c.mu.waiting, func(k *consumer) bool {
		few := k.s.used <= c.opt.Unsettled*3/4 || k.used.count <= reserve.count/2
		small := c.mu.retained <= c.opt.UnsettledBytes*3/4 || k.used.bytes <= reserve.bytes/2
		if k.waits = !k.closed && !(few && small); !k.waits {
			c.spawn(k.demand)
		}
		return !k.waits
	})
}
