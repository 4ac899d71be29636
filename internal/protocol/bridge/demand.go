package bridge

import (
	"crypto/rand"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A subscriber identifies a durable subscription by client ID and name.
type subscriber struct{ client, name string }

// A demand is the interest of consumers at the target broker in one destination, which may be a
// pattern. Each demand has one subscription at the source broker.
type demand struct {
	info       wire.ConsumerInfo // from the first consumer, with the demand's Destination and Selector
	static     bool              // from staticallyIncludedDestinations; needs no consumer
	members    map[wire.ConsumerID]member
	partial    bool                  // a member has had other destinations too
	exactCount int                   // number of members whose exact field is set
	exclusive  bool                  // see table.isExclusive
	followed   bool                  // the target has since announced the subscription of a bridge to the same destination
	durables   map[subscriber]member // durable subscribers, which are also served while offline
	subscription
	durableState

	placeholder *wire.ConsumerID // nil while the placeholder is closed
}

// A member is one consumer that a demand serves.
type member struct {
	info    *wire.ConsumerInfo
	named   bool // the consumer has the demand's destination
	exact   bool // it also has the filter, the distance and the precedence of a queue's demand
	durable bool // the consumer needs a durable subscription
}

func (d *demand) durable() bool { return d.info.SubscriptionName != "" }

func (d *demand) wanted() bool { return d.static || len(d.members) > 0 || len(d.durables) > 0 }

// tooWide reports whether a queue demand covers more queues than its remaining consumers read. A
// topic demand is never too wide, because unwanted topic messages are harmless.
func (d *demand) tooWide() bool {
	replaceable := !d.static || d.exclusive && !hasWildcardChar(d.info.Destination.Name)
	return len(d.members) > 0 && d.exactCount == 0 && replaceable && !isTopic(*d.info.Destination)
}

// includes reports whether the demand's destination equals or covers dest.
func (d *demand) includes(dest wire.Destination) bool {
	return d.info.Destination.Kind == dest.Kind && wildcard.Covers(d.info.Destination.Name, dest.Name)
}

// collectsNothing reports whether the source has refused the subscription and does not store it. If it
// does, the messages wait there in order.
func (d *demand) collectsNothing() bool { return d.refused && !d.exists }

// blocks reports whether a consumer of dest might be permitted a subscription that d is not.
func (d *demand) blocks(dest wire.Destination, durable bool) bool {
	return d.collectsNothing() && (dest != *d.info.Destination || durable != d.durable())
}

// proxy reports whether the demand comes from network subscriptions of more distant brokers.
func (d *demand) proxy() bool { return d.info.NetworkSubscription && !d.static }

// A joinedQueue is the queue of a consumer that a static wildcard serves.
type joinedQueue struct {
	demand   *demand
	consumer *wire.ConsumerInfo
	dest     wire.Destination
}

// A table holds the demands of a flow. It does no I/O. Its methods record events at the target
// broker and append the affected demands to changed.
type table struct {
	terms    *Terms
	name     string                                             // name of this broker, used in the names of durable subscriptions
	target   mark                                               // also used in those names
	from     string                                             // ID of the source broker
	source   string                                             // see flow.fromCluster
	serves   func(*wire.ConsumerInfo, message.Destination) bool // false if another flow serves the consumer
	ordinary func(queue string) bool                            // see Near.Ordinary
	byName   map[wire.Destination][]*demand
	patterns []*demand // demands with wildcards, which are also in byName
	changed  []*demand
	joined   []joinedQueue                           // see createQueue
	parts    map[wire.Destination][]wire.Destination // for a refused topic pattern, the parts that the source permits or already stores

	allExclusive func(queue string) bool // see Near.Exclusive

	subscribers map[subscriber]*wire.ConsumerInfo      // the durable subscribers of the target broker, served or not
	unserved    map[wire.ConsumerID]string             // the topics of the other subscribers, if the flow is passive
	virtual     map[wire.ConsumerID][]wire.Destination // the topics of the virtual consumers; ActiveMQ gives them the real consumer's ID
	replyTopics map[wire.Destination]bool              // the temporary topics of the target that the flow mirrors
	complete    bool                                   // subscribers includes those that are offline
	scoped      bool                                   // the source always lists its subscriptions, so their names can have a scope
	passive     bool                                   // see flow.passive
	foreign     bool                                   // the target broker is not Quorate

	foreignSource bool // the source broker is not Quorate
	noDurables    bool // the source broker has rejectDurableConsumers
}

// nameable reports whether a single name means the same destination at the source.
func (t *table) nameable(name string) bool { return !t.foreignSource || !misread(name) }

func newTable(t *Terms, name, from string, serves func(*wire.ConsumerInfo, message.Destination) bool) table {
	return table{terms: t, name: name, from: from, serves: serves, byName: map[wire.Destination][]*demand{}, virtual: map[wire.ConsumerID][]wire.Destination{},
		parts: map[wire.Destination][]wire.Destination{}, subscribers: map[subscriber]*wire.ConsumerInfo{}, unserved: map[wire.ConsumerID]string{},
		replyTopics: map[wire.Destination]bool{}}
}

// reachable reports whether demand with the given broker path may propagate: the path is within
// consumerTTL, does not contain the source broker, and still leads to a consumer.
func (t *table) reachable(path []*wire.BrokerID) bool {
	return within(path, t.terms.ConsumerTTL) && len(path) < maxHops && !contains(path, t.from) && !contains(path, vanished.Value)
}

// maxHops limits the length of a broker path. It breaks subscription loops in a network without a
// consumerTTL. The check for the source broker in the path can miss such a loop, because a merged
// path does not name every broker (see mergePaths).
const maxHops = 64

func within(path []*wire.BrokerID, ttl int) bool { return ttl < 0 || len(path) < ttl }

// hides reports whether a broker upstream might accept the path of a consumer, but not that of a demand. A durable
// subscription can change its path without a gap.
func (t *table) hides(d *demand, info *wire.ConsumerInfo) bool {
	if d.durable() || !t.propagates(info) {
		return false
	}
	return len(d.info.BrokerPath) > len(info.BrokerPath) || slices.ContainsFunc(d.info.BrokerPath, func(id *wire.BrokerID) bool {
		return id != nil && id.Value != unknownBroker.Value && !contains(info.BrokerPath, id.Value)
	})
}

// propagates reports whether the source may announce the demand of a consumer to further brokers.
func (t *table) propagates(info *wire.ConsumerInfo) bool {
	return t.terms.ConsumerTTL < 0 || len(info.BrokerPath)+1 < t.terms.ConsumerTTL
}

func contains(path []*wire.BrokerID, id string) bool {
	return slices.ContainsFunc(path, func(b *wire.BrokerID) bool { return b != nil && b.Value == id })
}

// static adds a demand for d, the entry of staticallyIncludedDestinations with the given index. A
// topic is added as a consumer that never closes, so that it can join the demand of a durable
// subscription to the same topic.
func (t *table) static(index int, d message.Destination) {
	dest := protocolDestination(d)
	info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: staticID, Value: int64(index)}, Destination: &dest, NetworkSubscription: true}
	switch {
	case !t.terms.permits(d):
	case isTopic(dest):
		for _, part := range t.forwardedParts(d) {
			t.assign(info, protocolDestination(part))
		}
	case !slices.ContainsFunc(t.byName[dest], func(d *demand) bool { return d.static }):
		t.new(info, dest, false).static = true
	}
}

