package master

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// buildRoute plans the route of d and finds its targets. It creates the missing destinations of
// the needed legs with the permissions and limits of the sender, and may block.
func (r *router) buildRoute(ctx context.Context, op string, d message.Destination, from *localConn, needed func(leg) bool) (*route, error) {
	ms := r.master
	rules := ms.rules()
	declaring := rules.declaring()
	rt, virtual, err := r.planRoute(op, d)
	if err != nil {
		return nil, err
	}
	if len(virtual) > 0 && (declaring || ms.rules() != rules) { // the consumer queues that were found may not be those of rt.rules
		rt.rules.awaitDeclared()
		return r.buildRoute(ctx, op, d, from, needed)
	}
	for _, v := range virtual {
		if v.SelectorAware {
			if <-ms.retained.selectors.loaded; ms.ctx.Err() != nil { // a stop leaves the selectors incomplete
				return nil, broker.NotServing()
			}
		}
	}
	b := routeBuilder{master: ms, rt: rt, needed: needed, dryRun: ReviewOf(ctx).DryRun}
	for _, l := range rt.legs {
		if err := b.add(ctx, op, l, from); err != nil {
			return nil, err
		}
	}
	for _, l := range rt.passed {
		b.list(ctx, op, l, from)
	}
	return rt, nil
}

// list creates a destination that only forwards, so that monitors find it, as in ActiveMQ. No
// message needs it, so a missing permission or a limit does not fail the send. The broker's own
// sends have neither check, and therefore create nothing.
func (b *routeBuilder) list(ctx context.Context, op string, l leg, from *localConn) {
	if b.dryRun || l.box != nil {
		return
	}
	if permitted := from.creator().limited && from.auth().mayCreate(l.to) == nil; !permitted {
		return
	}
	if b.postpones(l) {
		return
	}
	if l.to.Kind == message.Topic {
		_, _ = b.master.registry.topicFor(op, l.to, from.creator())
	} else {
		_, _ = b.master.registry.queueFor(ctx, op, l.to, from.creator())
	}
}

// postpones reports whether a missing destination is left to the first message that arrives there, as
// in ActiveMQ.
func (b *routeBuilder) postpones(l leg) bool {
	if l.box != nil || l.to.Kind.IsTemp() {
		return false
	}
	if b.needed == nil || b.needed(l) {
		return false
	}
	if box, t := b.master.registry.find(l.to); box != nil || t != nil {
		return false
	}
	b.rt.postponed = append(b.rt.postponed, l)
	return true
}

// listMirrors creates the mirrors of a new queue, as ActiveMQ does. A send reports any failure.
func (r *router) listMirrors(queue message.Destination) {
	rules := r.master.rules()
	for _, m := range rules.Virtual.Mirrors() {
		if d := m.Topic(queue); !hasWildcard(queue.Name) && rules.applyTo(queue) && broker.CheckName("create", d) == nil {
			_, _ = r.master.registry.topic("create", d)
		}
	}
}

// A routeBuilder finds the targets for the legs of one route. A target that several legs lead to gets one copy.
type routeBuilder struct {
	master      *master
	rt          *route
	needed      func(leg) bool   // nil: all legs
	dryRun      bool             // create nothing, and list no topics
	targetIndex map[*mailbox]int // index of each mailbox in rt.targets
	topicIndex  map[*topic]int   // index of each topic in rt.topics
}

func (b *routeBuilder) add(ctx context.Context, op string, l leg, from *localConn) error {
	d := l.to
	if b.master.host.ManagesJobs(d) { // a bridge could forward such a message, which would then be a scheduler request with the permissions of the bridge's user
		return broker.Errorf(broker.KindInvalidDestination, op, "%s accepts only direct requests, not messages to a list of names, replies or forwarded messages", d)
	}
	if d.Kind.IsTemp() {
		b.master.temps.reserve(d)
	}
	if b.postpones(l) {
		return nil
	}
	err := from.auth().mayFollow(b.rt, l)
	if err != nil {
		return err
	}
	if l.mirrored {
		from = nil
	}
	if d.Kind.IsTopic() {
		return b.addTopic(op, l, from.creator())
	}
	if l.box == nil {
		if l.box, err = b.master.admin.queueOrStandIn(ctx, op, d, from.creator()); err != nil {
			return err
		}
	}
	b.addTarget(newTarget(l.box, &l, l.condition))
	return nil
}

