package bridge

import (
	"math"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A placeholder is a consumer with a prefetch of 0 that represents a demand while its subscription is closed.
// A selector-aware virtual topic, and a bridge with useVirtualDestSubs, feed only destinations that have a consumer.

// placeholderPriority keeps a placeholder behind the other consumers if a policy of ActiveMQ makes them all exclusive.
const placeholderPriority = math.MinInt8

// isPlaceholder reports whether a consumer is the placeholder of another bridge.
func isPlaceholder(info *wire.ConsumerInfo) bool {
	takesNothing := info.PrefetchSize == 0 && info.Priority == placeholderPriority
	return info.NetworkSubscription && takesNothing && !isDurable(info)
}

// relaysPlaceholder reports whether d comes from a placeholder. Such a demand never subscribes, because
// no consumer would take its messages.
func (d *demand) relaysPlaceholder() bool { return isPlaceholder(&d.info) }

// needsPlaceholder reports whether a demand is wanted and has no opening or open subscription.
func (f *flow) needsPlaceholder(d *demand) bool {
	switch {
	case !d.wanted(), d.phase == opening, d.phase == open:
		return false
	case d.dormant: // it must not appear as a consumer
		return false
	case d.refused: // the source would refuse the placeholder too
		return false
	}
	kind := d.info.Destination.Kind
	return kind == wire.TypeQueue || kind == wire.TypeTopic && f.terms.MessageTTL != 1 // only other brokers need a topic's placeholder
}

// replaceConsumers gives a placeholder to exactly those changed demands that need one, and closes their closable
// subscriptions. It closes consumers last, because one demand can succeed another. mu is held.
func (f *flow) replaceConsumers(changed []*demand) {
	for _, d := range changed {
		if d.placeholder == nil && f.needsPlaceholder(d) {
			f.openPlaceholder(d)
		}
	}
	for _, d := range changed {
		if d.phase == closable {
			f.unsubscribe(d)
		}
		if d.placeholder != nil && !f.needsPlaceholder(d) {
			f.closePlaceholder(d)
		}
	}
}

// renewPlaceholder replaces the placeholder with the given ID, if there is one. ActiveMQ can close it as a
// slow consumer. mu is held.
func (f *flow) renewPlaceholder(id wire.ConsumerID) {
	for d := range f.mu.demands.each() {
		if d.placeholder != nil && *d.placeholder == id {
			f.closePlaceholder(d)
			f.mu.demands.touch(d)
			f.applyChanges()
			return
		}
	}
}

// openPlaceholder opens the placeholder of a demand. It names no remote consumer, so it is no route for
// a replay. mu is held.
func (f *flow) openPlaceholder(d *demand) {
	f.mu.last++
	d.placeholder = f.from.Consumer(f.mu.last)
	info := f.consumerInfo(d)
	info.ConsumerID, info.PrefetchSize, info.Priority = d.placeholder, 0, placeholderPriority
	info.Exclusive, info.NetworkConsumerPath = false, nil
	if isTopic(*info.Destination) { // it must collect no copies
		info.Selector, info.SubscriptionName, info.ClientID, info.Retroactive = "FALSE", "", "", false
	}
	_ = f.from.Send(info, func(err error) { // Bridge.watch notices a closed connection
		if err != nil && f.from.Err() == nil {
			f.reportProblem(destination(info.Destination).String() + ": " + err.Error())
		}
	})
}

// closePlaceholder closes the open placeholder of a demand. mu is held.
func (f *flow) closePlaceholder(d *demand) {
	_ = f.from.Send(&wire.RemoveInfo{ObjectID: d.placeholder, LastDeliveredSequenceID: wire.NothingDelivered}, func(error) {}) // the source may have refused it
	d.placeholder = nil
}
