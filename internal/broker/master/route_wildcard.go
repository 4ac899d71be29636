package master

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// As in ActiveMQ, the name of a queue or topic may contain wildcards. A send to such a name goes to
// that one destination, which covers all the names that it matches; see package wildcard. It has
// their consumers, rules, mirrors and restrictions, and the sender needs the permission for them all.

func reaches(patterns, name string) bool { return wildcard.Reaches(patterns, name) }

func hasWildcard(name string) bool { return wildcard.IsPattern(name) }

// standsForOthers reports whether the messages in d reach the consumers of other names. The wildcards
// of an advisory topic only describe its subject, and those of a consumer queue only select topics.
func (all virtualTopics) standsForOthers(d message.Destination) bool {
	return hasWildcard(d.Name) && !broker.IsAdvisory(d) && !all.feed(d)
}

// inherited returns the policy entries of the other names that d covers.
func (rs *ruleSet) inherited(d message.Destination) (all []*policy.Entry) {
	if !rs.virtualTopics().standsForOthers(d) {
		return nil
	}
	own := rs.Policies.EntryFor(d)
	for e := range rs.Policies.Candidates(d.Name) {
		sameKind := e.Kind == 0 || e.Kind == d.Kind
		if e != own && sameKind && reachesPart(e.Pattern, d.Name) {
			all = append(all, e)
		}
	}
	return all
}

// reachesPart reports whether patterns match some of the names that a name covers, but not all.
func reachesPart(patterns, name string) bool {
	return reaches(patterns, name) && !wildcard.Includes(patterns, name)
}

// confines reports whether the wildcards of a name must not widen the names that the broker derives
// from it. They do so in ActiveMQ, but nobody's permission is checked for a derived name.
func (rs *ruleSet) confines(name string) bool {
	return rs.master.cfg.Access != nil && hasWildcard(name)
}

// confined makes the name of a dead letter destination literal, if its wildcards would lead to the
// subscribers or rules of other destinations. Consumers of a queue are checked by mayReadMatch.
func (rs *ruleSet) confined(d message.Destination) message.Destination {
	diverts := func(c *composite) bool { return reachesPart(c.Destination.Name, d.Name) }
	if !rs.confines(d.Name) {
		return d
	}
	if d.Kind != message.Queue || rs.Virtual.Mirror != nil || rs.hasComposite(d, diverts) {
		d.Name = wildcard.Literal(d.Name)
	}
	return d
}

// mirrorOf returns the topic that covers the mirrors of the queues that l leads to. It reports
// false if there is no such name: an affix would disable a wildcard, or ">" would disable the postfix.
func (rs *ruleSet) mirrorOf(m *policy.Mirror, l *leg) (_ message.Destination, ok bool) {
	queue := l.to
	if !rs.virtualTopics().standsForOthers(queue) {
		if l.matched != "" {
			queue.Name = wildcard.Intersect(queue.Name, l.matched)
		}
		queue.Name = wildcard.Literal(queue.Name)
		return m.Topic(queue), true
	}
	topic := m.Topic(queue)
	narrower := wildcard.Literal(topic.Name) != m.Prefix+wildcard.Literal(queue.Name)+m.Postfix
	wider := m.Postfix != "" && wildcard.Extent(topic.Name) != topic.Name
	return topic, !narrower && !(wider && rs.confines(queue.Name))
}

// overlappingSubscribers returns the non-durable subscribers of a topic whose name has wildcards,
// or nil if there are none. The registry's lock is held.
func (t *topic) overlappingSubscribers() *subscriberSet {
	reg := &t.master.registry
	all := t.listeners()
	for name, other := range reg.topicNames.Reached(wildcard.Extent(t.dest.Name)) {
		if !broker.IsAdvisory(other.dest) && !hasWildcard(name) {
			all = append(all, other.listeners()...)
		}
	}
	set, seen := new(subscriberSet), map[*source]bool{}
	for _, l := range all {
		if !seen[l] {
			seen[l] = true
			set.add(l)
		}
	}
	if set.n == 0 {
		return nil
	}
	return set
}