// addTopic adds the non-durable subscribers and the durable subscriptions of a topic.
func (b *routeBuilder) addTopic(op string, l leg, by creator) error {
	if !b.dryRun {
		t, err := b.master.registry.topicFor(op, l.to, by)
		if err != nil {
			return err
		}
		b.addTopicTarget(topicTarget{t, l.condition, l.mirrored})
	}
	if l.to.Kind == message.TempTopic {
		return nil
	}
	for _, box := range b.master.registry.durablesOf(l.to.Name) {
		if box.selector == nil && !box.noLocal() {
			b.addTarget(newTarget(box, &l, l.condition))
		} else {
			b.addTarget(newTarget(box, &l, both(l.condition, l.selecting(box.selector, box.accepts))))
		}
	}
	return nil
}

// awaitDeclared waits until the configured destinations exist, or the broker stops.
func (rs *ruleSet) awaitDeclared() {
	for _, declared := range [...]chan struct{}{rs.master.registry.declared, rs.declared} {
		if declared != nil {
			<-declared
		}
	}
}

// declaring reports whether awaitDeclared would block.
func (rs *ruleSet) declaring() bool {
	for _, declared := range [...]chan struct{}{rs.master.registry.declared, rs.declared} {
		select {
		case <-declared:
		default:
			if declared != nil {
				return true
			}
		}
	}
	return false
}

func (b *routeBuilder) addTarget(t target) {
	if i, exists := b.targetIndex[t.box]; exists {
		l := &b.rt.targets[i]
		l.condition, l.own = either(l.condition, t.condition), either(l.own, t.own)
		return
	}
	if b.targetIndex == nil {
		b.targetIndex = map[*mailbox]int{}
	}
	b.targetIndex[t.box] = len(b.rt.targets)
	b.rt.targets = append(b.rt.targets, t)
}

func (b *routeBuilder) addTopicTarget(t topicTarget) {
	if i, exists := b.topicIndex[t.topic]; exists {
		s := &b.rt.topics[i]
		s.condition, s.mirrored = either(s.condition, t.condition), s.mirrored && t.mirrored
		return
	}
	if b.topicIndex == nil {
		b.topicIndex = map[*topic]int{}
	}
	b.topicIndex[t.topic] = len(b.rt.topics)
	b.rt.topics = append(b.rt.topics, t)
}

const (
	// maxForwards limits the length of a chain of rules.
	maxForwards = 16
	// maxRevisits limits how often a planner applies the rules of destinations again with other
	// conditions. Composite destinations that forward to each other can form very many paths.
	maxRevisits = 1000
)

// A leg is one way in which the rules lead a message to a queue or topic.
type leg struct {
	to        message.Destination
	from      message.Destination // the list or destination that forwarded the message last; zero if none did
	named     message.Destination // if a virtual topic leaves the headers unchanged: the destination that applications see
	before    message.Destination // with named: the original destination that they see
	condition condition           // nil: all messages
	arrives   condition           // condition without the restrictions by the rules of to
	box       *mailbox            // set for the consumer queue of a virtual topic, which a send never creates
	matched   string              // if the name of box has wildcards: the pattern of the topic's consumer queues, whose rules apply
	served    string              // the pattern of the consumer queues of the first virtual topic that the leg passes
	mirrored  bool                // the leg passes a mirror, so the broker creates its destination, as in ActiveMQ
	hidden    bool                // the leg passes a destination with disableMessageHistory, or ends at one

	keepsNothing bool // to is a consumer queue that only forwards
}

// next returns the leg that forwards the messages of l that satisfy c.
func (l leg) next(to message.Destination, c condition) leg {
	return leg{to: to, from: cmp.Or(l.named, l.to), condition: both(l.condition, c), mirrored: l.mirrored, hidden: l.hidden, served: l.served}
}

// collectsMirrors reports whether l leads from a mirror to a consumer queue with wildcards. The mirror
// of that queue would lead there again.
func (l *leg) collectsMirrors() bool { return l.mirrored && l.matched != "" }

