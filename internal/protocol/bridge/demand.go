package bridge

import (
	"iter"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A demand is the interest of consumers at the target broker in one destination, which may be a
// pattern. Each demand has one subscription at the source broker, which its members share.
//
// The table of a flow holds the demands (demand_table.go). It follows the consumers that the target announces
// (demand_consumers.go), and assigns each of them to a demand (demand_assign.go).
type demand struct {
	info       wire.ConsumerInfo // from the first consumer, with the demand's Destination and Selector
	static     bool              // from staticallyIncludedDestinations; needs no consumer
	members    map[wire.ConsumerID]member
	durables   map[subscriber]member // durable subscribers, which are also served while offline
	exactCount int                   // number of members whose exact field is set
	partial    bool                  // a member has had other destinations too
	exclusive  bool                  // see table.isExclusive
	followed   bool                  // the target has since announced the subscription of a bridge to the same queue; see table.fitsExactly
	subscription
	durableState

	placeholder *wire.ConsumerID // nil while the placeholder is closed
}

// A subscriber identifies a durable subscription by client ID and name.
type subscriber struct{ client, name string }

// A member is one consumer that a demand serves.
type member struct {
	info    *wire.ConsumerInfo
	named   bool // the consumer has the demand's destination, and not just a part of it
	exact   bool // the consumer needs the subscription as it is; see table.fitsExactly
	durable bool // the consumer needs a durable subscription
}

// durable reports whether the subscription of the demand is durable.
func (d *demand) durable() bool { return d.info.SubscriptionName != "" }

// wanted reports whether the configuration or a member asks for the demand.
func (d *demand) wanted() bool { return d.static || len(d.members) > 0 || len(d.durables) > 0 }

// proxy reports whether the demand comes from network subscriptions of more distant brokers.
func (d *demand) proxy() bool { return d.info.NetworkSubscription && !d.static }

// includes reports whether the demand's destination equals or covers dest.
func (d *demand) includes(dest wire.Destination) bool {
	return d.info.Destination.Kind == dest.Kind && wildcard.Covers(d.info.Destination.Name, dest.Name)
}

// tooWide reports whether the subscription to a queue offers more than its remaining consumers need, because none of them
// fits it exactly. A topic demand is never too wide, because unwanted topic messages are harmless.
func (d *demand) tooWide() bool {
	switch {
	case isTopic(*d.info.Destination):
		return false
	case len(d.members) == 0 || d.exactCount > 0:
		return false
	case d.static: // its name is configured, but an exclusive subscription can be too old
		return d.exclusive && !hasWildcardChar(d.info.Destination.Name)
	}
	return true
}

// collectsNothing reports whether the source has refused the subscription and does not store it. If it
// stores the subscription, the messages wait there in order.
func (d *demand) collectsNothing() bool { return d.refused && !d.exists }

// blocks reports whether d would keep messages from a consumer of dest: the source has refused d, but might permit a
// subscription with the consumer's own name and durability.
func (d *demand) blocks(dest wire.Destination, durable bool) bool {
	return d.collectsNothing() && (dest != *d.info.Destination || durable != d.durable())
}

// join adds a member. A consumer with several destinations can join once for each, and keeps its closest fit.
func (d *demand) join(p member) {
	d.account(p)
	if isDurable(p.info) {
		s := subscriberOf(p.info)
		old := d.durables[s]
		p.named = p.named || old.named
		p.exact = p.exact || old.exact
		d.durables[s] = p
		return
	}
	old := d.members[*p.info.ConsumerID]
	if old.exact {
		return
	}
	p.named = p.named || old.named
	d.members[*p.info.ConsumerID] = p
	if p.exact {
		d.exactCount++
	}
}

// leave removes a consumer or durable subscriber.
func (d *demand) leave(info *wire.ConsumerInfo) {
	if isDurable(info) {
		delete(d.durables, subscriberOf(info))
	} else {
		d.removeConsumer(*info.ConsumerID)
	}
}

func (d *demand) removeConsumer(id wire.ConsumerID) {
	if d.members[id].exact {
		d.exactCount--
	}
	delete(d.members, id)
}

// has reports whether a consumer or durable subscriber is a member.
func (d *demand) has(info *wire.ConsumerInfo) bool {
	if isDurable(info) {
		return d.durables[subscriberOf(info)].info != nil
	}
	return d.members[*info.ConsumerID].info != nil
}

// allMembers returns the consumers and the durable subscribers of a demand.
func (d *demand) allMembers() iter.Seq[member] {
	return func(yield func(member) bool) {
		for _, p := range d.durables {
			if !yield(p) {
				return
			}
		}
		for _, p := range d.members {
			if !yield(p) {
				return
			}
		}
	}
}

// consumers returns the IDs of the demand's consumers, without those for static destinations.
func (d *demand) consumers() []*wire.ConsumerID {
	var all []*wire.ConsumerID
	for id, p := range d.members {
		if id.ConnectionID != staticID && (isTopic(*d.info.Destination) || d.replays(p)) {
			all = append(all, &id)
		}
	}
	return all
}

// replays reports whether the source may return messages to the target for a member of a queue's demand, as
// replayWhenNoConsumers does.
func (d *demand) replays(p member) bool {
	if d.static && !p.named {
		return false // a consumer of one queue must not enable the replay for a whole static wildcard
	}
	// The static subscription of another bridge has no consumer behind it.
	return !p.info.NetworkSubscription || len(p.info.NetworkConsumerPath) > 0
}
