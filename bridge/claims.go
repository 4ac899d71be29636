package bridge

import (
	"slices"
	"sync"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// claims keep several bridges from serving one consumer: the messages of a topic would come to it
// once for each of them. The first that hears of a consumer serves it; if that one ends, the next.
type claims struct {
	mu   sync.Mutex
	held map[claim][]claimant // the first of them serves
}

// A claim is a consumer with what it wants, and the broker where it wants that. A durable subscriber
// is known by its name and its broker, whatever its consumer.
type claim struct {
	consumer      wire.ConsumerID
	durable       subscriber
	dest          message.Destination
	from          string
	durableBroker string // the broker of a durable subscriber
}

// A claimant is a flow that heard of a consumer, and what it heard.
type claimant struct {
	f    *flow
	info *wire.ConsumerInfo
}

func newClaims() *claims { return &claims{held: map[claim][]claimant{}} }

// take reports whether a flow is to serve a consumer.
func (c *claims) acquire(k claim, consumer claimant) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.held[k]
	i := slices.IndexFunc(all, func(o claimant) bool { return o.f == consumer.f })
	if i < 0 {
		i = len(all)
		c.held[k] = append(all, consumer)
	} else {
		all[i] = consumer
	}
	return i == 0
}

// release takes back the claims of a flow that which selects. It returns who serves the consumers now.
func (c *claims) release(f *flow, match func(*wire.ConsumerInfo) bool) (next []claimant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, all := range c.held {
		i := slices.IndexFunc(all, func(o claimant) bool { return o.f == f && match(o.info) })
		if i < 0 {
			continue
		}
		all = slices.Delete(all, i, i+1)
		if c.held[k] = all; len(all) == 0 {
			delete(c.held, k)
		} else if i == 0 {
			next = append(next, all[0])
		}
	}
	return next
}

// claimOf returns the claim to a consumer. A subscription of a network names the one that it is for.
func claimOf(info *wire.ConsumerInfo, dest message.Destination, from, to string) claim {
	k := claim{dest: dest, from: from}
	switch path := info.NetworkConsumerPath; {
	case isDurable(info):
		k.durable, k.durableBroker = subscriberOf(info), to
	case len(path) > 0 && path[0] != nil:
		k.consumer = *path[0]
	default:
		k.consumer = *info.ConsumerID
	}
	return k
}

// serves reports whether this flow is to serve a consumer of a destination, or another one does. One that
// has kept messages for durable subscribers goes on in any case: copies of them are recognised. mu is held.
func (f *flow) serves(info *wire.ConsumerInfo, d message.Destination) bool {
	if once := f.terms.OnceQueues; !once && !d.Kind.IsTopic() || !f.terms.OnceTopics && d.Kind.IsTopic() {
		return true
	}
	first := f.near.claims.acquire(claimOf(info, d, f.fromID.Value, f.toID.Value), claimant{f, info})
	dest := protocolDestination(d)
	return first || (isDurable(info) || f.mu.demands.forced(dest)) && f.mu.demands.stores(dest)
}

// leave has other flows serve consumers that this one has claimed. mu must not be held.
func (f *flow) releaseClaims(match func(*wire.ConsumerInfo) bool) {
	for _, next := range f.near.claims.release(f, match) {
		next.f.mu.Lock()
		next.f.mu.demands.add(next.info)
		next.f.applyChanges()
		next.f.mu.Unlock()
	}
}
