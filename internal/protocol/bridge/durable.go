package bridge

import (
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// durableState is the state of a demand whose subscription is durable. DESIGN.md describes its life cycle.
type durableState struct {
	exists     bool   // the source broker stores the subscription
	restored   bool   // the subscription is from an earlier connection
	warned     bool   // a dead letter has been logged
	unproven   uint64 // skipped messages that the subscription may have owed; see countUnproven
	subscribed string // topics for which the target has had a subscriber during this connection; see flow.orphaned

	// Constant from the restoration on.
	scopes     []scope // from the names of the subscription and of its witnesses
	unscoped   bool    // the earlier lists and messageTTL are unknown
	superseded bool    // a new subscription would have another cluster or scope, so this one is replaced once it is empty
	adopted    bool    // the mark is that of the target's predecessor
	relisted   bool    // the connector's lists for the topic have changed
	unlisted   bool    // the connector would not create the subscription, so each message is checked
	excluded   bool    // no message of the subscription may be forwarded
	misnamed   bool    // the name is that of another topic's subscription, so no consumer joins

	// Computed by review.
	stale     bool             // review must run before the fields below are used
	needed    bool             // if false, the subscription is drained and deleted
	covers    bool             // the subscription makes those of narrower topics unnecessary
	dormant   bool             // dynamicOnly or adopted: the subscription is not read until a subscriber connects
	connected bool             // dynamicOnly: a subscriber is connected
	path      []*wire.BrokerID // the brokers beyond the target that lead to the consumers

	// The steps of a deletion. See durable_delete.go.
	awaiting  bool // the backlog is not read yet, to give consumers time to reconnect
	scheduled bool // the timer for the next probe is running
	held      bool // see awaitsConnector
	probing   bool // a probe, which checks whether the subscription is empty, was sent
	round     int  // how many probes have found the subscription empty since it was opened
	idle      bool // the last probe found the subscription empty and without consumers
	overdue   int  // messages of earlier rounds that are still in flight
	replaced  bool // consumers no longer join the demand
	drained   bool // the subscription was empty after its successors had subscribed
}

// listedID is the consumer id of a durable subscriber that is known from a broker's list and not from an advisory.
var listedID = wire.ConsumerID{ConnectionID: staticID, SessionID: -1}

// staticID is the connection id of the consumers that represent staticallyIncludedDestinations. No client
// can choose it.
const staticID = ""

// isDurable reports whether a consumer is a durable subscriber. ActiveMQ ignores the subscription name of a queue's consumer.
func isDurable(info *wire.ConsumerInfo) bool {
	hasName := info.SubscriptionName != "" || info.BlankSubscription
	return hasName && (info.Destination == nil || isTopic(*info.Destination))
}

func isListed(info *wire.ConsumerInfo) bool { return *info.ConsumerID == listedID }

func subscriberOf(info *wire.ConsumerInfo) subscriber {
	return subscriber{info.ClientID, info.SubscriptionName}
}

// forced reports whether forceDurable applies to a destination. As in ActiveMQ, the first matching entry of
// dynamicallyIncludedDestinations decides, and then the first one of staticallyIncludedDestinations. An entry
// without the option does not decide for a wider pattern, as "a.*" would for "a.>".
func (t *table) forced(dest wire.Destination) bool {
	if len(t.terms.ForceDurable) == 0 || dest.Kind != wire.TypeTopic || strings.HasPrefix(dest.Name, advisories) {
		return false
	}
	for _, list := range [][]message.Destination{t.terms.Included, t.terms.Static} {
		for _, entry := range list {
			if entry.Kind != message.Topic || !wildcard.Match(entry.Name, dest.Name) {
				continue
			}
			if forced := slices.Contains(t.terms.ForceDurable, entry); forced || !wildcard.IsPattern(dest.Name) || wildcard.Includes(entry.Name, dest.Name) {
				return forced
			}
		}
	}
	return false
}

// forcesPartOf is like forced, for any match of a wildcard.
func (t *table) forcesPartOf(dest wire.Destination) bool {
	return slices.ContainsFunc(withIntersections([]string{dest.Name}, topicNames(t.terms.ForceDurable)), func(name string) bool {
		return t.forced(wire.Destination{Kind: dest.Kind, Name: name})
	})
}

// forcedParts returns the parts of a topic pattern that need their own subscriptions, because only they have forceDurable.
func (t *table) forcedParts(d message.Destination) (parts []message.Destination) {
	if d.Kind != message.Topic || !wildcard.IsPattern(d.Name) || t.forced(protocolDestination(d)) {
		return nil
	}
	for _, name := range withIntersections([]string{d.Name}, topicNames(t.terms.ForceDurable)) {
		if part := (message.Destination{Kind: d.Kind, Name: name}); t.forced(protocolDestination(part)) && t.terms.permits(part) {
			parts = append(parts, part)
		}
	}
	return parts
}

// restore adds the demand for a subscription that the source broker already stores. The demand keeps the stored topic,
// selector and noLocal, because a broker discards the backlog of a subscription that is opened with other values.
// It returns nil if the table already has the subscription, or if that is a witness.
func (t *table) restore(s *wire.ConsumerInfo, witnessed ...scope) *demand {
	if slices.ContainsFunc(t.byName[*s.Destination], func(d *demand) bool { return d.info.SubscriptionName == s.SubscriptionName }) {
		return nil
	}
	d := t.insert(wire.ConsumerInfo{Destination: s.Destination, SubscriptionName: s.SubscriptionName, Selector: s.Selector, NoLocal: s.NoLocal})
	if d.exists, d.restored = true, true; isWitness(s) {
		return nil
	}
	d.misnamed = !strings.HasSuffix(s.SubscriptionName, "_"+s.Destination.Name)
	stored, current := markOf(s.SubscriptionName, s.Destination.Name), t.markOfNew(*s.Destination)
	d.scopes, d.adopted = append([]scope{stored.scope}, witnessed...), current.otherCluster(stored)
	// Without the mark of its cluster, a subscription would serve any broker of that name.
	// With outdated addresses, it would not serve a cluster that replaces its own.
	outdatedMark := current.cluster != "" && (stored.cluster != current.cluster || stored.place != current.place)
	outdatedScope := t.scoped && d.anyScope(func(s scope) bool { return s != current.scope })
	d.superseded = outdatedMark || outdatedScope
	d.relisted = t.scoped && d.anyScope(func(s scope) bool { return s != scope{} && s.lists != current.lists })
	d.unscoped = !t.scoped || stored.scope == scope{} && hasWildcardChar(s.Destination.Name)
	d.replaced = d.misnamed
	return d
}

// list applies the complete list of the target broker's durable subscriptions. The argument source
// is the name of the source broker.
func (t *table) list(all []*wire.ConsumerInfo, source string) {
	present := map[subscriber]bool{}
	for _, s := range joinTopics(all) {
		info := &wire.ConsumerInfo{ConsumerID: &listedID, Destination: s.Destination, ClientID: s.ClientID, SubscriptionName: s.SubscriptionName,
			BlankSubscription: s.SubscriptionName == "", Selector: s.Selector, BrokerPath: s.BrokerPath}
		present[subscriberOf(info)] = true
		if isBridgeSubscription(s.SubscriptionName) && len(s.BrokerPath) == 0 {
			if t.forwardsTo(s, source) {
				continue
			}
			info.BrokerPath = []*wire.BrokerID{unknownBroker}
		}
		t.add(info)
	}
	for s, info := range t.subscribers {
		if isListed(info) && !present[s] {
			t.onDeleted(s)
		}
	}
	t.markComplete()
}

// forwardsTo reports whether the subscription of a bridge certainly forwards to the named broker.
// The client ID NC_dc_east_inbound can name the broker east or dc_east. Without a mark, such a subscription is
// served until an advisory shows its path, because unwanted topic messages are harmless.
func (t *table) forwardsTo(s *wire.ConsumerInfo, broker string) bool {
	connector, owner, ok := strings.Cut(s.ClientID, "_"+broker+inbound)
	if !ok {
		return false
	}
	m := markOf(s.SubscriptionName, s.Destination.Name)
	if forNamesake := t.negotiated && m.otherCluster(mark{cluster: t.source}); forNamesake {
		return false
	}
	if owner == "" { // the subscription is named after the broker that fetches its messages
		return s.SubscriptionName == durablePrefix+broker+m.String()+"_"+s.Destination.Name
	}
	unambiguous := !strings.Contains(connector, "_")
	own := connector == t.terms.Name && owner == "_"+t.name
	markedForSource := m.cluster != "" && m.cluster == t.source
	return unambiguous || own || markedForSource
}

// obsolete reports whether info describes a durable subscriber that has since been removed or described again. ActiveMQ
// announces no deletion when a subscriber changes its topic.
func (t *table) obsolete(info *wire.ConsumerInfo) bool {
	s := subscriberOf(info)
	if !isDurable(info) || t.subscribers[s] == info {
		return false
	}
	return isListed(info) || !t.ambiguous(s)
}

// joinTopics merges the entries of a broker's subscription list, which has one entry for each topic
// of a subscriber. The result has one entry for each subscriber, with a comma-separated list of
// topics.
func joinTopics(all []*wire.ConsumerInfo) (joined []*wire.ConsumerInfo) {
	seen := map[subscriber]*wire.ConsumerInfo{}
	for _, s := range all {
		if first := seen[subscriberOf(s)]; first != nil {
			first.Destination = &wire.Destination{Kind: wire.TypeTopic, Name: first.Destination.Name + "," + s.Destination.Name}
			continue
		}
		one := *s
		seen[subscriberOf(s)], joined = &one, append(joined, &one)
	}
	return joined
}

// markComplete records that the table knows all relevant durable subscribers, so restored
// subscriptions without a subscriber can be deleted.
func (t *table) markComplete() {
	t.complete = true
	for d := range t.each() {
		t.invalidate(d)
	}
}

// isAnnounced reports whether an advisory, and not just a list, has described a durable subscriber.
func (t *table) isAnnounced(s subscriber) bool {
	info := t.subscribers[s]
	return info != nil && !isListed(info)
}

// record stores the latest description of a durable subscriber.
func (t *table) record(info *wire.ConsumerInfo) {
	if t.foreignTarget && info.ClientID == "" && !isListed(info) { // several clients can use one subscription name
		info.ClientID = unknownClient + info.Destination.Name
	}
	s := subscriberOf(info)
	old := t.subscribers[s]
	if old != nil && (!t.ambiguous(s) || isListed(old)) {
		t.removeSubscriber(s) // its topic or its path may have changed
	}
	switch {
	case old == nil, !t.reachable(old.BrokerPath):
	case contains(info.BrokerPath, vanished.Value):
		t.recount(old.Destination.Name, false)
	case isListed(old) && !t.reachable(info.BrokerPath): // as in a ring, it cannot be the subscriber of an earlier backlog
		t.recount(old.Destination.Name, true)
	}
	t.subscribers[s] = info
}

// onDeleted removes a durable subscriber whose subscription was deleted. A list has no broker paths, so the
// subscription of a bridge may have been marked as vanished.
func (t *table) onDeleted(s subscriber) {
	info := t.subscribers[s]
	if info == nil {
		return
	}
	t.removeSubscriber(s)
	mayHaveVanished := isListed(info) && isBridgeSubscription(s.name)
	if mayHaveVanished && t.reachable(info.BrokerPath) {
		t.recount(info.Destination.Name, false)
	}
}

func (t *table) removeSubscriber(s subscriber) {
	info := t.subscribers[s]
	if info == nil {
		return
	}
	delete(t.subscribers, s)
	for dest := range t.destinations(info) {
		for _, d := range t.covering(dest) {
			if _, ok := d.durables[s]; ok {
				delete(d.durables, s)
				t.invalidate(d)
			}
		}
	}
}

// review decides whether a durable subscription is needed. The result does not depend on the order in which
// subscribers became known: a topic has a subscription if a subscriber asks for exactly that topic and no wider
// subscription serves it.
func (t *table) review(d *demand) {
	if isWitness(&d.info) {
		t.reviewWitness(d)
		return
	}
	t.addStoredParts(d)
	exact, connected := false, false
	var paths [][]*wire.BrokerID
	for p := range d.allMembers() {
		exact = exact || p.exact && p.durable
		connected = connected || !isListed(p.info)
		paths = append(paths, p.info.BrokerPath)
		if exact && connected && len(p.info.BrokerPath) == 0 {
			break // further consumers change nothing
		}
	}
	if paths != nil {
		d.path = mergePaths(paths)
	}
	d.stale = false
	requested := exact && !d.superseded && !t.covered(d)
	d.needed = requested || t.mayHaveUnknownSubscriber(d)
	t.noteConnected(d, connected)
	awaitsReader := d.needed && d.exists && t.lacksReader(d)
	d.dormant = awaitsReader || t.awaitsFirstSubscriber(d)
	if d.needed {
		d.probing, d.idle, d.replaced, d.drained = false, false, false, false
	}
	for _, w := range t.byName[*d.info.Destination] {
		if isWitness(&w.info) {
			t.invalidate(w)
		}
	}
	if covers := exact && d.exists; covers != d.covers {
		d.covers = covers
		t.invalidateNarrower(d)
	}
}

// mayHaveUnknownSubscriber reports whether a restored subscription is kept because the target has not listed its subscribers.
func (t *table) mayHaveUnknownSubscriber(d *demand) bool {
	usable := !d.excluded && !d.misnamed
	return d.restored && usable && !t.complete
}

// awaitsFirstSubscriber reports whether the backlog of the target's predecessor stays unread until the new cluster has a subscriber.
func (t *table) awaitsFirstSubscriber(d *demand) bool {
	if !d.adopted || t.passive {
		return false
	}
	retiring := d.unlisted || d.replaced
	return !retiring && !d.wanted() && !t.covered(d)
}

// noteConnected records for dynamicOnly whether a demand has a connected subscriber. That also concerns the overlapping demands.
func (t *table) noteConnected(d *demand, connected bool) {
	if !t.terms.DynamicOnly || d.connected == connected {
		return
	}
	d.connected = connected
	for _, o := range t.overlapping(*d.info.Destination) {
		if o != d && o.durable() {
			t.invalidate(o)
		}
	}
}

// lacksReader reports whether dynamicOnly leaves the subscription of a demand unread, because no subscriber is connected.
// The subscriber of an overlapping pattern counts, because the backlog can be older than that pattern's subscription.
// A restored pattern is no exception, since the bridge may have reconnected before it had forwarded that backlog.
func (t *table) lacksReader(d *demand) bool {
	if !t.terms.DynamicOnly || d.connected {
		return false
	}
	return t.findOverlapping(*d.info.Destination, func(o *demand) bool { return o.connected }) == nil
}

// addStoredParts lets the subscribers of a refused pattern join the stored subscriptions that overlap it. d is
// either of the two.
func (t *table) addStoredParts(d *demand) {
	refused, stored := t.patterns, []*demand{d}
	if d.collectsNothing() {
		refused, stored = stored, t.overlapping(*d.info.Destination)
	}
	for _, r := range refused {
		if !r.collectsNothing() || !r.durable() || !r.wanted() {
			continue
		}
		for _, s := range stored {
			if pattern, topic := r.info.Destination.Name, s.info.Destination.Name; s.exists && !s.misnamed && wildcard.Overlap(pattern, topic) {
				t.addPart(pattern, wildcard.Intersect(pattern, topic))
			}
		}
	}
}

// covered reports whether a wider durable subscription stores all messages of a demand.
func (t *table) covered(d *demand) bool {
	return slices.ContainsFunc(t.covering(*d.info.Destination), func(w *demand) bool {
		return w.covers && *w.info.Destination != *d.info.Destination
	})
}

func (t *table) invalidateNarrower(wide *demand) {
	pattern := wide.info.Destination.Name
	if !hasWildcardChar(pattern) {
		return
	}
	for d := range t.each() {
		if d != wide && d.durable() && wildcard.Covers(pattern, d.info.Destination.Name) {
			t.invalidate(d)
		}
	}
}

// evict moves the consumers of d, whose durable subscription is no longer needed, to other demands.
func (t *table) evict(d *demand) {
	all := slices.Collect(d.allMembers())
	clear(d.members)
	clear(d.durables)
	d.exactCount, d.replaced = 0, true
	t.invalidate(d)
	for _, p := range all {
		for dest := range t.destinations(p.info) {
			if d.includes(dest) {
				t.assign(p.info, dest)
			}
		}
	}
}

// lacksSubscription reports whether the source neither stores the subscription of a demand nor has it open.
func (d *demand) lacksSubscription() bool { return !d.exists && d.phase != open }

// awaitsSuccessor reports whether a consumer may still depend on d, because its own demand has no subscription yet. A refused
// demand has only consumers of its whole destination; see split and addStoredParts.
func (t *table) awaitsSuccessor(d *demand) bool {
	return t.findOverlapping(*d.info.Destination, func(s *demand) bool {
		mayBeSuccessor := !s.refused || d.includes(*s.info.Destination)
		return s.wanted() && s.lacksSubscription() && mayBeSuccessor
	}) != nil
}