// add adds a consumer or durable subscriber of the target broker. info comes from an advisory or
// from that broker's list of durable subscriptions.
func (t *table) add(info *wire.ConsumerInfo) {
	if info.NetworkSubscription && info.Destination != nil && !isTopic(*info.Destination) && !isPlaceholder(info) {
		for _, d := range t.overlapping(*info.Destination) {
			d.followed = true
		}
	}
	if info.Browser || info.ConsumerID == nil || info.Destination == nil || isDurable(info) && (isWitness(info) || !t.record(info)) || !t.reachable(info.BrokerPath) {
		return
	}
	if isPlaceholder(info) && isTopic(*info.Destination) {
		return // it is no subscriber
	}
	if t.passive {
		if !isDurable(info) && info.Destination.Kind == wire.TypeTopic {
			t.unserved[*info.ConsumerID] = info.Destination.Name
		}
		return
	}
	for dest := range t.destinations(info) {
		if t.terms.DynamicOnly && isListed(info) && t.findOverlapping(dest, (*demand).durable) == nil {
			continue // with dynamicOnly, an offline subscriber keeps an existing subscription but does not create one
		}
		known := false // a consumer that opens while the bridge starts can be announced twice
		for _, d := range t.covering(dest) {
			switch old := d.members[*info.ConsumerID].info; {
			case old == nil || isTopic(dest):
			case old.QueueFilter() != info.QueueFilter(): // the target announces a consumer again if its filter changes
				d.removeConsumer(*info.ConsumerID)
				t.invalidate(d)
			case dest == *d.info.Destination && !t.shares(d, info, dest) && !t.hides(d, info):
				known = true
			}
		}
		if t.serves(info, destination(&dest)) && !known {
			t.assign(info, dest)
		}
	}
}

