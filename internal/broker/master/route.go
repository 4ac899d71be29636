package master

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// The router applies the rules to destinations, and finds the targets of messages. The registry caches its routes,
// because a change of the registry invalidates them.
type router struct{ master *master }

// A route lists the targets of the messages that are sent to one destination. It is cached until
// one of its dependencies changes.
type route struct {
	to             message.Destination
	id             uint64   // in the routeCache
	generation     uint64   // of the registry when the planning began
	consumerQueues []string // the patterns of the queues that virtual topics lead to
	rules          *ruleSet // read once, so that a route never mixes the rules from before and after a reload
	legs           []leg
	passed         []leg                         // the legs to destinations that only forward
	toTopics       []leg                         // the legs that end at a topic
	indirect       map[message.Destination][]leg // the legs that pass a mirror or several rules, by their ends
	persistent     bool                          // the Interceptor of a destination makes messages persistent
	hiddenEnds     map[message.Destination]bool  // the ends of the hidden legs
	hidesAll       bool                          // disableMessageHistory applies to every copy

	built     bool // the following fields are set
	stores    bool // some messages can reach a queue or a durable subscription
	targets   []target
	topics    []topicTarget
	postponed []leg         // the legs without a target, because no message has needed their destinations
	plain     []*mailbox    // the mailboxes of targets, if no target has a condition
	selectors selectorIndex // of targets
}

// A target is a mailbox that receives the messages that satisfy condition.
type target struct {
	box       *mailbox
	condition condition // nil: all messages
	own       condition // condition without the legs that pass a mirror
}

// newTarget returns the target of a leg for the messages that satisfy c.
func newTarget(box *mailbox, l *leg, c condition) target {
	if l.mirrored {
		return target{box, c, never}
	}
	return target{box, c, c}
}

func never(*message.Message, *localConn) bool { return false }

// A topicTarget is a topic whose non-durable subscribers receive the messages that satisfy
// condition.
type topicTarget struct {
	topic     *topic
	condition condition
	mirrored  bool // only mirrors lead to the topic
}

// A condition reports whether a message goes to a target.
type condition func(m *message.Message, from *localConn) bool

// both returns the conjunction of two conditions. Either may be nil.
func both(a, b condition) condition {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	return func(m *message.Message, from *localConn) bool { return a(m, from) && b(m, from) }
}

// either returns the disjunction of two conditions. A nil condition is always true, so the result
// is nil if a or b is nil.
func either(a, b condition) condition {
	if a == nil || b == nil {
		return nil
	}
	return func(m *message.Message, from *localConn) bool { return a(m, from) || b(m, from) }
}

func selectorCondition(sel *selector.Selector) condition {
	if sel == nil {
		return nil
	}
	return func(m *message.Message, _ *localConn) bool { return selects(sel, m) }
}

// boxesFor returns the mailboxes that receive m. The caller must not change the slice.
func (rt *route) boxesFor(m *message.Message, from *localConn) (boxes []*mailbox) {
	if rt.plain != nil {
		return rt.plain
	}
	for _, l := range rt.candidatesFor(m) {
		if l.condition == nil || l.condition(m, from) {
			boxes = append(boxes, l.box)
		}
	}
	return boxes
}

// topicsFor returns the topics whose non-durable subscribers receive m. The caller must not change the slice.
func (rt *route) topicsFor(m *message.Message, from *localConn) (topics []topicTarget) {
	rejects := func(t topicTarget) bool { return t.condition != nil && !t.condition(m, from) }
	if !slices.ContainsFunc(rt.topics, rejects) {
		return rt.topics
	}
	for _, t := range rt.topics {
		if !rejects(t) {
			topics = append(topics, t)
		}
	}
	return topics
}

// recipients returns the mailboxes that receive m, without the mirrors. A mirror's subscriber only observes a queue, so
// its copy must not hide that a dead letter or an operator's message has no recipient.
func (rt *route) recipients(m *message.Message, from *localConn) (boxes []*mailbox) {
	for _, l := range rt.targets {
		if l.own == nil || l.own(m, from) {
			boxes = append(boxes, l.box)
		}
	}
	return boxes
}

