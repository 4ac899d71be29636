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
	info     wire.ConsumerInfo // of the first consumer; Destination and Selector are those of the demand
	static   bool              // wanted in any case
	of       map[wire.ConsumerID]part
	whole    int                 // of them want all that it takes
	durables map[subscriber]part // they are served also while they are away
	subscription
	durableState
}

// A part is that of one consumer in a demand.
type part struct {
	info    *wire.ConsumerInfo
	whole   bool // it wants all that the demand takes
	durable bool // it needs a durable subscription
}

func (d *demand) durable() bool { return d.info.SubscriptionName != "" }

func (d *demand) wanted() bool { return d.static || len(d.of) > 0 || len(d.durables) > 0 }

// tooWide reports whether it takes from more queues than anybody wants any more. Messages of topics that
// nobody wants do no harm.
func (d *demand) tooWide() bool {
	return len(d.of) > 0 && d.whole == 0 && !d.static && !isTopic(*d.info.Destination)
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
func (t *table) near(path []*wire.BrokerID) bool {
	return within(path, t.terms.ConsumerTTL) && len(path) < mostHops && !contains(path, t.from)
}

// mostHops ends a loop of subscriptions in a network without a consumerTTL, where merged paths no longer name every broker.
const mostHops = 64

func within(path []*wire.BrokerID, ttl int) bool { return ttl < 0 || len(path) < ttl }

func contains(path []*wire.BrokerID, id string) bool {
	return slices.ContainsFunc(path, func(b *wire.BrokerID) bool { return b != nil && b.Value == id })
}

// static adds the entry of staticallyIncludedDestinations that has an index. A topic is added as a consumer that never
// leaves, so that it shares a durable subscription to the same topic.
func (t *table) static(index int, d message.Destination) {
	of := protocolDestination(d)
	info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: staticID, Value: int64(index)}, Destination: &of, NetworkSubscription: true}
	switch {
	case !t.permits(d):
	case isTopic(of):
		t.want(info, of)
	case !slices.ContainsFunc(t.byName[of], func(d *demand) bool { return d.static }):
		t.new(info, of, false).static = true
	}
}

// add takes a consumer or a durable subscriber of the other side, from an advisory or from its list.
func (t *table) add(info *wire.ConsumerInfo) {
	if info.Browser || info.ConsumerID == nil || info.Destination == nil || isDurable(info) && !t.record(info) || !t.near(info.BrokerPath) {
		return
	}
	for of := range t.destinations(info) {
		if t.terms.DynamicOnly && isListed(info) && !t.stores(of) {
			continue // an offline subscriber keeps a subscription, but does not create one
		}
		if t.serves(info, destination(&of)) {
			t.want(info, of)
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
func (t *table) stores(of wire.Destination) bool {
	return slices.ContainsFunc(t.covering(of), (*demand).durable)
}

// want gives a consumer its part in the demands that serve it, or a demand of its own, and returns those demands. Durable
// subscribers are served by durable subscriptions only, which serve all others, too.
func (t *table) want(info *wire.ConsumerInfo, of wire.Destination) []*demand {
	durable := isDurable(info) || t.forced(of)
	all := slices.DeleteFunc(t.covering(of), func(d *demand) bool {
		revives := durable && of == *d.info.Destination && !t.covered(d)
		return !t.shares(d, info, of) || durable && !d.durable() || d.replaced && !revives
	})
	if len(all) == 0 {
		all = append(all, t.new(info, of, durable))
	}
	for _, d := range all {
		d.join(part{info, of == *d.info.Destination, durable})
		t.change(d)
	}
	return all
}

// shares reports whether a consumer is served by a demand that others have as well. The messages of
// a topic would come twice otherwise.
func (t *table) shares(d *demand, info *wire.ConsumerInfo, of wire.Destination) bool {
	switch {
	case isTopic(of):
		return true
	case !t.terms.Conduit:
		return false
	}
	return t.terms.ConduitQueue || !d.proxy() && !info.NetworkSubscription
}

func (d *demand) join(p part) {
	if s := subscriberOf(p.info); isDurable(p.info) {
		p.whole = p.whole || d.durables[s].whole
		d.durables[s] = p
	} else if !d.of[*p.info.ConsumerID].whole {
		if d.of[*p.info.ConsumerID] = p; p.whole {
			d.whole++
		}
	}
}

func (d *demand) lose(id wire.ConsumerID) {
	if d.of[id].whole {
		d.whole--
	}
	delete(d.of, id)
}

// new adds a demand for a consumer. A subscription to a topic is shared, so it takes none of the consumer's options
// that leave out messages.
func (t *table) new(consumer *wire.ConsumerInfo, of wire.Destination, durable bool) *demand {
	info := *consumer
	if isTopic(of) {
		info = wire.ConsumerInfo{BrokerPath: info.BrokerPath, NetworkSubscription: info.NetworkSubscription, Retroactive: info.Retroactive}
	}
	if t.terms.Conduit {
		info.Selector = "" // others may join who select something else
	}
	if info.Destination = &of; durable {
		info.SubscriptionName = durablePrefix + t.name + "_" + of.Name
	}
	return t.insert(info)
}

func (t *table) insert(info wire.ConsumerInfo) *demand {
	d, of := &demand{info: info, of: map[wire.ConsumerID]part{}, durables: map[subscriber]part{}}, *info.Destination
	t.byName[of] = append(t.byName[of], d)
	if hasWildcardChar(of.Name) {
		t.patterns = append(t.patterns, d)
	}
	t.change(d)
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
func (t *table) covering(of wire.Destination) []*demand {
	all := slices.Clone(t.byName[of])
	for _, d := range t.patterns {
		if p := d.info.Destination; *p != of && p.Kind == of.Kind && wildcard.Covers(p.Name, of.Name) {
			all = append(all, d)
		}
	}
	return all
}

// remove takes a consumer that has gone. Durable subscribers stay.
func (t *table) remove(id wire.ConsumerID) {
	for d := range t.each() {
		if _, there := d.of[id]; there {
			d.lose(id)
			t.change(d)
		}
	}
}

// abandon ends the demand for a destination that was deleted.
func (t *table) abandon(of wire.Destination) {
	for _, d := range t.byName[of] {
		clear(d.of)
		d.whole = 0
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
	of, is := *d.info.Destination, func(o *demand) bool { return o == d }
	t.patterns = slices.DeleteFunc(t.patterns, is)
	if t.byName[of] = slices.DeleteFunc(t.byName[of], is); len(t.byName[of]) == 0 {
		delete(t.byName, of)
	}
}

// narrow replaces a demand that is too wide by those of its consumers.
func (t *table) narrow(d *demand) {
	t.drop(d)
	all := d.of
	d.of = map[wire.ConsumerID]part{}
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
	for id := range maps.Keys(d.of) {
		if id.ConnectionID != staticID {
			all = append(all, &id)
		}
	}
	return all
}