// passes reports whether a composite destination that covers the destination of l applies to its messages.
func (l *leg) passes(c *composite) bool {
	return l.matched == "" || reaches(c.Destination.Name, l.matched)
}

// hasServed reports whether l has passed a virtual topic that feeds the named queue.
func (l *leg) hasServed(queue string) bool { return l.served != "" && reaches(l.served, queue) }

// selecting returns c, which evaluates sel, for the headers that the messages of l have.
func (l *leg) selecting(sel *selector.Selector, c condition) condition {
	if !readsDestination(sel) {
		return c
	}
	return l.withHeaders(c)
}

// withHeaders returns c for the headers that the messages of l have.
func (l *leg) withHeaders(c condition) condition {
	to, original := l.to, l.from
	if !l.named.IsZero() {
		to, original = l.named, l.before
	}
	return func(m *message.Message, from *localConn) bool {
		routed := *m
		routed.Destination, routed.Original = to, cmp.Or(original, m.Original)
		return c(&routed, from)
	}
}

// A planner applies the rules to a destination, and again to each destination that they lead to.
// It creates nothing and does not block.
type planner struct {
	rules    *ruleSet
	op       string
	legs     []leg
	passed   []leg                        // see route.passed
	listed   map[message.Destination]bool // the names in the producer's list
	virtual  []*policy.VirtualTopic       // the virtual topics that were applied
	queues   []string                     // see route.consumerQueues
	path     []message.Destination        // the chain from the first destination to the current one
	done     map[message.Destination]bool // destinations whose rules were applied; true if without a condition
	revisits int
	rejoined bool // a hidden leg has reached a destination whose further legs exist already
}

// follow adds the legs that continue l, whose destination may be a list.
func (p *planner) follow(l leg) error {
	list, err := l.to.Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Op: p.op, Err: err}
	}
	if l.to.Composite() && l.from.IsZero() {
		l.from = l.to
		for _, d := range list {
			put(&p.listed, d, true)
		}
	}
	for _, l.to = range list {
		if err := p.visit(l); err != nil {
			return err
		}
	}
	return nil
}

// visit is follow for a single destination. A destination that forwards to itself, directly or in
// a cycle, receives the messages instead of forwarding them again.
func (p *planner) visit(l leg) error {
	d := l.to
	if err := broker.CheckName(p.op, d); err != nil {
		return err
	}
	l.arrives, l.hidden = l.condition, l.hidden || p.rules.policyHides(d)
	if p.endsAt(&l) {
		p.legs = append(p.legs, l)
		return nil
	}
	if all, seen := p.done[d]; all {
		p.rejoined = p.rejoined || l.hidden && !p.rules.policyHides(d)
		return nil
	} else if seen {
		p.revisits++
	}
	if p.revisits > maxRevisits {
		return broker.Errorf(broker.KindInvalidDestination, p.op, "%s: the composite destinations forward to each other over more than %d paths", d, maxRevisits)
	}
	if len(p.path) >= maxForwards {
		return broker.Errorf(broker.KindInvalidDestination, p.op, "%s is forwarded more than %d times: %v", p.path[0], maxForwards, p.path)
	}
	put(&p.done, d, l.condition == nil && l.matched == "")
	p.path = append(p.path, d)
	defer func() { p.path = p.path[:len(p.path)-1] }()
	for _, stage := range p.rules.stages {
		passes, err := p.apply(stage, &l)
		if err != nil {
			return err
		}
		if !passes {
			if l.box != nil || !p.rules.virtualTopics().feed(d) {
				p.passed = append(p.passed, l)
				return nil
			}
			// The queue keeps nothing, but it must exist to receive the messages of its virtual topic.
			l.condition, l.keepsNothing = never, true
			break
		}
	}
	p.legs = append(p.legs, l)
	return nil
}

// endsAt reports whether no rule leads further from the destination of l.
func (p *planner) endsAt(l *leg) bool {
	switch {
	case !p.rules.applyTo(l.to):
		return true
	case l.collectsMirrors() && !p.rules.isComposite(l.to):
		return true
	}
	return slices.Contains(p.path, l.to)
}

