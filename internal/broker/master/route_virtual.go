package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// Virtual configures virtual topics, composite destinations and mirrored queues.
//
// Each rule has a Stage, which is the position of its interceptor in ActiveMQ's configuration. A
// message passes the highest stage first. It goes on unless all its rules in that stage only forward it.
type Virtual struct {
	Topics     []VirtualTopic // nil: DefaultVirtualTopic
	Composites []Composite
	Mirror     *Mirror

	// EarlierMirrors are further mirrors. They require Mirror.
	EarlierMirrors []Mirror

	// PathSeparators are characters that become dots in the destination names of clients.
	PathSeparators string

	// ConsumerDemand makes advisories announce a consumer of a virtual destination to other brokers
	// while one of its targets has a consumer.
	ConsumerDemand bool
	// QueueDemand also announces such a consumer while a target queue of the virtual destination
	// merely exists. It requires ConsumerDemand.
	QueueDemand bool
}

// A VirtualTopic is a topic whose messages are copied to consumer queues. The name of such a queue
// is Prefix, the topic's name, and Postfix.
type VirtualTopic struct {
	Name          string // pattern of the topics, such as "VirtualTopic.>"
	Prefix        string // prefix of the queues, with "*" for the consumer's name, such as "Consumer.*."
	Postfix       string
	SelectorAware bool   // a queue receives only the messages that one of its consumers selects
	Local         bool   // messages from other brokers are not copied
	Original      bool   // copies name the queue as their destination; see Delivery.Addresses
	Said          string // location in the configuration, for Explain
	Stage         int
}

// DefaultVirtualTopic returns ActiveMQ's default virtual topic.
func DefaultVirtualTopic() VirtualTopic {
	return VirtualTopic{Name: "VirtualTopic.>", Prefix: "Consumer.*.", Original: true}
}

// A Composite is a queue or topic that forwards its messages to other destinations.
type Composite struct {
	Destination message.Destination // Name may be a pattern
	Forward     []Forward
	ForwardOnly bool // Destination itself keeps no copy
	Unmatched   bool // Destination keeps exactly the messages that no filter matches; overrides ForwardOnly
	Said        string
	Stage       int
}

// A Forward is one target of a Composite.
type Forward struct {
	Destination message.Destination
	Selector    string // filter for the forwarded messages; empty: all
}

// A Mirror copies every message of a queue to a topic. The name of the topic is Prefix, the queue's
// name, and Postfix.
type Mirror struct {
	Prefix, Postfix, Said string
	Stage                 int
}

func (v *Virtual) mirrors() []Mirror {
	if v.Mirror == nil {
		return nil
	}
	return append(slices.Clip(v.EarlierMirrors), *v.Mirror)
}

// covers reports whether d has a mirror. m may be nil.
func (m *Mirror) covers(d message.Destination) bool {
	return m != nil && d.Kind == message.Queue
}

func (m *Mirror) topic(queue message.Destination) message.Destination {
	return message.Destination{Kind: message.Topic, Name: m.Prefix + queue.Name + m.Postfix}
}

func (c *Composite) covers(d message.Destination) bool {
	return c.Destination.Kind == d.Kind && reaches(c.Destination.Name, d.Name)
}

func (v *VirtualTopic) covers(d message.Destination) bool {
	return d.Kind == message.Topic && reaches(v.Name, d.Name)
}

// isComposite reports whether a composite destination covers d.
func (rs *ruleSet) isComposite(d message.Destination) bool {
	return slices.ContainsFunc(rs.Virtual.Composites, func(c Composite) bool { return c.covers(d) })
}

// applyTo reports whether any rule covers d.
func (rs *ruleSet) applyTo(d message.Destination) bool {
	v := &rs.Virtual
	return !broker.IsMigrationQueue(d) && (v.Mirror.covers(d) || rs.isComposite(d) || slices.ContainsFunc(v.Topics, func(t VirtualTopic) bool { return t.covers(d) }))
}

// stages returns the stages of the rules in the order in which a message passes them.
func (v *Virtual) stages() (all []int) {
	for _, t := range v.Topics {
		all = append(all, t.Stage)
	}
	for _, c := range v.Composites {
		all = append(all, c.Stage)
	}
	for _, m := range v.mirrors() {
		all = append(all, m.Stage)
	}
	slices.Sort(all)
	slices.Reverse(all)
	return slices.Compact(all)
}

// queuesOf returns the pattern of a topic's consumer queues.
func (v *VirtualTopic) queuesOf(topic string) string {
	pattern := v.Prefix + wildcard.Extent(topic)
	if !strings.HasSuffix(pattern, ".>") {
		pattern += v.Postfix
	}
	return pattern
}