// destinations returns the destinations of a consumer that the connector forwards.
func (t *table) destinations(info *wire.ConsumerInfo) iter.Seq[wire.Destination] {
	return func(yield func(wire.Destination) bool) {
		named := destination(info.Destination)
		if isListed(info) && !t.foreign && named.Kind == message.Topic {
			named = message.Topics(named.Name)
		}
		all, err := named.Split()
		if err != nil {
			return
		}
		for _, d := range all {
			if t.foreign { // ActiveMQ announces the consumer's options, but Quorate has checked the permissions for the whole name
				d.Name, _, _ = strings.Cut(d.Name, "?")
			}
			for _, part := range t.forwardedParts(d) {
				whole := protocolDestination(part)
				for _, dest := range append([]wire.Destination{whole}, t.parts[whole]...) {
					if t.nameable(dest.Name) && !yield(dest) {
						return
					}
				}
			}
		}
	}
}

// addPart records that the source permits or stores a part of a topic pattern that it has refused. The lists apply to
// that part as they do to a consumer.
func (t *table) addPart(pattern, name string) {
	whole := wire.Destination{Kind: wire.TypeTopic, Name: pattern}
	if len(t.byName[whole]) == 0 || name == pattern || !wildcard.Covers(pattern, name) {
		return
	}
	for _, forwarded := range t.forwardedParts(message.Destination{Kind: message.Topic, Name: name}) {
		part := protocolDestination(forwarded)
		if strings.HasPrefix(part.Name, advisories) || slices.Contains(t.parts[whole], part) {
			continue
		}
		t.parts[whole] = append(t.parts[whole], part)
		for _, d := range slices.Clone(t.byName[whole]) {
			for _, p := range slices.Collect(d.allMembers()) {
				if d.collectsNothing() && p.named {
					t.assign(p.info, part)
				}
			}
		}
	}
}

// forwardedParts returns d and its forcedParts if the connector forwards it, and otherwise the parts of a topic's wildcard that the lists include.
// A bridge announces only its widest subscription, so a distant broker may have subscribers of those parts.
func (t *table) forwardedParts(d message.Destination) (parts []message.Destination) {
	if d.Name != "" && t.terms.permits(d) {
		return append([]message.Destination{d}, t.forcedParts(d)...)
	}
	if d.Kind != message.Topic || !wildcard.IsPattern(d.Name) {
		return nil
	}
	for _, entry := range slices.Concat(t.terms.Included, t.terms.Static) {
		for name := range strings.SplitSeq(entry.Name, ",") {
			if entry.Kind != d.Kind || !wildcard.Overlap(name, d.Name) {
				continue
			}
			if part := (message.Destination{Kind: d.Kind, Name: wildcard.Intersect(d.Name, name)}); t.terms.permits(part) && !slices.Contains(parts, part) {
				parts = append(parts, part)
			}
		}
	}
	return parts
}