// apply applies each matching rule of a stage by itself. A message passes the stage if no rule
// matches, or if one of them keeps it. apply restricts l to those messages.
func (p *planner) apply(stage int, l *leg) (passes bool, err error) {
	for _, m := range p.rules.Virtual.Mirrors() {
		if !m.Covers(l.to) || m.Stage != stage || l.collectsMirrors() {
			continue
		}
		topic, ok := p.rules.mirrorOf(&m, l)
		if !ok {
			return false, broker.Errorf(broker.KindInvalidDestination, p.op, "%s: %s does not match exactly the mirrors of these queues; name one queue or a list", l.to, topic)
		}
		from := l.from
		if !l.named.IsZero() { // as in ActiveMQ, a mirror sets the header to the queue
			l.named, from = l.to, l.before
		}
		if err := p.visit(leg{to: topic, from: from, condition: l.condition, mirrored: true, hidden: l.hidden, served: l.served}); err != nil {
			return false, err
		}
	}
	matched := false
	var kept []condition
	for c := range p.rules.compositesOf(l.to) {
		if c.Stage != stage || !l.passes(c) {
			continue
		}
		filters := make([]condition, len(c.Forward))
		for k, f := range c.Forward {
			filters[k] = l.selecting(c.filters[k], selectorCondition(c.filters[k]))
			if err := p.follow(l.next(p.rules.master.dotted(f.Destination), filters[k])); err != nil {
				return false, err
			}
		}
		if matched = true; c.Unmatched {
			kept = append(kept, func(m *message.Message, from *localConn) bool {
				return !slices.ContainsFunc(filters, func(f condition) bool { return f == nil || f(m, from) })
			})
		} else if !c.ForwardOnly {
			kept = append(kept, nil)
		}
	}
	for t := range p.rules.virtualTopicsOf(l.to) {
		if t.Stage == stage {
			p.copyToQueues(t, *l)
			kept = append(kept, nil)
		}
	}
	if len(kept) == 0 {
		return !matched, nil
	}
	for _, c := range kept[1:] {
		kept[0] = either(kept[0], c)
	}
	l.condition = both(l.condition, kept[0])
	return true, nil
}

// copyToQueues follows a virtual topic to its consumer queues.
func (p *planner) copyToQueues(v *policy.VirtualTopic, topic leg) {
	ms, queues := p.rules.master, v.QueuesOf(topic.to.Name)
	p.virtual, p.queues = append(p.virtual, v), append(p.queues, queues)
	if v.Local {
		topic.condition = both(topic.condition, local)
	}
	for _, box := range ms.router.consumerQueues(v, topic.to.Name) {
		if p.listed[box.dest] {
			continue // the queue gets every message directly
		}
		if message.IsReservedTopic(topic.to.Name) && session.IsQueue(box.dest.Name) && !strings.HasPrefix(session.TopicOf(box.dest.Name), "$") {
			continue // [MQTT-4.7.2-1]; a queued message no longer shows reliably which topic has led to it
		}
		if p.rules.confines(topic.to.Name) && !v.Feeds(box.dest.Name) {
			continue
		}
		if topic.mirrored && hasWildcard(box.dest.Name) && topic.hasServed(box.dest.Name) {
			continue // the queue gets the message from the topic that precedes the mirror
		}
		var c condition
		if box.omitsClient.Load() != nil {
			c = box.fromOthers
		}
		l := topic.next(box.dest, c)
		l.served = cmp.Or(l.served, queues)
		if !v.Original {
			l.before, l.named = topic.from, topic.to
		}
		if v.SelectorAware {
			l.condition = both(l.condition, l.withHeaders(ms.retained.selectors.condition(box)))
		}
		if hasWildcard(box.dest.Name) {
			l.matched = queues
		}
		// Consumers choose the names of these queues, so a name must not make the topic unusable. The
		// queue keeps the messages if its rules fail.
		if l.box = box; p.visit(l) != nil {
			p.legs = append(p.legs, l)
		}
	}
}