// sees reports whether a subscription to p consumes from the destination d.
func (s *subscription) sees(p, d message.Destination) bool {
	return s.matchesUnder(s.conn.virtualTopics(), p, d) && s.conn.auth().mayReadMatch(d) == nil
}

// matchesUnder is like sees, for the given virtual topics and without the permission check.
func (s *subscription) matchesUnder(virtual virtualTopics, p, d message.Destination) bool {
	switch {
	case p.Kind != d.Kind || !reaches(p.Name, d.Name) || policy.IsMigrationQueue(d):
		return false
	case d.Kind == message.Queue && !wildcard.Permits(s.spec.Queues, d.Name):
		return false
	case (broker.IsAdvisory(p) || broker.IsAdvisory(d)) && !wildcard.Match(p.Name, d.Name):
		return false // the wildcards in the name of an advisory topic only describe its subject
	case d.Kind == message.Queue && wildcard.AfterTail(d.Name) != "" && !wildcard.Match(p.Name, d.Name):
		return false // the dead letters in A.>.DLQ must not return to the consumers of A.B
	case p != d && hasWildcard(d.Name) && virtual.feed(d):
		return false // the copies in the wildcard queue of a virtual topic belong to the consumers of that name
	}
	return true
}

// wildcardQueues returns the existing queues with wildcards in their names that a consumer of the
// single queue d also consumes from.
func (s *subscription) wildcardQueues(d message.Destination) (all []*mailbox) {
	reg := &s.conn.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if !s.borrows(s.conn.virtualTopics(), d) {
		return nil
	}
	for name, box := range reg.queueNames.Reached(d.Name) {
		if name != d.Name && s.sees(d, box.dest) {
			all = append(all, box)
		}
	}
	return all
}

// borrows reports whether wildcardQueues applies to d. Browsers, migrations and the consumers of virtual
// topics need the messages of exactly one queue.
func (s *subscription) borrows(virtual virtualTopics, d message.Destination) bool {
	ordinaryQueue := d.Kind == message.Queue && !hasWildcard(d.Name) && !virtual.feed(d)
	return ordinaryQueue && !s.conn.isTool() && !s.spec.Browser
}

// isApplication reports whether the consumer belongs neither to a bridge nor to the broker's own tools.
func (s *subscription) isApplication() bool { return !s.ofBridge() && !s.conn.isTool() }

func (s *subscription) ofBridge() bool { return s.spec.Via != "" || s.conn.Info().Via != "" }

// isTool reports whether the connection belongs to the broker itself, a migration or an import.
func (c *localConn) isTool() bool {
	return c.Info().Protocol == internalProtocol && !c.standsIn() || c.Migrates()
}

// virtualTopics returns the virtual topics that decide which names are patterns for the connection's
// consumers. A migration moves one queue at a time, so every name is that of a consumer queue.
func (c *localConn) virtualTopics() virtualTopics {
	if c.Migrates() {
		return virtualTopics{{Name: ">"}}
	}
	return c.master.rules().virtualTopics()
}

// feed reports whether d can be the consumer queue of a virtual topic.
func (all virtualTopics) feed(d message.Destination) bool {
	return d.Kind == message.Queue && slices.ContainsFunc(all, func(v policy.VirtualTopic) bool { return v.Feeds(d.Name) })
}

// createWildcardQueue creates the consumer queue for a pattern such as Consumer.*.VirtualTopic.A. A
// user who may not have that queue still consumes from the other matching queues.
func (s *subscription) createWildcardQueue(d message.Destination) error {
	if !s.conn.virtualTopics().feed(d) || !s.isApplication() {
		return nil
	}
	if err := cmp.Or(s.conn.auth().mayAll(access.Read, d), s.conn.auth().mayCreate(d)); err != nil {
		if ms := s.conn.master; !s.deniedQueue.Swap(true) && ms.host.ShouldLog("wildcard queue") {
			ms.cfg.Logger.Warn("A wildcard consumer gets no copies of its own from a virtual topic", "queue", broker.Clip(d.Name), "user", s.conn.Info().User, "error", err)
		}
		return nil
	}
	_, err := s.queue(d)
	return err
}