// stores reports whether the flow has a durable subscription that covers a topic.
func (t *table) stores(dest wire.Destination) bool {
	return slices.ContainsFunc(t.covering(dest), (*demand).durable)
}

// assign adds a consumer to the demands that cover it, or creates a new demand. A durable
// subscriber can join only durable demands. Any consumer can join a durable demand.
func (t *table) assign(info *wire.ConsumerInfo, dest wire.Destination) {
	durable := t.needsDurable(info, dest)
	all := slices.DeleteFunc(t.covering(dest), func(d *demand) bool {
		revives := durable && dest == *d.info.Destination && !t.covered(d) && !d.misnamed && !d.superseded
		return !t.shares(d, info, dest) || durable && !d.durable() || d.replaced && !revives || d.blocks(dest, durable)
	})
	if len(all) == 0 {
		all = append(all, t.new(info, dest, durable))
	}
	for _, d := range all {
		same := isTopic(dest) || filterOf(info, dest) == d.info.QueueFilter() && len(info.BrokerPath) <= len(d.info.BrokerPath)
		if d.exclusive { // the oldest subscription wins, so this one must not keep its age for a consumer that waits behind a bridge
			same = !d.followed && (d.static || same && t.isExclusive(info, dest) && info.Priority >= min(d.info.Priority, 0))
		}
		named := dest == *d.info.Destination
		d.join(member{info, named, named && same, durable})
		d.partial = d.partial || *info.Destination != dest
		if d.static && !named {
			t.joined = append(t.joined, joinedQueue{d, info, dest})
		}
		t.invalidate(d)
	}
}

// isExclusive reports whether a consumer of a queue is exclusive by its own request or by the policy.
func (t *table) isExclusive(info *wire.ConsumerInfo, dest wire.Destination) bool {
	return info.Exclusive || dest.Kind == wire.TypeQueue && t.allExclusive != nil && t.allExclusive(dest.Name)
}

func (t *table) needsDurable(info *wire.ConsumerInfo, dest wire.Destination) bool {
	return !t.noDurables && (isDurable(info) || t.forced(dest) || t.isVirtual(info))
}

// shares reports whether a consumer may join an existing demand. Topic consumers share wherever they can,
// because the flow must drop the second copy of each message otherwise.
func (t *table) shares(d *demand, info *wire.ConsumerInfo, dest wire.Destination) bool {
	switch {
	case t.hides(d, info), isWitness(&d.info):
		return false
	case isTopic(dest):
		return true
	case !t.terms.Conduit, d.relaysPlaceholder(), isPlaceholder(info):
		return false
	case dest != *d.info.Destination: // a single subscription keeps the order, but hides the name from the brokers upstream
		if !d.static || hasWildcardChar(dest.Name) || t.propagates(info) || t.ordinary == nil || !t.ordinary(dest.Name) {
			return false
		}
	case d.info.QueueFilter() != filterOf(info, dest) && (d.static || !wildcard.Permits(d.info.QueueFilter(), dest.Name)):
		return false
	}
	// In a ring, static subscriptions that served each other would keep their replay on after the last consumer.
	return t.terms.ConduitQueue && !d.static || !d.proxy() && !info.NetworkSubscription
}

// filterOf returns the queue filter that applies to one destination of a consumer.
func filterOf(info *wire.ConsumerInfo, dest wire.Destination) string {
	if dest.Kind != wire.TypeQueue || !hasWildcardChar(dest.Name) {
		return ""
	}
	return info.QueueFilter()
}