// reachesTopic reports whether the rules lead m to a topic that is no mirror.
func (r *router) reachesTopic(m *message.Message) bool {
	rt, err := r.plannedRoute(m.Destination)
	publishes := func(l leg) bool { return l.to.Kind.IsTopic() && !l.mirrored && l.takes(m) }
	return err == nil && slices.ContainsFunc(rt.legs, publishes)
}

// dropLoneMirrors removes the mirrors from the targets of a move or a copy that has no other suitable target. The caller
// then refuses the message.
func (s *outgoing) dropLoneMirrors(rt *route, from *localConn) {
	s.recipients = rt.recipients(s.msg, from)
	switch own := s.recipients; {
	case s.retain: // the retained copy is a recipient
	case s.kind.leavesSource() && (len(own) == 0 || noneKeeps(own, s.msg)):
		s.boxes = own
	case len(own) == 0 && !slices.ContainsFunc(s.topics, func(t topicTarget) bool { return !t.mirrored }):
		s.boxes, s.topics = nil, nil
	}
}

// checkCopy returns errNoRecipient if nobody would receive an operator's routed copy. It parks a copy for a dead letter queue.
func (c *localConn) checkCopy(s *outgoing) error {
	if !s.hasTargets() && s.scheduled == nil {
		return errNoRecipient
	}
	if err := c.master.deadLetters.park("copy", s); err != nil {
		return err
	}
	if s.expiresUnseen() {
		return errNoRecipient
	}
	return nil
}

// order moves the stored mailboxes before those that are only in memory, and sets s.stored.
func (s *outgoing) order() {
	inStore := func(b *mailbox) bool { return b.id != 0 }
	if i := slices.IndexFunc(s.boxes, func(b *mailbox) bool { return b.id == 0 }); i < 0 || !slices.ContainsFunc(s.boxes[i:], inStore) {
		s.stored = max(i, 0)
		if i < 0 {
			s.stored = len(s.boxes)
		}
		return
	}
	all := s.boxes
	s.boxes = nil
	for _, b := range all {
		if inStore(b) {
			s.boxes = append(s.boxes, b)
		}
	}
	s.stored = len(s.boxes)
	for _, b := range all {
		if !inStore(b) {
			s.boxes = append(s.boxes, b)
		}
	}
}

// neededBy reports whether m arrives at the destination of l. If m is nil, it reports whether every message does.
func (l *leg) neededBy(m *message.Message, from *localConn) bool {
	return l.arrives == nil || m != nil && l.arrives(m, from)
}

// lacksTargetFor reports whether m needs a postponed leg.
func (rt *route) lacksTargetFor(m *message.Message, from *localConn) bool {
	return slices.ContainsFunc(rt.postponed, func(l leg) bool { return l.neededBy(m, from) })
}

// routeFor returns a route of d that is complete for m, and rebuilds it if the cached route is not.
func (r *router) routeFor(ctx context.Context, op string, d message.Destination, m *message.Message, from *localConn) (*route, error) {
	reg := &r.master.registry
	if rt := reg.cachedRoute(d); rt != nil && rt.built && !rt.lacksTargetFor(m, from) {
		return rt, nil
	}
	rt, err := r.buildRoute(ctx, op, d, from, func(l leg) bool { return l.neededBy(m, from) })
	if err != nil || ReviewOf(ctx).DryRun {
		return rt, err
	}
	rt.built = true
	rt.stores = slices.ContainsFunc(rt.targets, func(t target) bool { return t.box.id != 0 }) ||
		slices.ContainsFunc(rt.postponed, func(l leg) bool { return l.to.Kind == message.Queue })
	for _, l := range rt.targets {
		l.box.baseLane()
	}
	if !slices.ContainsFunc(rt.targets, func(l target) bool { return l.condition != nil }) {
		rt.plain = make([]*mailbox, len(rt.targets))
		for i, l := range rt.targets {
			rt.plain[i] = l.box
		}
	}
	reg.cacheRoute(rt)
	return rt, nil
}