// consumerQueues returns the queues that receive the messages of a virtual topic. A queue name with
// wildcards, such as Consumer.A.VirtualTopic.>, receives from all matching topics.
func (ms *master) consumerQueues(v *VirtualTopic, topic string) (all []*mailbox) {
	d := &ms.registry
	d.mu.RLock()
	defer d.mu.RUnlock()
	add := func(box *mailbox) {
		if name := box.dest.Name; !broker.IsMigrationQueue(box.dest) && (!hasWildcard(name) || v.feeds(name)) {
			all = append(all, box)
		}
	}
	pattern := v.queuesOf(topic)
	for name := range d.queueNames.overlapping(pattern) {
		add(d.queues[name])
	}
	byAlias := func(name string) bool {
		alias, ok := ms.queueAlias(v, name)
		return ok && reaches(pattern, alias)
	}
	if ms.cfg.Virtual.PathSeparators != "" {
		for name := range d.queueNames.withPrefix(wildcard.Prefix(v.Prefix)) {
			if byAlias(name) && !reaches(pattern, name) {
				add(d.queues[name])
			}
		}
	}
	for name, box := range d.collecting { // the sender waits for the outcome
		if reaches(pattern, name) || byAlias(name) {
			add(box)
		}
	}
	return all
}

// consumes reports whether a queue name with wildcards is a consumer queue of this virtual topic.
// Such a name is an ordinary queue, not a pattern.
func (v *VirtualTopic) consumes(queue string) bool {
	consumer, rest, ok := cutElements(queue, strings.Count(v.Prefix, "."))
	if !ok || wildcard.IsPattern(consumer) || !Match(strings.TrimSuffix(v.Prefix, "."), consumer) {
		return false
	}
	first, _, _ := strings.Cut(v.Name, ".")
	begins, _, _ := strings.Cut(rest, ".")
	return first == begins || first == ">" || first == "*"
}

// feeds reports whether the named queue can receive from any topic of v. The name must spell out
// the prefix, so that general patterns such as ">" collect no copies.
func (v *VirtualTopic) feeds(queue string) bool {
	if queue == wildcard.Prefix(v.Prefix)+".>" {
		return true
	}
	if rest := afterTail(queue); rest != "" && !Match(v.Postfix, rest) {
		return false
	}
	topic, ok := strings.CutPrefix(queue, v.Prefix)
	if !ok {
		var consumer string
		consumer, topic, ok = cutElements(queue, strings.Count(v.Prefix, "."))
		ok = ok && Match(strings.TrimSuffix(v.Prefix, "."), consumer)
	}
	if !ok || v.Prefix == "" && hasWildcard(queue) && !v.consumes(queue) {
		return false
	}
	if hasWildcard(v.Postfix) {
		if head, _, ok := cutElements(topic, strings.Count(topic, ".")+1-strings.Count(v.Postfix, ".")); ok && reaches(v.Name, head) {
			return true
		}
	}
	return reaches(v.Name, strings.TrimSuffix(topic, v.Postfix))
}

// cutElements splits a name after its first n dot-separated elements.
func cutElements(name string, n int) (head, rest string, ok bool) {
	at := 0
	for ; n > 0; n-- {
		i := strings.IndexByte(name[at:], '.')
		if i < 0 {
			return "", "", false
		}
		at += i + 1
	}
	if at == 0 {
		return "", name, true
	}
	return name[:at-1], name[at:], true
}

// A composite is a Composite with its filters compiled.
type composite struct {
	Composite
	filters []*selector.Selector
}

