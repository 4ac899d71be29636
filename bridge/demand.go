package bridge

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A subscriber is who has a durable subscription.
type subscriber struct{ client, name string }

// A demand is what consumers at one broker want of the other: a destination, which may be a
// pattern. It has one subscription there.
type demand struct {
	info       wire.ConsumerInfo // of the first consumer; Destination and Selector are those of the demand
	static     bool              // wanted in any case
	members    map[wire.ConsumerID]member
	exactCount int                   // of them want all that it takes
	durables   map[subscriber]member // they are served also while they are away
	subscription
	durableState
}

// A part is that of one consumer in a demand.
type member struct {
	info    *wire.ConsumerInfo
	exact   bool // it wants all that the demand takes
	durable bool // it needs a durable subscription
}

func (d *demand) durable() bool { return d.info.SubscriptionName != "" }

func (d *demand) wanted() bool { return d.static || len(d.members) > 0 || len(d.durables) > 0 }

// tooWide reports whether it takes from more queues than anybody wants any more. Messages of topics that
// nobody wants do no harm.
func (d *demand) tooWide() bool {
	return len(d.members) > 0 && d.exactCount == 0 && !d.static && !isTopic(*d.info.Destination)
}

// proxy reports whether the demand is of consumers that stand for further brokers.
func (d *demand) proxy() bool { return d.info.NetworkSubscription && !d.static }

// A table has the demands of a flow. It knows no connection: what happens at the far side goes
// in, and changed has the demands to look at.
type table struct {
	terms    *Terms
	name     string                                             // of this broker, for the names of durable subscriptions
	from     string                                             // identifier of the broker that messages come from
	serves   func(*wire.ConsumerInfo, message.Destination) bool // false: another flow does
	byName   map[wire.Destination][]*demand
	patterns []*demand // those with wildcards, which stand in byName as well
	changed  []*demand

	subscribers map[subscriber]*wire.ConsumerInfo // the durable subscribers of the target broker, served or not
	complete    bool                              // subscribers includes those that are offline
	foreign     bool                              // the target broker is not a Quorate
}

func newTable(t *Terms, name, from string, serves func(*wire.ConsumerInfo, message.Destination) bool) table {
	return table{terms: t, name: name, from: from, serves: serves, byName: map[wire.Destination][]*demand{}, subscribers: map[subscriber]*wire.ConsumerInfo{}}
}

// near reports whether what came this way may go on: not too far, and not back.
func (t *table) reachable(path []*wire.BrokerID) bool {
	return within(path, t.terms.ConsumerTTL) && len(path) < maxHops && !contains(path, t.from)
}

// mostHops ends a loop of subscriptions in a network without a consumerTTL, where merged paths no longer name every broker.
const maxHops = 64

func within(path []*wire.BrokerID, ttl int) bool { return ttl < 0 || len(path) < ttl }

func contains(path []*wire.BrokerID, id string) bool {
	return slices.ContainsFunc(path, func(b *wire.BrokerID) bool { return b != nil && b.Value == id })
}

// static adds the entry of staticallyIncludedDestinations that has an index. A topic is added as a consumer that never
// leaves, so that it shares a durable subscription to the same topic.
func (t *table) static(index int, d message.Destination) {
	dest := protocolDestination(d)
	info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: staticID, Value: int64(index)}, Destination: &dest, NetworkSubscription: true}
	switch {
	case !t.permits(d):
	case isTopic(dest):
		t.assign(info, dest)
	case !slices.ContainsFunc(t.byName[dest], func(d *demand) bool { return d.static }):
		t.new(info, dest, false).static = true
	}
}

// add takes a consumer or a durable subscriber of the other side, from an advisory or from its list.
func (t *table) add(info *wire.ConsumerInfo) {
	if info.Browser || info.ConsumerID == nil || info.Destination == nil || isDurable(info) && !t.record(info) || !t.reachable(info.BrokerPath) {
		return
	}
	for dest := range t.destinations(info) {
		if t.terms.DynamicOnly && isListed(info) && !t.stores(dest) {
			continue // an offline subscriber keeps a subscription, but does not create one
		}
		if t.serves(info, destination(&dest)) {
			t.assign(info, dest)
		}
	}
}

