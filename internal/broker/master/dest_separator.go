package master

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// PathSeparators implements broker.Broker.
func (b *Broker) PathSeparators() string { return b.cfg.Virtual.PathSeparators }

// dottedMessage returns m with a converted destination. m itself does not change.
func (ms *master) dottedMessage(m *message.Message) *message.Message {
	d := ms.dotted(m.Destination)
	if d == m.Destination {
		return m
	}
	c := *m
	c.Destination = d
	return &c
}

// stores reports whether a queue or a durable subscription to one topic has this name. A stored
// name with path separators dates from a time without the path separator plug-in. dotted does not
// convert such a name, so that its messages stay reachable.
func (reg *registry) stores(to message.Destination) bool {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if to.Kind == message.Queue {
		return reg.queues[to.Name] != nil
	}
	return reg.namedByDurables[to.Name] > 0
}

// warnIfUnconverted logs a queue or a durable subscription to one topic that keeps its name from being converted.
func (reg *registry) warnIfUnconverted(b *mailbox) {
	if reg.master.separators.unconverted(b.dest.Name) && !session.IsQueue(b.dest.Name) { // see dottedTarget
		reg.master.cfg.Logger.Warn("A queue or durable subscription keeps a path separator in its name, so the consumers of the converted name miss its messages: drain and delete it",
			"destination", broker.Clip(b.dest.String()), "name", broker.Clip(b.name))
	}
}

// pathSeparators are the characters that become dots in the destination names of clients.
//
// A durable pattern or list, or the queue of a virtual topic, can also be older than the plug-in. Sends to its topics
// are converted, so it has an alias: its name with converted topics. It receives the messages for both names, and
// its consumers need the permission for both.
type pathSeparators string

// unconverted reports whether the conversion changes a name or a list. A dot as the separator changes "a..b" but not "a.b".
func (ps pathSeparators) unconverted(names string) bool {
	separators := string(ps)
	return strings.ContainsAny(names, separators) && slices.ContainsFunc(strings.Split(names, ","), func(name string) bool {
		return strings.ContainsAny(name, separators) && broker.JoinWithDots(name, separators) != name
	})
}

// dottedTopics converts all topics of a durable subscription, and sorts them.
func (ps pathSeparators) dottedTopics(topics string) string {
	names := strings.Split(topics, ",")
	for i, name := range names {
		names[i] = wildcard.SingleTail(broker.JoinWithDots(name, string(ps)))
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ",")
}

// withAlias returns the topics of a durable subscription, followed by those of its alias if it has one.
func (ps pathSeparators) withAlias(topics string) string {
	if ps.unconverted(topics) && (hasWildcard(topics) || strings.Contains(topics, ",")) {
		return topics + "," + ps.dottedTopics(topics)
	}
	return topics
}

// matchedTopics returns the list of names and patterns from which a durable subscription receives.
func (b *mailbox) matchedTopics() string { return cmp.Or(b.aliased, b.durable.Topic) }

// storedSpelling returns the destination of spec, in the stored spelling if spec reopens a durable subscription
// with an alias. Another spelling would replace that subscription.
func (c *localConn) storedSpelling(spec *broker.Spec) message.Destination {
	if c.master.separators == "" || !spec.IsDurable() {
		return spec.Destination
	}
	all, _ := spec.Destination.Split() // Subscribe reports the errors
	want, err := c.durableFor(spec, all)
	reg := &c.master.registry
	reg.mu.RLock()
	box := reg.subs[subscriber{want.Client, want.Name}]
	reg.mu.RUnlock()
	hasAlias := box != nil && box.aliased != ""
	if err == nil && hasAlias && c.master.separators.dottedTopics(want.Topic) == c.master.separators.dottedTopics(box.durable.Topic) {
		if want.Topic = box.durable.Topic; want == *box.durable {
			return box.dest
		}
	}
	return spec.Destination
}

// queueAlias returns the alias of a consumer queue of v, and reports whether the queue has one.
func (ps pathSeparators) queueAlias(v *policy.VirtualTopic, queue string) (string, bool) {
	if !ps.unconverted(queue) {
		return "", false
	}
	rest, ok := strings.CutPrefix(queue, v.Prefix)
	if !ok {
		_, rest, _ = wildcard.CutElements(queue, strings.Count(v.Prefix, "."))
	}
	topic := strings.TrimSuffix(rest, v.Postfix)
	alias := strings.TrimSuffix(queue, rest) + broker.JoinWithDots(topic, string(ps)) + rest[len(topic):]
	return alias, ps.unconverted(topic) && hasWildcard(alias) == hasWildcard(queue) && v.Feeds(alias)
}

// queueAliases returns the aliases that a queue has under the given virtual topics.
func (ps pathSeparators) queueAliases(virtual virtualTopics, queue string) (all []string) {
	for i := range virtual {
		if alias, ok := ps.queueAlias(&virtual[i], queue); ok {
			all = append(all, alias)
		}
	}
	return all
}

// dotted is Host.Dotted, except for the names that are stored with separators.
func (ms *master) dotted(d message.Destination) message.Destination {
	return ms.host.Dotted(d, ms.registry.stores)
}
