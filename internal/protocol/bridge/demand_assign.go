package bridge

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// assign adds a consumer of dest to all demands that accept it, or else to a new demand.
func (t *table) assign(info *wire.ConsumerInfo, dest wire.Destination) {
	durable := t.needsDurable(info, dest)
	accepting := slices.DeleteFunc(t.covering(dest), func(d *demand) bool { return !t.accepts(d, info, dest, durable) })
	if len(accepting) == 0 {
		accepting = append(accepting, t.new(info, dest, durable))
	}
	for _, d := range accepting {
		named := dest == *d.info.Destination
		d.join(member{info: info, named: named, exact: named && t.fitsExactly(d, info, dest), durable: durable})
		if *info.Destination != dest {
			d.partial = true
		}
		if d.static && !named {
			t.joined = append(t.joined, joinedQueue{demand: d, consumer: info, dest: dest})
		}
		t.invalidate(d)
	}
}

// needsDurable reports whether the source must store the messages of a consumer while the bridge is disconnected.
func (t *table) needsDurable(info *wire.ConsumerInfo, dest wire.Destination) bool {
	if t.noDurables {
		return false
	}
	return isDurable(info) || t.forced(dest) || t.isVirtual(info)
}

// accepts reports whether a consumer may join a demand that covers dest. durable is the result of needsDurable.
func (t *table) accepts(d *demand, info *wire.ConsumerInfo, dest wire.Destination, durable bool) bool {
	switch {
	case !t.shares(d, info, dest), d.blocks(dest, durable):
		return false
	case durable && !d.durable(): // in contrast, any consumer can join a durable demand
		return false
	case d.replaced: // the subscription is being deleted, unless this consumer makes it necessary again
		return durable && dest == *d.info.Destination && t.isRevivable(d)
	}
	return true
}

// isRevivable reports whether a replaced subscription is the one that a new durable subscriber of its topic needs.
func (t *table) isRevivable(d *demand) bool { return !d.misnamed && !d.superseded && !t.covered(d) }

// shares reports whether the subscription of d can stand for a consumer. Topic consumers share wherever they can,
// because the flow must drop the second copy of each message otherwise.
func (t *table) shares(d *demand, info *wire.ConsumerInfo, dest wire.Destination) bool {
	if t.hides(d, info) || isWitness(&d.info) {
		return false
	}
	return isTopic(dest) || t.sharesQueue(d, info, dest)
}

// sharesQueue is the part of shares that concerns the consumers of queues.
func (t *table) sharesQueue(d *demand, info *wire.ConsumerInfo, dest wire.Destination) bool {
	switch {
	case !t.terms.Conduit: // each consumer gets its own subscription
		return false
	case d.relaysPlaceholder(), isPlaceholder(info): // a placeholder takes no messages
		return false
	case !t.fetchesFor(d, info, dest), !t.selectsFor(d, info):
		return false
	case d.proxy() || info.NetworkSubscription:
		// The subscriptions of other bridges share only with conduitNetworkQueueSubscriptions. In a ring, static
		// subscriptions that served each other would keep their replay on after the last consumer.
		return t.terms.ConduitQueue && !d.static
	}
	return true
}

// fetchesFor reports whether the name and the queue filter of d suit a consumer of dest.
func (t *table) fetchesFor(d *demand, info *wire.ConsumerInfo, dest wire.Destination) bool {
	if dest != *d.info.Destination {
		// A single subscription keeps the order, but hides the name from the brokers upstream.
		return d.static && !t.propagates(info) && t.isOrdinaryQueue(dest.Name)
	}
	filter := d.info.QueueFilter()
	if filter == filterOf(info, dest) {
		return true
	}
	return !d.static && wildcard.Permits(filter, dest.Name) // the filter omits nothing that the consumer could read
}

// selectsFor reports whether the selector of a queue's demand suits a consumer.
func (t *table) selectsFor(d *demand, info *wire.ConsumerInfo) bool {
	if d.info.Selector == t.selectorOf(info) {
		return true
	}
	// A static subscription is never narrowed, so it would replay the messages that its consumers do not select.
	return d.info.Selector == "" && !(d.static && t.negotiated)
}

// selectorOf returns the selector with which the flow subscribes for the consumer of a queue.
func (t *table) selectorOf(info *wire.ConsumerInfo) string {
	switch {
	case !t.terms.Conduit:
		return info.Selector
	case t.terms.IgnoreSelectors:
		return ""
	}
	text := strings.TrimSpace(info.Selector)
	if info.NetworkSubscription {
		text = broker.WithoutHopFilters(text)
	}
	if t.foreignTarget {
		if _, err := selector.Parse(text); err != nil { // only ActiveMQ can apply it, such as one with XPATH
			return ""
		}
	}
	return text
}