// destinations returns the destinations of a consumer that the connector forwards.
func (t *table) destinations(info *wire.ConsumerInfo) iter.Seq[wire.Destination] {
	return func(yield func(wire.Destination) bool) {
		all, err := destination(info.Destination).Split()
		if err != nil {
			return
		}
		for _, d := range all {
			d.Name, _, _ = strings.Cut(d.Name, "?") // options of the consumer
			if d.Name != "" && t.permits(d) && !yield(protocolDestination(d)) {
				return
			}
		}
	}
}

// stores reports whether the flow has a durable subscription that covers a topic.
func (t *table) stores(dest wire.Destination) bool {
	return slices.ContainsFunc(t.covering(dest), (*demand).durable)
}

// want gives a consumer its part in the demands that serve it, or a demand of its own, and returns those demands. Durable
// subscribers are served by durable subscriptions only, which serve all others, too.
func (t *table) assign(info *wire.ConsumerInfo, dest wire.Destination) []*demand {
	durable := isDurable(info) || t.forced(dest)
	all := slices.DeleteFunc(t.covering(dest), func(d *demand) bool {
		revives := durable && dest == *d.info.Destination && !t.covered(d)
		return !t.shares(d, info, dest) || durable && !d.durable() || d.replaced && !revives
	})
	if len(all) == 0 {
		all = append(all, t.new(info, dest, durable))
	}
	for _, d := range all {
		d.join(member{info, dest == *d.info.Destination, durable})
		t.invalidate(d)
	}
	return all
}

// shares reports whether a consumer is served by a demand that others have as well. The messages of
// a topic would come twice otherwise.
func (t *table) shares(d *demand, info *wire.ConsumerInfo, dest wire.Destination) bool {
	switch {
	case isTopic(dest):
		return true
	case !t.terms.Conduit:
		return false
	}
	return t.terms.ConduitQueue || !d.proxy() && !info.NetworkSubscription
}

func (d *demand) join(p member) {
	if s := subscriberOf(p.info); isDurable(p.info) {
		p.exact = p.exact || d.durables[s].exact
		d.durables[s] = p
	} else if !d.members[*p.info.ConsumerID].exact {
		if d.members[*p.info.ConsumerID] = p; p.exact {
			d.exactCount++
		}
	}
}

func (d *demand) removeConsumer(id wire.ConsumerID) {
	if d.members[id].exact {
		d.exactCount--
	}
	delete(d.members, id)
}

// new adds a demand for a consumer. A subscription to a topic is shared, so it takes none of the consumer's options
// that leave out messages.
func (t *table) new(consumer *wire.ConsumerInfo, dest wire.Destination, durable bool) *demand {
	info := *consumer
	if isTopic(dest) {
		info = wire.ConsumerInfo{BrokerPath: info.BrokerPath, NetworkSubscription: info.NetworkSubscription, Retroactive: info.Retroactive}
	}
	if t.terms.Conduit {
		info.Selector = "" // others may join who select something else
	}
	if info.Destination = &dest; durable {
		info.SubscriptionName = durablePrefix + t.name + "_" + dest.Name
	}
	return t.insert(info)
}

func (t *table) insert(info wire.ConsumerInfo) *demand {
	d, dest := &demand{info: info, members: map[wire.ConsumerID]member{}, durables: map[subscriber]member{}}, *info.Destination
	t.byName[dest] = append(t.byName[dest], d)
	if hasWildcardChar(dest.Name) {
		t.patterns = append(t.patterns, d)
	}
	t.invalidate(d)
	return d
}

// hasWildcardChar reports whether name contains "*" or ">". Unlike wildcard.IsPattern, it
// also reports a character that is only part of an element.
func hasWildcardChar(name string) bool { return strings.ContainsAny(name, "*>") }