// createDeniedQueues repeats createWildcardQueue after a change of the permissions.
func (ms *master) createDeniedQueues() {
	for _, c := range ms.conns.list() {
		for _, s := range c.subscriptions() {
			if !s.deniedQueue.Load() {
				continue
			}
			all, _ := s.spec.Destination.Split() // Subscribe has checked the list
			for _, d := range all {
				if err := s.createWildcardQueue(d); err != nil {
					ms.logFailure(err, "Cannot create the queue of a wildcard consumer", "queue", broker.Clip(d.Name))
				}
			}
		}
	}
}

// pinNames makes reloads preserve the meaning of the queue names in all until the subscription ends; see
// checkConsumers. It reports false if a reload has already replaced rules.
func (s *subscription) pinNames(all []message.Destination, rules *ruleSet) bool {
	if s.conn.Migrates() || !slices.ContainsFunc(all, func(d message.Destination) bool { return d.Kind == message.Queue }) {
		return true
	}
	reg := &s.conn.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if s.pinned = s.conn.master.rules() == rules; s.pinned {
		reg.pinned[s] = struct{}{}
	}
	return s.pinned
}

func (s *subscription) unpinNames() {
	if reg := &s.conn.master.registry; s.pinned {
		reg.mu.Lock()
		defer reg.mu.Unlock()
		delete(reg.pinned, s)
	}
}

// checkConsumers returns an error of KindInUse if a connected consumer would differ from one that
// subscribes under next. The registry's lock is held.
func (d *registry) checkConsumers(next virtualTopics) error {
	const most = 10
	old := d.master.rules().virtualTopics()
	if slices.EqualFunc(old, next, func(a, b policy.VirtualTopic) bool {
		return a.Name == b.Name && a.Prefix == b.Prefix && a.Postfix == b.Postfix
	}) {
		return nil
	}
	var names []string
	for s := range d.pinned {
		all, _ := s.spec.Destination.Split() // Subscribe has checked the list
		for _, one := range all {
			if one.Kind == message.Queue && s.changesMeaning(one, old, next) {
				names = append(names, fmt.Sprintf("client %.200q on queue %.200q", s.conn.name(), one.Name))
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > most {
		names = append(names[:most], fmt.Sprintf("and %d more", len(names)-most))
	}
	return broker.Errorf(broker.KindInUse, "", "the virtual topics would change what connected consumers read; to reload, first close these consumers, or remove their network connectors: %s", strings.Join(names, ", "))
}

// changesMeaning reports whether a subscription to the queue name d would create or read other queues under
// next, or need further permissions. It ignores the user's current permissions, which the same reload can
// change. The registry's lock is held.
func (s *subscription) changesMeaning(d message.Destination, old, next virtualTopics) bool {
	ms, watches := s.conn.master, old.watches(d)
	becomesConsumerQueue := watches && !old.feed(d) && next.feed(d)
	createsQueue := becomesConsumerQueue && s.isApplication() && !s.spec.Browser
	gainsAlias := func(queue string) bool {
		return s.conn.auth().enabled() && slices.ContainsFunc(ms.separators.queueAliases(next, queue), func(alias string) bool {
			return !slices.Contains(ms.separators.queueAliases(old, queue), alias)
		})
	}
	if watches != next.watches(d) || createsQueue || gainsAlias(d.Name) {
		return true
	}
	differs := func(queue string) bool {
		if queue == d.Name || !hasWildcard(queue) && !ms.separators.unconverted(queue) {
			return false
		}
		reads := func(virtual virtualTopics) bool {
			return (watches || s.borrows(virtual, d)) && s.matchesUnder(virtual, d, message.Destination{Kind: message.Queue, Name: queue})
		}
		return reads(old) != reads(next) || reads(next) && gainsAlias(queue)
	}
	for queue := range ms.registry.queueNames.Reached(d.Name) {
		if differs(queue) {
			return true
		}
	}
	for queue := range ms.registry.collecting {
		if differs(queue) {
			return true
		}
	}
	return false
}