func (d *demand) join(p member) {
	d.account(p)
	if s := subscriberOf(p.info); isDurable(p.info) {
		p.named, p.exact = p.named || d.durables[s].named, p.exact || d.durables[s].exact
		d.durables[s] = p
	} else if old := d.members[*p.info.ConsumerID]; !old.exact {
		p.named = p.named || old.named
		if d.members[*p.info.ConsumerID] = p; p.exact {
			d.exactCount++
		}
	}
}

// has reports whether a consumer or durable subscriber is a member.
func (d *demand) has(info *wire.ConsumerInfo) bool {
	if isDurable(info) {
		return d.durables[subscriberOf(info)].info != nil
	}
	return d.members[*info.ConsumerID].info != nil
}

func (d *demand) removeConsumer(id wire.ConsumerID) {
	if d.members[id].exact {
		d.exactCount--
	}
	delete(d.members, id)
}

// new creates a demand for a consumer. A topic subscription is shared, so it does not inherit the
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
	info.SetQueueFilter(filterOf(consumer, dest))
	info.Exclusive = info.Exclusive && !hasWildcardChar(dest.Name) // a wildcard can cover queues that the consumer may not read
	if t.terms.Conduit {
		info.Selector = "" // consumers with other selectors may join
	}
	if info.Destination = &dest; durable {
		info.SubscriptionName = t.freeName(dest)
	}
	return t.insert(info)
}

func (t *table) insert(info wire.ConsumerInfo) *demand {
	d, dest := &demand{info: info, members: map[wire.ConsumerID]member{}, durables: map[subscriber]member{}}, *info.Destination
	t.byName[dest], d.exclusive = append(t.byName[dest], d), t.isExclusive(&info, dest)
	if hasWildcardChar(dest.Name) {
		t.patterns = append(t.patterns, d)
	}
	t.invalidate(d)
	return d
}

// hasWildcardChar reports whether name contains "*" or ">". Unlike wildcard.IsPattern, it also
// returns true if the character is only part of a name element, as in "a.b*".
func hasWildcardChar(name string) bool { return strings.ContainsAny(name, "*>") }

// durablePrefix starts the name of every durable subscription that a bridge creates. The name of
// this broker, the mark and the topic follow.
const durablePrefix = "NC-DS_"

func (t *table) subscriptionName(dest wire.Destination, variant string) string {
	return durablePrefix + t.name + variant + t.markOfNew(dest).String() + "_" + dest.Name
}

// freeName returns the usual name of a new subscription, or a numbered one if its predecessor has that name.
func (t *table) freeName(dest wire.Destination) string {
	name := t.subscriptionName(dest, "")
	taken := func(d *demand) bool { return d.superseded && d.info.SubscriptionName == name }
	for n := 2; slices.ContainsFunc(t.byName[dest], taken); n++ {
		name = t.subscriptionName(dest, "_~"+strconv.Itoa(n))
	}
	return name
}

func (t *table) randomName(dest wire.Destination) string {
	return t.subscriptionName(dest, "_~"+rand.Text())
}

// rename switches a demand between its usual subscription name and a random one, and reports whether the name is
// now random. Another user may hold the usual name, because it is predictable.
func (t *table) rename(d *demand) bool {
	if usual := t.freeName(*d.info.Destination); d.info.SubscriptionName != usual {
		d.info.SubscriptionName = usual
		return false
	}
	d.info.SubscriptionName = t.randomName(*d.info.Destination)
	return true
}

func (t *table) touch(d *demand) { t.changed = append(t.changed, d) }

// covering returns the demands whose destination equals or covers dest.
func (t *table) covering(dest wire.Destination) []*demand {
	all := slices.Clone(t.byName[dest])
	for _, d := range t.patterns {
		if *d.info.Destination != dest && d.includes(dest) {
			all = append(all, d)
		}
	}
	return all
}

