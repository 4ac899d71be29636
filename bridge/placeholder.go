package bridge

import (
	"math"

	"github.com/quorate/quorate/openwire/wire"
)

// A placeholder is a consumer with a prefetch of 0 that represents a demand while its subscription is closed.
// A selector-aware virtual topic, and a bridge with useVirtualDestSubs, feed only destinations that have a consumer.
type placeholder struct {
	id *wire.ConsumerID // nil while the placeholder is closed
}

// placeholderPriority keeps a placeholder behind the other consumers if a policy makes them all exclusive.
const placeholderPriority = math.MinInt8

// isPlaceholder reports whether a consumer is the placeholder of another bridge.
func isPlaceholder(info *wire.ConsumerInfo) bool {
	return info.NetworkSubscription && info.PrefetchSize == 0 && info.Priority == placeholderPriority && !isDurable(info)
}

// relaysPlaceholder reports whether d comes from a placeholder. Such a demand never subscribes, because
// no consumer would take its messages.
func (d *demand) relaysPlaceholder() bool { return isPlaceholder(&d.info) }

// openPlaceholder opens the placeholder of a wanted demand. It names no remote consumer, so it is no route for
// a replay. mu is held.
func (f *flow) openPlaceholder(d *demand) {
	kind := d.info.Destination.Kind
	relayedTopic := kind == wire.TypeTopic && f.terms.MessageTTL != 1 // only other brokers need a topic's placeholder
	if d.placeholder.id != nil || !d.wanted() || kind != wire.TypeQueue && !relayedTopic {
		return
	}
	f.mu.last++
	d.placeholder.id = f.from.Consumer(f.mu.last)
	info := f.consumerInfo(d)
	info.ConsumerID, info.PrefetchSize, info.Priority = d.placeholder.id, 0, placeholderPriority
	info.Exclusive, info.NetworkConsumerPath = false, nil
	if relayedTopic { // it must collect no copies
		info.Selector, info.SubscriptionName, info.ClientID, info.Retroactive = "FALSE", "", "", false
	}
	_ = f.from.Send(info, func(err error) { // Bridge.watch notices a closed connection
		if err != nil && f.from.Err() == nil {
			f.reportProblem(destination(info.Destination).String() + ": " + err.Error())
		}
	})
}

// closePlaceholder closes the placeholder of a demand, if it is open. mu is held.
func (f *flow) closePlaceholder(d *demand) {
	if id := d.placeholder.id; id != nil {
		d.placeholder.id = nil
		_ = f.from.Send(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered}, func(error) {}) // the source may have refused it
	}
}