// durablePrefix begins the names of durable subscriptions that bridges have. The name of this broker
// and the topic follow.
const durablePrefix = "NC-DS_"

func (t *table) touch(d *demand) { t.changed = append(t.changed, d) }

// covering returns the demands whose messages a consumer of a destination gets.
func (t *table) covering(dest wire.Destination) []*demand {
	all := slices.Clone(t.byName[dest])
	for _, d := range t.patterns {
		if p := d.info.Destination; *p != dest && p.Kind == dest.Kind && wildcard.Covers(p.Name, dest.Name) {
			all = append(all, d)
		}
	}
	return all
}

// remove takes a consumer that has gone. Durable subscribers stay.
func (t *table) remove(id wire.ConsumerID) {
	for d := range t.each() {
		if _, ok := d.members[id]; ok {
			d.removeConsumer(id)
			t.invalidate(d)
		}
	}
}

// abandon ends the demand for a destination that was deleted.
func (t *table) abandon(dest wire.Destination) {
	for _, d := range t.byName[dest] {
		clear(d.members)
		d.exactCount = 0
		t.touch(d)
	}
}

func (t *table) each() func(func(*demand) bool) {
	return func(yield func(*demand) bool) {
		for _, list := range t.byName {
			for _, d := range list {
				if !yield(d) {
					return
				}
			}
		}
	}
}

// drop takes a demand off the table.
func (t *table) drop(d *demand) {
	dest, is := *d.info.Destination, func(o *demand) bool { return o == d }
	t.patterns = slices.DeleteFunc(t.patterns, is)
	if t.byName[dest] = slices.DeleteFunc(t.byName[dest], is); len(t.byName[dest]) == 0 {
		delete(t.byName, dest)
	}
}

// narrow replaces a demand that is too wide by those of its consumers.
func (t *table) narrow(d *demand) {
	t.drop(d)
	all := d.members
	d.members = map[wire.ConsumerID]member{}
	for _, p := range all {
		t.add(p.info)
	}
}

// permits reports whether the connector forwards a destination.
func (t *table) permits(d message.Destination) bool {
	among := func(list []message.Destination) bool { return firstMatch(list, d) >= 0 }
	c := t.terms
	switch {
	case d.Kind.IsTemp():
		return c.Temporary
	case among(c.Excluded), broker.IsMigrationQueue(d):
		return false
	case among(c.Static):
		return true
	}
	return len(c.Included) == 0 || among(c.Included)
}

// firstMatch returns the index of the first pattern that matches a destination, or -1.
func firstMatch(patterns []message.Destination, d message.Destination) int {
	return slices.IndexFunc(patterns, func(p message.Destination) bool { return p.Kind == d.Kind && broker.Match(p.Name, d.Name) })
}

func isTopic(d wire.Destination) bool {
	return d.Kind == wire.TypeTopic || d.Kind == wire.TypeTempTopic
}

var kinds = map[wire.Type]message.Kind{wire.TypeQueue: message.Queue, wire.TypeTopic: message.Topic, wire.TypeTempQueue: message.TempQueue, wire.TypeTempTopic: message.TempTopic}

// destination turns one of the protocol's into the broker's.
func destination(d *wire.Destination) message.Destination {
	return message.Destination{Kind: kinds[d.Kind], Name: d.Name}
}

// protocolDestination is the opposite of destination.
func protocolDestination(d message.Destination) wire.Destination {
	for t, kind := range kinds {
		if kind == d.Kind {
			return wire.Destination{Kind: t, Name: d.Name}
		}
	}
	return wire.Destination{Name: d.Name}
}

// consumers returns who has a part in a demand.
func (d *demand) consumers() []*wire.ConsumerID {
	var all []*wire.ConsumerID
	for id := range maps.Keys(d.members) {
		if id.ConnectionID != staticID {
			all = append(all, &id)
		}
	}
	return all
}