func compile(all []Composite) ([]composite, error) {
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
	for _, v := range rs.Virtual.Topics {
		if !reaches(v.Name, topic) {
			continue
		}
		for _, box := range rs.master.consumerQueues(&v, topic) {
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
	return slices.ContainsFunc(b.consumers(), func(l *source) bool { return selects(l.sub.selector, m) && !l.sub.conn.migrates() })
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
	all.Diverts = len(all.Filters) > 0 && slices.ContainsFunc(rs.Virtual.Composites, func(c Composite) bool {
		return (c.ForwardOnly || c.Unmatched) && c.covers(rs.master.dotted(d))
	})
	return all, nil
}

// forwardsOf returns the targets of all rules that cover d, which may be a pattern.
func (rs *ruleSet) forwardsOf(d message.Destination) (all []Forward) {
	for _, c := range rs.Virtual.Composites {
		if c.covers(d) {
			for _, f := range c.Forward {
				all = append(all, Forward{rs.master.dotted(f.Destination), f.Selector})
			}
		}
	}
	for _, t := range rs.Virtual.Topics {
		if t.covers(d) {
			all = append(all, Forward{Destination: message.Destination{Kind: message.Queue, Name: t.queuesOf(d.Name)}})
		}
	}
	for _, m := range rs.Virtual.mirrors() {
		if !m.covers(d) {
			continue
		}
		topic := m.topic(d)
		if hasWildcard(d.Name) { // an affix could disable a wildcard
			literal := m.Prefix + d.Name[:strings.IndexAny(d.Name, "*>")]
			topic.Name = literal[:strings.LastIndexByte(literal, '.')+1] + ">"
		}
		all = append(all, Forward{Destination: topic})
	}
	return all
}

// A Way describes one route by which the configuration of virtual destinations forwards or copies
// messages from or to a destination.
type Way struct {
	Verb  string // one of "copied to", "forwarded to", "gets copies from", "gets what is sent to" and "keeps"
	Other string // the other destination or pattern; if Verb is "keeps", either "nothing" or "what no filter takes"
	When  string // the condition for the messages; empty: all
	From  string // location in the configuration; empty for the default
}

// Explain returns the routes from and to d.
func (v *Virtual) Explain(d message.Destination) []Way {
	if d.Kind.IsTemp() {
		return nil
	}
	return append(v.from(d), v.to(d)...)
}

// from returns the routes that start at d.
func (v *Virtual) from(d message.Destination) (routes []Way) {
	for _, stage := range v.stages() {
		var limit Way // what d keeps, unless a rule keeps everything
		keepsAll := false
		for _, c := range v.Composites {
			if c.Stage != stage || !c.covers(d) {
				continue
			}
			for _, f := range c.Forward {
				routes = append(routes, Way{Verb: "forwarded to", Other: f.Destination.String(), When: f.Selector, From: c.Said})
			}
			switch {
			case c.Unmatched:
				limit = Way{Verb: "keeps", Other: "what no filter takes", From: c.Said}
			case !c.ForwardOnly:
				keepsAll = true
			case limit == Way{}:
				limit = Way{Verb: "keeps", Other: "nothing", From: c.Said}
			}
		}
		for _, m := range v.mirrors() {
			if m.covers(d) && m.Stage == stage {
				routes = append(routes, Way{Verb: "copied to", Other: m.topic(d).String(), From: m.Said})
			}
		}
		for _, t := range v.Topics {
			if t.Stage != stage || !t.covers(d) {
				continue
			}
			w := Way{Verb: "copied to", Other: message.Destination{Kind: message.Queue, Name: t.Prefix + d.Name + t.Postfix}.String(), From: t.Said}
			if t.SelectorAware {
				w.When = "a consumer of the queue selects it"
			}
			routes, keepsAll = append(routes, w), true
		}
		if !keepsAll && limit != (Way{}) {
			if routes = append(routes, limit); limit.Other == "nothing" {
				break
			}
		}
	}
	return routes
}

// to returns the routes that end at d.
func (v *Virtual) to(d message.Destination) []Way {
	var routes []Way
	for _, c := range v.Composites {
		for _, f := range c.Forward {
			if f.Destination == d {
				routes = append(routes, Way{Verb: "gets what is sent to", Other: c.Destination.String(), When: f.Selector, From: c.Said})
			}
		}
	}
	if d.Kind == message.Topic {
		for _, m := range v.mirrors() {
			if queue, ok := trimAffixes(d.Name, m.Prefix, m.Postfix); ok {
				routes = append(routes, Way{Verb: "gets copies from", Other: message.Destination{Kind: message.Queue, Name: queue}.String(), From: m.Said})
			}
		}
		return routes
	}
	for _, t := range v.Topics {
		consumer, rest, ok := cutElements(d.Name, strings.Count(t.Prefix, "."))
		if !ok || !Match(strings.TrimSuffix(t.Prefix, "."), consumer) {
			continue
		}
		if topic, ok := trimAffixes(rest, "", t.Postfix); ok && reaches(t.Name, topic) {
			w := Way{Verb: "gets copies from", Other: message.Destination{Kind: message.Topic, Name: topic}.String(), From: t.Said}
			if t.SelectorAware {
				w.When = "a consumer of the queue selects it"
			}
			routes = append(routes, w)
		}
	}
	return routes
}

// trimAffixes removes a prefix and a postfix from name. It reports false if one is missing or
// nothing remains.
func trimAffixes(name, prefix, postfix string) (string, bool) {
	name, ok := strings.CutPrefix(name, prefix)
	if !ok {
		return "", false
	}
	name, ok = strings.CutSuffix(name, postfix)
	return name, ok && name != ""
}
