package broker

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// PathSeparators returns Virtual.PathSeparators, which no reload changes.
func (b *Broker) PathSeparators() string { return b.cfg.Virtual.PathSeparators }

// dotted replaces Virtual.PathSeparators in a destination's name with dots, as ActiveMQ's
// destinationPathSeparatorPlugin does. Every request of a client converts its destination before
// the permission check.
func (r *master) dotted(d message.Destination) message.Destination {
	separators := r.cfg.Virtual.PathSeparators
	if separators == "" || !strings.ContainsAny(d.Name, separators) {
		return d
	}
	all, err := d.Split()
	if err != nil {
		return d // the request reports the error
	}
	for i, one := range all {
		if !one.Kind.IsTemp() && strings.ContainsAny(one.Name, separators) && !r.registry.stores(one) {
			all[i].Name = joinWithDots(one.Name, separators)
		}
	}
	return rejoin(all)
}

func joinWithDots(name, separators string) string {
	var parts []string
	for part := range strings.FieldsFuncSeq(name, func(c rune) bool { return strings.ContainsRune(separators, c) }) {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ".")
}

// dottedMessage returns m with a converted destination. m itself does not change.
func (r *master) dottedMessage(m *message.Message) *message.Message {
	d := r.dotted(m.Destination)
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
func (d *registry) stores(to message.Destination) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if to.Kind == message.Queue {
		return d.queues[to.Name] != nil
	}
	return !d.durables[to.Name].empty()
}

// warnIfUnconverted logs a queue or a durable subscription to one topic that keeps its name from being converted.
func (r *master) warnIfUnconverted(b *mailbox) {
	if r.unconverted(b.dest.Name) && !session.IsQueue(b.dest.Name) { // see dottedTarget
		r.cfg.Logger.Warn("A queue or durable subscription keeps a path separator in its name, so the consumers of the converted name miss its messages: drain and delete it",
			"destination", clip(b.dest.String()), "name", clip(b.name))
	}
}

// A durable pattern or list, or the queue of a virtual topic, can also be older than the plug-in. Sends to its topics
// are converted, so it has an alias: its name with converted topics. It receives the messages for both names, and
// its consumers need the permission for both.

// unconverted reports whether the conversion changes a name or a list. A dot as the separator changes "a..b" but not "a.b".
func (r *master) unconverted(names string) bool {
	separators := r.cfg.Virtual.PathSeparators
	return strings.ContainsAny(names, separators) && slices.ContainsFunc(strings.Split(names, ","), func(name string) bool {
		return strings.ContainsAny(name, separators) && joinWithDots(name, separators) != name
	})
}

// dottedTopics converts all topics of a durable subscription, and sorts them.
func (r *master) dottedTopics(topics string) string {
	names := strings.Split(topics, ",")
	for i, name := range names {
		names[i] = wildcard.SingleTail(joinWithDots(name, r.cfg.Virtual.PathSeparators))
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ",")
}

// withAlias returns the topics of a durable subscription, followed by those of its alias if it has one.
func (r *master) withAlias(topics string) string {
	if r.unconverted(topics) && (hasWildcard(topics) || strings.Contains(topics, ",")) {
		return topics + "," + r.dottedTopics(topics)
	}
	return topics
}

// matchedTopics returns the list of names and patterns from which a durable subscription receives.
func (b *mailbox) matchedTopics() string { return cmp.Or(b.aliased, b.durable.Topic) }

// storedSpelling returns the destination of spec, in the stored spelling if spec reopens a durable subscription
// with an alias. Another spelling would replace that subscription.
func (c *localConn) storedSpelling(spec *Spec) message.Destination {
	if c.r.cfg.Virtual.PathSeparators == "" || !spec.durable() {
		return spec.Destination
	}
	all, _ := spec.Destination.Split() // Subscribe reports the errors
	want, err := c.durableFor(spec, all)
	reg := &c.r.registry
	reg.mu.RLock()
	box := reg.subs[subscriber{want.Client, want.Name}]
	reg.mu.RUnlock()
	if err == nil && box != nil && box.aliased != "" && c.r.dottedTopics(want.Topic) == c.r.dottedTopics(box.durable.Topic) {
		if want.Topic = box.durable.Topic; want == *box.durable {
			return box.dest
		}
	}
	return spec.Destination
}

// queueAlias returns the alias of a consumer queue of v, and reports whether the queue has one.
func (r *master) queueAlias(v *VirtualTopic, queue string) (string, bool) {
	if !r.unconverted(queue) {
		return "", false
	}
	rest, ok := strings.CutPrefix(queue, v.Prefix)
	if !ok {
		_, rest, _ = cutElements(queue, strings.Count(v.Prefix, "."))
	}
	topic := strings.TrimSuffix(rest, v.Postfix)
	alias := strings.TrimSuffix(queue, rest) + joinWithDots(topic, r.cfg.Virtual.PathSeparators) + rest[len(topic):]
	return alias, r.unconverted(topic) && hasWildcard(alias) == hasWildcard(queue) && v.feeds(alias)
}

// queueAliases returns the aliases that a queue has under the given virtual topics.
func (r *master) queueAliases(virtual virtualTopics, queue string) (all []string) {
	for i := range virtual {
		if alias, ok := r.queueAlias(&virtual[i], queue); ok {
			all = append(all, alias)
		}
	}
	return all
}

// mayReadAliases checks the read permission for the aliases of a queue.
func (c *localConn) mayReadAliases(p *principal, check accessCheck, queue string) error {
	if !c.r.unconverted(queue) {
		return nil
	}
	for _, alias := range c.r.queueAliases(c.r.rules().virtualTopics(), queue) {
		if err := check(p.guard, p.user, access.Read, access.Destination{Kind: access.Queue, Name: alias}); err != nil {
			return err
		}
	}
	return nil
}
