package bridge

import (
	"slices"
	"sync"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// claims ensures that only one bridge serves each consumer. Otherwise the consumer would receive
// each topic message once per bridge. The first flow that learns of a consumer serves it. When that
// flow ends, the next flow that has learned of the consumer takes over.
type claims struct {
	mu   sync.Mutex
	held map[claim][]claimant // the first claimant serves the consumer
}

// A claim identifies a consumer, its destination and the source broker. A durable subscriber is
// identified by its name instead of its consumer ID.
type claim struct {
	consumer wire.ConsumerID
	durable  subscriber
	dest     message.Destination
	from     string
	filter   string // for a wildcard, the names that this route forwards
	home     string // ID of the consumer's broker; a client keeps its consumer IDs when it moves
	ttls     [2]int // of a durable subscription, which neither a non-durable one nor one with fewer hops can replace
}

// A claimant is a flow that has learned of a consumer, with the consumer's description.
type claimant struct {
	f    *flow
	info *wire.ConsumerInfo
	key  claim
}

func newClaims() *claims { return &claims{held: map[claim][]claimant{}} }

// acquire registers a claimant and reports whether it is the one that serves the consumer. With onlyKnown, it
// ignores a flow that has released the claim.
func (c *claims) acquire(consumer claimant, onlyKnown bool) bool {
	k := consumer.key
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.held[k]
	i := slices.IndexFunc(all, func(o claimant) bool { return o.f == consumer.f })
	if i < 0 && onlyKnown {
		return false
	} else if i < 0 {
		i = len(all)
		c.held[k] = append(all, consumer)
	} else {
		all[i] = consumer
	}
	return i == 0
}

func (c *claims) holds(consumer claimant) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.held[consumer.key], func(o claimant) bool { return o.f == consumer.f })
}

// release removes the claims of f for which match returns true. It returns the claimants that now
// serve those consumers.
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

// claimOf returns the claim for a consumer. For a network subscription, the claim identifies the
// original consumer.
func claimOf(info *wire.ConsumerInfo, dest message.Destination, from, to string) claim {
	k := claim{dest: dest, from: from, home: to}
	path := info.NetworkConsumerPath
	namesConsumer := len(path) > 0 && path[0] != nil
	namesHome := len(info.BrokerPath) > 0 && info.BrokerPath[0] != nil
	switch {
	case isDurable(info):
		k.durable = subscriberOf(info)
	case namesConsumer && namesHome:
		k.consumer, k.home = *path[0], info.BrokerPath[0].Value
	default:
		k.consumer = *info.ConsumerID
	}
	return k
}

// serves reports whether this flow, and not another, serves a consumer of d. A flow that already
// has a durable subscription for d always serves the durable subscribers of d, so that its backlog
// is forwarded. If another flow serves them too, the duplicate messages are detected. mu is held.
func (f *flow) serves(info *wire.ConsumerInfo, d message.Destination) bool {
	once := f.terms.OnceQueues
	if d.Kind.IsTopic() {
		once = f.terms.OnceTopics
	}
	if !once {
		return true
	}
	dest, k := protocolDestination(d), claimOf(info, d, f.fromID.Value, f.toID.Value)
	if hasWildcardChar(d.Name) {
		k.filter = wildcard.Both(f.terms.omissions(d), info.QueueFilter())
	}
	durable := f.mu.demands.needsDurable(info, dest)
	if durable {
		k.ttls = [2]int{f.terms.MessageTTL, f.terms.ConsumerTTL}
	}
	first := f.near.claims.acquire(claimant{f, info, k}, f.mu.inheriting)
	return first || durable && f.mu.demands.stores(dest)
}

// releaseClaims passes the matching consumers of this flow to the next claimants. mu must not be
// held.
func (f *flow) releaseClaims(match func(*wire.ConsumerInfo) bool) {
	notifyClaimants(f.near.claims.release(f, match))
}

// releaseObsolete releases the claims for durable subscribers that have been removed or changed.
// The flow may never receive an advisory of their deletion. mu must not be held.
func (f *flow) releaseObsolete() {
	f.mu.Lock()
	next := f.near.claims.release(f, f.mu.demands.obsolete)
	f.mu.Unlock()
	notifyClaimants(next)
}

// notifyClaimants makes each claimant serve its consumer, unless its flow has learned meanwhile that the consumer has closed.
func notifyClaimants(all []claimant) {
	for _, next := range all {
		next.f.mu.Lock()
		if next.f.near.claims.holds(next) && !next.f.mu.demands.obsolete(next.info) {
			next.f.mu.inheriting = true
			next.f.mu.demands.add(next.info)
			next.f.mu.inheriting = false
			next.f.applyChanges()
		}
		next.f.mu.Unlock()
	}
}
