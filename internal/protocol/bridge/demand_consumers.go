package bridge

import (
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// addStatic adds a demand for entry, which has the given index in staticallyIncludedDestinations. A
// topic is added as a consumer that never closes, so that it can join the demand of a durable
// subscription to the same topic.
func (t *table) addStatic(index int, entry message.Destination) {
	if !t.terms.permits(entry) {
		return
	}
	dest := protocolDestination(entry)
	info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: staticID, Value: int64(index)}, Destination: &dest, NetworkSubscription: true}
	if isTopic(dest) {
		for _, part := range t.forwardedParts(entry) {
			t.assign(info, protocolDestination(part))
		}
		return
	}
	if !slices.ContainsFunc(t.byName[dest], func(d *demand) bool { return d.static }) {
		d := t.new(info, dest, false)
		d.static = true
	}
}

// add adds a consumer or durable subscriber of the target broker. info comes from an advisory or
// from that broker's list of durable subscriptions.
func (t *table) add(info *wire.ConsumerInfo) {
	if info.Destination == nil {
		return
	}
	if forwardsQueue(info) {
		for _, d := range t.overlapping(*info.Destination) {
			d.followed = true
		}
	}
	if info.Browser || info.ConsumerID == nil {
		return
	}
	if isDurable(info) {
		if isWitness(info) {
			return // a witness stores no messages
		}
		if isListed(info) && t.isAnnounced(subscriberOf(info)) {
			return // the advisory has the broker path, which a list lacks
		}
		t.record(info)
	}
	switch {
	case !t.reachable(info.BrokerPath):
		// The consumer is too far away, or its messages would loop.
	case isPlaceholder(info) && isTopic(*info.Destination):
		// The placeholder of a topic selects no messages.
	case t.passive:
		if !isDurable(info) && info.Destination.Kind == wire.TypeTopic {
			t.unserved[*info.ConsumerID] = info.Destination.Name
		}
	default:
		for dest := range t.destinations(info) {
			t.addDestination(info, dest)
		}
	}
}

// forwardsQueue reports whether a consumer is the subscription with which another bridge takes the messages of a queue.
func forwardsQueue(info *wire.ConsumerInfo) bool {
	return info.NetworkSubscription && !isTopic(*info.Destination) && !isPlaceholder(info)
}

// addDestination assigns one destination of a consumer to a demand, unless another flow serves it.
func (t *table) addDestination(info *wire.ConsumerInfo, dest wire.Destination) {
	offlineOnly := t.terms.DynamicOnly && isListed(info)
	if offlineOnly && t.findOverlapping(dest, (*demand).durable) == nil {
		return // with dynamicOnly, an offline subscriber keeps an existing subscription but does not create one
	}
	repeated := false // a consumer that opens while the bridge starts can be announced twice
	if !isTopic(dest) {
		t.removeOldFilter(info, dest)
		repeated = t.hasOwnDemand(info, dest)
	}
	claimed := t.serves(info, destination(&dest))
	if claimed && !repeated {
		t.assign(info, dest)
	}
}

// removeOldFilter removes a queue's consumer from the demands that it has joined with another filter. The target
// announces a consumer again if its filter changes.
func (t *table) removeOldFilter(info *wire.ConsumerInfo, dest wire.Destination) {
	for _, d := range t.covering(dest) {
		if old := d.members[*info.ConsumerID].info; old != nil && old.QueueFilter() != info.QueueFilter() {
			d.removeConsumer(*info.ConsumerID)
			t.invalidate(d)
		}
	}
}

// hasOwnDemand reports whether a queue's consumer already has a demand that it cannot share. assign would not find that
// demand, and would create a second one. A demand that hides the consumer's current path does not count.
func (t *table) hasOwnDemand(info *wire.ConsumerInfo, dest wire.Destination) bool {
	return slices.ContainsFunc(t.byName[dest], func(d *demand) bool {
		isMember := d.members[*info.ConsumerID].info != nil
		return isMember && !t.shares(d, info, dest) && !t.hides(d, info)
	})
}

// remove removes a consumer that has closed. Durable subscribers remain.
func (t *table) remove(id wire.ConsumerID) {
	delete(t.unserved, id)
	delete(t.virtual, id)
	for d := range t.each() {
		if _, isMember := d.members[id]; !isMember {
			continue
		}
		if len(d.members) == 1 && t.keepsLastMember(*d.info.Destination) {
			continue
		}
		d.removeConsumer(id)
		t.invalidate(d)
	}
}

// keepsLastMember reports whether the last consumer of a temporary destination remains until abandon. For a topic, the reply
// to its successor's request would overtake a new subscription. For a queue, the replies to a disconnected requester must wait
// at its own broker, which knows that it may have crashed. In a mirror, they would hinder a transfer.
func (t *table) keepsLastMember(dest wire.Destination) bool {
	return t.replyAddresses[dest] && (isTopic(dest) || len(t.byName[dest]) == 1)
}

// abandon removes all consumers of a deleted destination.
func (t *table) abandon(dest wire.Destination) {
	delete(t.replyAddresses, dest)
	for _, d := range t.byName[dest] {
		clear(d.members)
		d.exactCount = 0
		t.touch(d)
	}
}
