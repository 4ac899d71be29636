package openwire

import (
	"math"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// The prefetch limits that ActiveMQ's clients send if the application sets none.
const (
	defaultQueuePrefetch     = 1000
	defaultBrowserPrefetch   = 500
	defaultDurablePrefetch   = 100
	optimizedDurablePrefetch = 1000 // with optimizedMessageDispatch
	defaultTopicPrefetch     = math.MaxInt16
)

// pullWait is how long an idle consumer has to pull before a message is pushed to it.
const pullWait = 100 * time.Millisecond

// A policyPrefetch is the limit of a destination policy that has replaced a client's default.
//
// The Java client computes its acknowledgement batches from its own number, whatever a ConsumerControl
// says. With a lower limit it would wait for messages while the broker waits for an acknowledgement.
// It is therefore told 0, which makes receive send a MessagePull whenever its buffer is empty. The
// broker keeps the policy's limit, and answers a pull at that limit with one more message.
//
// A pull can cross a delivery, and the consumer then holds one message too many. With a limit of 1 that
// would defeat the setting, so such a consumer of a queue gets messages only by pulling as long as it does
// pull. For the same reason every consumer of a queue starts with its first pull, or after pullWait.
//
// consumer.calls guards the fields.
type policyPrefetch struct {
	active   bool // the client times its receive calls itself, and must not get an empty dispatch
	eligible bool // not a bridge, whose prefetchSize is always explicit
	policy   int
	notified bool
	pulls    bool        // the client was told 0
	pullOnly bool        // the subscription's prefetch is 0 for the moment, although limit is higher
	limit    int         // in effect
	idle     *time.Timer // ends pullOnly
	credited uint64      // deliveries up to this one no longer count against the limit
}

// isDefaultPrefetch reports whether n is what a client sends for a subscription by default.
// A durable subscriber keeps the optimized number unless a policy sets a limit.
func isDefaultPrefetch(spec *broker.Spec, n, policy int) bool {
	switch {
	case spec.Browser:
		return n == defaultBrowserPrefetch
	case spec.Durable || spec.DurableName != "":
		return n == defaultDurablePrefetch || n == optimizedDurablePrefetch && policy != defaultDurablePrefetch
	case spec.Destination.Kind.IsTopic():
		return n == defaultTopicPrefetch
	}
	return n == defaultQueuePrefetch
}

// choosePrefetch returns the prefetch of the subscription for a client that asks for n, and sends the
// client a ConsumerControl if the policy replaces n. calls is held.
func (k *consumer) choosePrefetch(spec *broker.Spec, n int) int {
	p := &k.prefetch
	replaced := p.eligible && n != p.policy && isDefaultPrefetch(spec, n, p.policy)
	p.active = replaced
	defer k.watchBatches(n)
	if p.pullOnly = false; !replaced {
		return n
	}
	// A connection consumer has the session -1. It never pulls, and would repeat a 0 after a failover.
	canPull := k.c.out.outgoing.java && k.id.SessionID != -1
	p.limit, p.pulls = p.policy, canPull && p.policy < n
	if !canPull || k.browser {
		p.limit = max(p.limit, 1)
	}
	if !p.notified && !k.c.out.outgoing.quorateClient {
		p.notified = true
		k.sendPrefetch()
	}
	if p.pulls && p.limit > 0 && !k.browser && !k.from.Kind.IsTopic() {
		p.pullOnly = true
		k.awaitPull()
		return 0
	}
	return p.limit
}

// tellPrefetch sends the client the number that it is to use. calls is held.
func (k *consumer) sendPrefetch() {
	control := &wire.ConsumerControl{ConsumerID: &k.id, Destination: toDestination(k.from), Prefetch: int32(k.prefetch.limit)}
	if k.prefetch.pulls {
		control.Prefetch = 0
	}
	k.c.send(control)
}

// pullAtLimit answers the pull of a consumer under a policy's limit. calls is held.
func (k *consumer) pullAtLimit(wait time.Duration) error {
	p := &k.prefetch
	switch held := k.sub.Outstanding(); {
	case k.browser:
		if held >= p.limit {
			k.sub.SetPrefetch(held + p.limit)
		}
		return nil
	case p.limit == 1 && !k.from.Kind.IsTopic():
		p.pullOnly = true
		if p.idle != nil {
			p.idle.Stop()
		}
		k.sub.SetPrefetch(0)
		if newest := k.c.newest.Load(); held > 0 { // a pushed message would use up the credit of the pull
			k.sub.Settle(p.credited+1, newest, broker.Outcome{Result: broker.Received}, nil, nil)
			p.credited = newest
		}
	case p.pullOnly:
		p.pullOnly = false
		k.sub.SetPrefetch(p.limit)
		return nil
	case held < p.limit:
		return nil
	}
	idle := p.idle
	return k.sub.Flow(1, wait, func() {
		if idle != nil {
			idle.Reset(pullWait)
		}
	})
}

// awaitPull restores the limit unless the consumer pulls soon: a message listener never does.
// calls is held.
func (k *consumer) awaitPull() {
	p := &k.prefetch
	if !p.pullOnly {
		return
	}
	if p.idle != nil {
		p.idle.Reset(pullWait)
		return
	}
	p.idle = time.AfterFunc(pullWait, func() {
		k.calls.Lock()
		defer k.calls.Unlock()
		if p.pullOnly && k.sub != nil && (p.limit > 1 || k.sub.Outstanding() == 0) {
			p.pullOnly = false
			k.sub.SetPrefetch(p.limit)
		}
	})
}