// remove removes a consumer that has closed. Durable subscribers remain. So does the last subscriber of a temporary topic
// of the target, until abandon, because the reply to its successor's request would overtake a new subscription.
func (t *table) remove(id wire.ConsumerID) {
	delete(t.unserved, id)
	delete(t.virtual, id)
	for d := range t.each() {
		if _, ok := d.members[id]; ok && (len(d.members) > 1 || !t.replyTopics[*d.info.Destination]) {
			d.removeConsumer(id)
			t.invalidate(d)
		}
	}
}

// abandon removes all consumers of a deleted destination.
func (t *table) abandon(dest wire.Destination) {
	delete(t.replyTopics, dest)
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

// drop removes a demand from the table.
func (t *table) drop(d *demand) {
	dest, is := *d.info.Destination, func(o *demand) bool { return o == d }
	t.patterns = slices.DeleteFunc(t.patterns, is)
	if t.byName[dest] = slices.DeleteFunc(t.byName[dest], is); len(t.byName[dest]) == 0 {
		delete(t.byName, dest)
	}
}

// narrow replaces a demand that is too wide with new demands for its remaining consumers.
func (t *table) narrow(d *demand) {
	t.drop(d)
	if d.static {
		t.insert(d.info).static, d.static = true, false
	}
	all := d.members
	d.members = map[wire.ConsumerID]member{}
	for _, p := range all {
		t.add(p.info)
	}
}

// rejoin assigns the consumers under static wildcards again, because a reload can change which queues are ordinary.
// A subscription that has become exclusive is reopened, because it may be older than all its consumers.
func (t *table) rejoin() {
	for d := range t.each() {
		was := d.exclusive
		if d.exclusive = t.isExclusive(&d.info, *d.info.Destination); d.exclusive && !was {
			d.mustClose = true
			t.touch(d)
		}
	}
	for _, d := range slices.Clone(t.patterns) {
		for _, p := range slices.Collect(d.allMembers()) {
			if d.static && !p.named {
				t.add(p.info)
			}
		}
	}
}

// split gives the consumers that d blocks their own demands.
func (t *table) split(d *demand) {
	for _, p := range slices.Collect(d.allMembers()) {
		switch {
		case p.named && p.durable == d.durable():
		case isDurable(p.info):
			delete(d.durables, subscriberOf(p.info))
		default:
			d.removeConsumer(*p.info.ConsumerID)
		}
		for dest := range t.destinations(p.info) {
			if d.includes(dest) && t.shares(d, p.info, dest) && d.blocks(dest, t.needsDurable(p.info, dest)) {
				t.assign(p.info, dest)
			}
		}
	}
}

// firstMatch returns the index of the first pattern that matches a destination, or -1.
func firstMatch(patterns []message.Destination, d message.Destination) int {
	return slices.IndexFunc(patterns, func(p message.Destination) bool { return p.Kind == d.Kind && broker.Match(p.Name, d.Name) })
}

func isTopic(d wire.Destination) bool {
	return d.Kind == wire.TypeTopic || d.Kind == wire.TypeTempTopic
}

var kinds = map[wire.Type]message.Kind{wire.TypeQueue: message.Queue, wire.TypeTopic: message.Topic, wire.TypeTempQueue: message.TempQueue, wire.TypeTempTopic: message.TempTopic}

// destination converts an OpenWire destination to a message.Destination.
func destination(d *wire.Destination) message.Destination {
	return message.Destination{Kind: kinds[d.Kind], Name: d.Name}
}

// protocolDestination converts a message.Destination to an OpenWire destination.
func protocolDestination(d message.Destination) wire.Destination {
	for t, kind := range kinds {
		if kind == d.Kind {
			return wire.Destination{Kind: t, Name: d.Name}
		}
	}
	return wire.Destination{Name: d.Name}
}

// replays reports whether the source may return messages for a member of a queue's demand. A consumer of one queue must
// not enable that for a whole static wildcard, and the static subscription of another bridge has no consumer.
func (d *demand) replays(p member) bool {
	return (p.named || !d.static) && (!p.info.NetworkSubscription || len(p.info.NetworkConsumerPath) > 0)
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