// isOrdinaryQueue reports whether a name has no wildcard and passes Near.Ordinary.
func (t *table) isOrdinaryQueue(name string) bool {
	return !hasWildcardChar(name) && t.ordinary != nil && t.ordinary(name, t.negotiated)
}

// filterOf returns the queue filter that applies to one destination of a consumer.
func filterOf(info *wire.ConsumerInfo, dest wire.Destination) string {
	if dest.Kind != wire.TypeQueue || !hasWildcardChar(dest.Name) {
		return ""
	}
	return info.QueueFilter()
}

// fitsExactly reports whether a consumer with the destination of d needs the subscription as it is: with its queue filter,
// its selector, its distance and its precedence. A queue's demand is replaced when its last such member leaves; see demand.tooWide.
func (t *table) fitsExactly(d *demand, info *wire.ConsumerInfo, dest wire.Destination) bool {
	sameFilter := filterOf(info, dest) == d.info.QueueFilter() && t.selectorOf(info) == d.info.Selector
	noFarther := len(info.BrokerPath) <= len(d.info.BrokerPath)
	alike := isTopic(dest) || sameFilter && noFarther
	switch {
	case !d.exclusive:
		return alike
	case d.followed:
		// A broker serves its oldest exclusive consumer. This one waits behind the subscription of another bridge, so d
		// must not keep its age for it. The two bridges could pass a message back and forth.
		return false
	case d.static:
		return true
	}
	keepsPriority := info.Priority >= min(d.info.Priority, 0)
	return alike && keepsPriority && t.isExclusive(info, dest)
}

// isExclusive reports whether a consumer of a queue is exclusive by its own request or by the policy.
func (t *table) isExclusive(info *wire.ConsumerInfo, dest wire.Destination) bool {
	if info.Exclusive {
		return true
	}
	return dest.Kind == wire.TypeQueue && t.allExclusive != nil && t.allExclusive(dest.Name)
}

// new creates a demand for a consumer of dest. A topic subscription is shared, so it does not inherit the
// consumer's options that filter messages.
func (t *table) new(consumer *wire.ConsumerInfo, dest wire.Destination, durable bool) *demand {
	info := *consumer
	info.SubscriptionName, info.BlankSubscription = "", false
	if isTopic(dest) {
		info = wire.ConsumerInfo{BrokerPath: info.BrokerPath, NetworkSubscription: info.NetworkSubscription, Retroactive: info.Retroactive}
		for _, other := range t.byName[dest] { // a hub must not need one subscription for each of its spokes
			if !other.durable() && !durable {
				info.BrokerPath = mergePaths([][]*wire.BrokerID{info.BrokerPath, other.info.BrokerPath})
			}
		}
	}
	info.Destination = &dest
	info.SetQueueFilter(filterOf(consumer, dest))
	if hasWildcardChar(dest.Name) {
		info.Exclusive = false // a wildcard can cover queues that the consumer may not read
	}
	if !isTopic(dest) {
		info.Selector = t.selectorOf(consumer)
	}
	if durable {
		info.SubscriptionName = t.freeName(dest)
	}
	return t.insert(info)
}

// narrow replaces a demand that is too wide with new demands for its remaining consumers.
func (t *table) narrow(d *demand) {
	t.drop(d)
	if d.static {
		successor := t.insert(d.info)
		successor.static, d.static = true, false
	}
	remaining := d.members
	d.members = map[wire.ConsumerID]member{}
	for _, p := range remaining {
		t.add(p.info)
	}
}

// split gives the consumers that a refused demand blocks their own demands.
func (t *table) split(d *demand) {
	for _, p := range slices.Collect(d.allMembers()) {
		needsSameSubscription := p.named && p.durable == d.durable()
		if !needsSameSubscription {
			d.leave(p.info)
		}
		for dest := range t.destinations(p.info) {
			served := d.includes(dest) && t.shares(d, p.info, dest)
			if served && d.blocks(dest, t.needsDurable(p.info, dest)) {
				t.assign(p.info, dest)
			}
		}
	}
}

// rejoin applies the queue policies again after a reload.
func (t *table) rejoin() {
	// A subscription that has become exclusive is reopened, because it may be older than all its consumers.
	for d := range t.each() {
		wasExclusive := d.exclusive
		d.exclusive = t.isExclusive(&d.info, *d.info.Destination)
		if d.exclusive && !wasExclusive {
			d.mustClose = true
			t.touch(d)
		}
	}
	// The consumers under a static wildcard are assigned again, because their queues may no longer be ordinary.
	for _, d := range slices.Clone(t.patterns) {
		for _, p := range slices.Collect(d.allMembers()) {
			if d.static && !p.named {
				t.add(p.info)
			}
		}
	}
}
