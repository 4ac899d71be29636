package master

import (
	"iter"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// compositesOf returns the composite destinations that cover d, in the order of the configuration.
func (rs *ruleSet) compositesOf(d message.Destination) iter.Seq[*composite] {
	return func(yield func(*composite) bool) {
		for c := range wildcard.Candidates(rs.composites, rs.compositesByName, d.Name) {
			if c.Covers(d) && !yield(c) {
				return
			}
		}
	}
}

// hasComposite reports whether a composite destination that covers d satisfies f.
func (rs *ruleSet) hasComposite(d message.Destination, f func(*composite) bool) bool {
	for c := range rs.compositesOf(d) {
		if f(c) {
			return true
		}
	}
	return false
}

// isComposite reports whether a composite destination covers d.
func (rs *ruleSet) isComposite(d message.Destination) bool {
	return rs.hasComposite(d, func(*composite) bool { return true })
}

// applyTo reports whether any rule covers d.
func (rs *ruleSet) applyTo(d message.Destination) bool {
	if policy.IsMigrationQueue(d) {
		return false
	}
	for range rs.virtualTopicsOf(d) {
		return true
	}
	return rs.Virtual.Mirror.Covers(d) || rs.isComposite(d)
}

// virtualTopicsOf returns the virtual topics that cover d, in the order of the configuration.
func (rs *ruleSet) virtualTopicsOf(d message.Destination) iter.Seq[*policy.VirtualTopic] {
	return func(yield func(*policy.VirtualTopic) bool) {
		for v := range wildcard.Candidates(rs.Virtual.Topics, rs.virtualByName, d.Name) {
			if v.Covers(d) && !yield(v) {
				return
			}
		}
	}
}

// consumerQueues returns the queues that receive the messages of a virtual topic. A queue name with
// wildcards, such as Consumer.A.VirtualTopic.>, receives from all matching topics.
func (r *router) consumerQueues(v *policy.VirtualTopic, topic string) (all []*mailbox) {
	d := &r.master.registry
	d.mu.RLock()
	defer d.mu.RUnlock()
	add := func(box *mailbox) {
		if name := box.dest.Name; !policy.IsMigrationQueue(box.dest) && (!hasWildcard(name) || v.Feeds(name)) {
			all = append(all, box)
		}
	}
	pattern := v.QueuesOf(topic)
	for _, box := range d.queueNames.Reached(pattern) {
		add(box)
	}
	byAlias := func(name string) bool {
		alias, ok := r.master.separators.queueAlias(v, name)
		return ok && reaches(pattern, alias)
	}
	for name, box := range d.unconverted.WithPrefix(wildcard.Prefix(v.Prefix)) {
		if byAlias(name) && !reaches(pattern, name) {
			add(box)
		}
	}
	for name, box := range d.collecting { // the sender waits for the outcome
		if reaches(pattern, name) || byAlias(name) {
			add(box)
		}
	}
	return all
}

// A composite is a Composite with its filters compiled.
type composite struct {
	policy.Composite
	filters []*selector.Selector
}

func compile(all []policy.Composite) ([]composite, error) {
	out := make([]composite, len(all))
	for i, c := range all {
		out[i].Composite = c
		for _, f := range c.Forward {
			sel, err := parseSelector("start broker", f.Selector)
			if err != nil {
				return nil, err
			}
			out[i].filters = append(out[i].filters, sel)
		}
	}
	return out, nil
}

func (c *composite) name() string { return c.Destination.Name }

// targetNames returns the list of the names to which c forwards, both as configured and with converted separators.
func (c *composite) targetNames(separators string) string {
	var names []string
	for _, f := range c.Forward {
		parts, _ := f.Destination.Split() // no message can be sent to an invalid list
		for _, to := range parts {
			if names = append(names, to.Name); separators != "" {
				names = append(names, broker.JoinWithDots(to.Name, separators))
			}
		}
	}
	return strings.Join(names, ",")
}

// keeps reports whether the composite destination itself receives a message.
func (c *composite) keeps(m *message.Message) bool {
	if c.Unmatched {
		return c.unmatched(m, nil)
	}
	return !c.ForwardOnly
}

// unmatched is the condition that no filter of the composite destination matches a message.
func (c *composite) unmatched(m *message.Message, _ *localConn) bool {
	for _, f := range c.filters {
		if selects(f, m) {
			return false
		}
	}
	return true
}

// deadLetterTargets returns the mailboxes that store the dead letters of a dead letter topic: its
// durable subscriptions, and its queues if it is a virtual topic. selectorAware does not apply.
func (rs *ruleSet) deadLetterTargets(topic string) []*mailbox {
	reg := &rs.master.registry
	boxes, listed := slices.Clip(reg.durablesOf(topic)), map[*mailbox]bool{}
	for v := range rs.virtualTopicsOf(message.Destination{Kind: message.Topic, Name: topic}) {
		for _, box := range rs.master.router.consumerQueues(v, topic) {
			if !listed[box] {
				boxes, listed[box] = append(boxes, box), true
			}
		}
	}
	return boxes
}

// accepts reports whether a message passes the selector and the noLocal flag of a durable
// subscription. A queue accepts every message.
func (b *mailbox) accepts(m *message.Message, from *localConn) bool {
	return b.durable == nil || b.fromOthers(m, from) && selects(b.selector, m)
}

// selected reports whether one of a queue's consumers selects a message. A migration or an import wants no future messages.
func (b *mailbox) selected(m *message.Message, _ *localConn) bool {
	return slices.ContainsFunc(b.consumers(), func(l *source) bool { return selects(l.sub.selector, m) && !l.sub.conn.Migrates() })
}

// local is the condition that a message was not forwarded by another broker.
func local(m *message.Message, _ *localConn) bool {
	_, travelled := m.Property(message.BrokerPath)
	return !travelled
}

// A reach lists every destination to which the rules can lead a message, regardless of filters and stages.
// Unlike a route, it has patterns for consumer queues, because a migration may not have created them yet.
type reach struct {
	Queues, Topics []string
	Filters        []string // the selectors on the way
	Diverts        bool     // a filter may decide whether the destination keeps a message
}

// maxReach limits the destinations of a reach. Mirrors and virtual topics can derive names from each other without end.
const maxReach = 10_000

// reachOf returns the reach of d, which includes d.
func (rs *ruleSet) reachOf(d message.Destination) (all reach, err error) {
	seen := map[message.Destination]bool{}
	var next []message.Destination
	add := func(list message.Destination) {
		parts, _ := list.Split() // an invalid list reaches nothing
		for _, d := range parts {
			if seen[d] || d.Kind.IsTemp() {
				continue
			}
			if seen[d], next = true, append(next, d); d.Kind == message.Topic {
				all.Topics = append(all.Topics, d.Name)
			} else {
				all.Queues = append(all.Queues, d.Name)
			}
		}
	}
	add(rs.master.dotted(d))
	for range maxForwards {
		level := next
		next = nil
		for _, from := range level {
			if len(seen) > maxReach {
				return reach{}, broker.Errorf(broker.KindResourceLimit, "", "the rules lead to more than %d destinations", maxReach)
			}
			for _, f := range rs.forwardsOf(from) {
				if add(f.Destination); f.Selector != "" && !slices.Contains(all.Filters, f.Selector) {
					all.Filters = append(all.Filters, f.Selector)
				}
			}
		}
	}
	all.Diverts = len(all.Filters) > 0 && rs.hasComposite(rs.master.dotted(d), func(c *composite) bool { return c.ForwardOnly || c.Unmatched })
	return all, nil
}

// forwardsOf returns the targets of all rules that cover d, which may be a pattern.
func (rs *ruleSet) forwardsOf(d message.Destination) (all []policy.Forward) {
	for c := range rs.compositesOf(d) {
		for _, f := range c.Forward {
			all = append(all, policy.Forward{Destination: rs.master.dotted(f.Destination), Selector: f.Selector})
		}
	}
	for t := range rs.virtualTopicsOf(d) {
		all = append(all, policy.Forward{Destination: message.Destination{Kind: message.Queue, Name: t.QueuesOf(d.Name)}})
	}
	for _, m := range rs.Virtual.Mirrors() {
		if !m.Covers(d) {
			continue
		}
		topic := m.Topic(d)
		if hasWildcard(d.Name) { // an affix could disable a wildcard
			literal := m.Prefix + d.Name[:strings.IndexAny(d.Name, "*>")]
			topic.Name = literal[:strings.LastIndexByte(literal, '.')+1] + ">"
		}
		all = append(all, policy.Forward{Destination: topic})
	}
	return all
}
