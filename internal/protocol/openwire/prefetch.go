package openwire

import (
	"math"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// The prefetch limits that ActiveMQ's clients send if the application sets none.
const (
	defaultQueuePrefetch     = 1000
	defaultBrowserPrefetch   = 500
	defaultDurablePrefetch   = 100
	optimizedDurablePrefetch = 1000 // with optimizedMessageDispatch
	defaultTopicPrefetch     = math.MaxInt16
)

// pullWait is how long the broker waits for an idle consumer to pull before it pushes a message.
const pullWait = 100 * time.Millisecond

// A policyPrefetch holds the state of a consumer whose default prefetch was replaced by a
// destination policy.
//
// The Java client computes the size of its acknowledgement batches from its own prefetch,
// regardless of any ConsumerControl. If the broker simply applied a lower limit, the client would
// wait for messages to complete a batch while the broker waits for an acknowledgement. The broker
// therefore sends the client a prefetch of 0, which makes the client's receive method send a
// MessagePull whenever its buffer is empty. The broker enforces the policy's limit itself, and
// answers a pull at that limit with one more message.
//
// A pull and a pushed delivery can pass each other on the network, and the consumer then holds one
// message too many. That would defeat a limit of 1. A queue consumer with a limit of 1 therefore
// receives messages only by pulling, for as long as it keeps pulling. For the same reason, delivery
// to every queue consumer starts only with its first pull, or after pullWait.
//
// consumer.calls guards the fields.
type policyPrefetch struct {
	active   bool // the policy applies; the client times out receive itself and must not get an empty dispatch
	eligible bool // false for a bridge, whose prefetchSize is always explicit
	policy   int
	restored bool        // the consumer may stem from an earlier connection, and may have missed announcePrefetch
	pulls    bool        // the client's prefetch should be 0
	pullOnly bool        // the subscription's prefetch is temporarily 0, although limit is higher
	limit    int         // the limit in effect
	idle     *time.Timer // ends pullOnly
	credited uint64      // deliveries up to this one no longer count against the limit
}

// isDefaultPrefetch reports whether n is the client's default prefetch for this kind of
// subscription. A durable subscriber keeps optimizedDurablePrefetch unless a policy sets a limit.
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

// choosePrefetch returns the subscription's prefetch for a client that requests n. The caller
// holds k.calls.
func (k *consumer) choosePrefetch(spec *broker.Spec, n int) int {
	p := &k.prefetch
	replaced := p.eligible && n != p.policy && isDefaultPrefetch(spec, n, p.policy)
	p.active = replaced
	defer k.watchBatches(n)
	if p.pullOnly = false; !replaced {
		return n
	}
	// A JMS connection consumer, which has session ID -1, must not be sent a prefetch of 0. It
	// never pulls, and after a failover it would subscribe again with that prefetch.
	canPull := k.c.out.outgoing.java && k.id.SessionID != -1
	p.limit, p.pulls = p.policy, canPull && p.policy < n
	if !canPull || p.restored && k.pull == nil || k.browser {
		p.limit = max(p.limit, 1)
	}
	if p.pulls && p.limit > 0 && !k.browser && !k.from.Kind.IsTopic() {
		p.pullOnly = true
		k.awaitPull()
		return 0
	}
	return p.limit
}

// announcePrefetch sends the client the prefetch that replaces its default. It must precede the
// consumer's first delivery on any connection, because a ConsumerControl makes the client acknowledge
// messages that the application has not finished (see DESIGN.md). The client keeps the value across
// reconnects. The caller holds k.calls.
func (k *consumer) announcePrefetch() {
	if k.prefetch.active && !k.c.out.outgoing.quorateClient {
		k.sendPrefetch()
	}
}

// sendPrefetch sends the client the prefetch that it must use. The caller holds k.calls.
func (k *consumer) sendPrefetch() {
	control := &wire.ConsumerControl{ConsumerID: &k.id, Destination: toDestination(k.from), Prefetch: int32(k.prefetch.limit)}
	if !k.prefetch.active {
		control.Prefetch = int32(k.batches.requested)
	} else if k.prefetch.pulls {
		control.Prefetch = 0
	}
	k.c.send(control)
}

// pullAtLimit answers a pull from a consumer whose prefetch is set by a policy. The caller holds
// k.calls.
func (k *consumer) pullAtLimit(wait time.Duration) error {
	p := &k.prefetch
	switch held := k.sub.Outstanding(); {
	case k.browser:
		if held >= p.limit {
			k.sub.SetPrefetch(held + p.limit)
		}
		return nil
	case p.restored && p.pulls && p.policy == 0:
		p.limit = 0
		fallthrough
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

// awaitPull ends pull-only delivery and restores the prefetch limit unless the consumer pulls
// within pullWait. Without this timeout, a consumer with a message listener would receive nothing,
// because it never pulls. The caller holds k.calls.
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