// planRoute returns a route that has legs, but no targets yet.
func (r *router) planRoute(op string, d message.Destination) (*route, []*policy.VirtualTopic, error) {
	// The generation is read first, so that a change during the build invalidates the route.
	rt := &route{to: d, generation: r.master.registry.generation.Load(), rules: r.master.rules()}
	p := planner{rules: rt.rules, op: op}
	err := p.follow(leg{to: d})
	rt.legs, rt.passed, rt.consumerQueues = p.legs, p.passed, p.queues
	rt.hidesAll = p.rejoined || rt.rules.namesHidden(d)
	for _, l := range rt.legs {
		if l.hidden {
			put(&rt.hiddenEnds, l.to, true)
		}
		rt.persistent = rt.persistent || rt.rules.forcesPersistent(l.to)
		if l.to.Kind == message.Topic {
			rt.toTopics = append(rt.toTopics, l)
		}
		if (l.from != d || !l.named.IsZero()) && l.to != d {
			put(&rt.indirect, l.to, append(rt.indirect[l.to], l))
		}
	}
	for _, l := range rt.legs { // a session prefers the topic that the sender has named
		others := rt.indirect[l.to]
		outranked := len(others) > 0 && others[0].from != d
		if l.from == d && outranked && session.IsQueue(l.to.Name) {
			rt.indirect[l.to] = slices.Insert(others, 0, l)
		}
	}
	return rt, p.virtual, err
}

// plannedRoute returns a route of d whose legs are current. It does not block.
func (r *router) plannedRoute(d message.Destination) (*route, error) {
	if rt := r.master.registry.cachedRoute(d); rt != nil {
		return rt, nil
	}
	rt, _, err := r.planRoute("send", d)
	if err == nil {
		r.master.registry.cacheRoute(rt)
	}
	return rt, err
}

// The copies of a message share one header, which has only the destination that the producer named.
// The following functions derive the headers of one copy from the current rules.

func (l *leg) takes(m *message.Message) bool { return l.condition == nil || l.condition(m, nil) }

// copyIn returns m with the original destination that its copy in d reports. As in ActiveMQ, that
// is the destination that forwarded the copy last. A mirror leaves it unchanged.
func (r *router) copyIn(d message.Destination, m *message.Message) *message.Message {
	m, _ = r.addressed(d, m, false)
	return m
}

// addressed is copyIn. For a client, it also applies VirtualTopic.Original, and reports whether
// the headers of the result are final.
func (r *router) addressed(d message.Destination, m *message.Message, client bool) (_ *message.Message, asSent bool) {
	sent := m.Destination
	if sent == d || r.master.rules().keepsHeaders(m) {
		return m, false
	}
	rt, err := r.plannedRoute(sent)
	if err != nil { // the rules have changed since the message was sent
		return m, false
	}
	last := leg{from: sent}
	if i := slices.IndexFunc(rt.indirect[d], func(l leg) bool { return l.takes(m) }); i >= 0 {
		last = rt.indirect[d][i]
	} else if m.Original.IsZero() {
		return m, false
	}
	c := *m
	if client && !last.named.IsZero() {
		c.Destination, c.Original = last.named, cmp.Or(last.before, m.Original)
		return &c, true
	}
	if c.Original = cmp.Or(last.from, m.Original); last.from.IsZero() {
		c.Destination = d
	}
	return &c, false
}

// keepsHeaders reports whether addressed leaves every copy of m unchanged, so that it needs no route.
func (rs *ruleSet) keepsHeaders(m *message.Message) bool {
	return !rs.readdresses && !m.Destination.Composite() && m.Original.IsZero()
}

// readdresses reports whether some rule gives the copies of a message their own headers.
func readdresses(v *policy.Virtual) bool {
	namesTopic := func(t policy.VirtualTopic) bool { return !t.Original }
	return len(v.Composites) > 0 || v.Mirror != nil || slices.ContainsFunc(v.Topics, namesTopic)
}

// asDelivered returns m with the headers that an application sees in its copy in d.
func (r *router) asDelivered(d message.Destination, m *message.Message) *message.Message {
	m, asSent := r.addressed(d, withoutRecordedTopics(m), true)
	if asSent || m.Destination == d {
		return m
	}
	return m.RoutedTo(d)
}

// bridgePrefix begins the name of a durable subscription that a network bridge owns.
const bridgePrefix = "NC-DS_"
