package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
)

// A dlqTarget is the destination of a dead letter: a queue, or the durable and non-durable
// subscriptions of a topic.
type dlqTarget struct {
	boxes []*mailbox
	topic *topic
	epoch *routeEpoch // the epoch in which boxes was found

	route     *route   // route of a composite destination, until dlqMove.forward applies it
	forwarded []*topic // further topics on that route

	mirrors      []*mailbox // those of boxes to which only mirrors lead
	mirrorTopics []*topic   // likewise for forwarded
}

// recipients returns the mailboxes without the mirrors; see route.recipients.
func (g *dlqTarget) recipients() []*mailbox {
	if len(g.mirrors) == 0 {
		return g.boxes
	}
	return slices.DeleteFunc(slices.Clone(g.boxes), func(b *mailbox) bool { return slices.Contains(g.mirrors, b) })
}

// topics returns the topics whose non-durable subscribers receive the dead letter.
func (g *dlqTarget) topics() []*topic {
	if g.topic == nil {
		return g.forwarded
	}
	return append(slices.Clip(g.forwarded), g.topic)
}

// A pendingDLQ is a dead letter queue that is being created.
type pendingDLQ struct {
	waiting []dlqMove
	failed  bool // the creation will be retried
	logged  bool // the failure was logged
}

// resolveDLQ finds the target of a dead letter and queues its move: at once if the destination
// exists, and otherwise after its creation.
func (s *shard) resolveDLQ(b dlqMove) {
	d := b.letter.Destination
	if pending := s.moves.creating[d]; pending != nil {
		pending.waiting = append(pending.waiting, b) // preserves the order of the moves
		return
	}
	if g, ok := s.master.deadLetters.lookupTarget(d); ok {
		s.addResolved(b, g)
		return
	}
	pending := &pendingDLQ{waiting: []dlqMove{b}}
	put(&s.moves.creating, d, pending)
	s.createDLQ(d, pending)
}

// addResolved queues the move of a dead letter to g. It reads a missing body if g needs it.
func (s *shard) addResolved(b dlqMove, g dlqTarget) {
	if b.bare && (g.topic != nil || g.route != nil) { // a reload has changed the destination since moveToDLQ
		s.loadForMove(b.box, b.entry, func(m *message.Message) {
			b.msg, b.bare = m, false
			s.addDeadLetter(b)
		})
		return
	}
	b.to = g
	s.moves.add(s, b)
}

// createDLQ creates a dead letter destination and resolves its targets, in the background.
func (s *shard) createDLQ(d message.Destination, pending *pendingDLQ) {
	ms, first := s.master, pending.waiting[0].letter
	pending.failed = false
	ms.wg.Go(func() {
		g, err := ms.deadLetters.createTarget(first)
		s.inbox.post(event{kind: evFunc, call: func() {
			if err != nil {
				if !pending.logged {
					ms.logFailure(err, "Cannot create the dead letter queue; retrying", "queue", d.Name)
				}
				pending.failed, pending.logged = true, true
				s.moves.failed++
				return
			}
			delete(s.moves.creating, d)
			for _, b := range pending.waiting {
				if s.moves.creating[d] != nil || g.route != nil && g.route.lacksTargetFor(b.letter, nil) {
					s.resolveDLQ(b) // this letter or an earlier one needs a further target
				} else {
					s.addResolved(b, g)
				}
			}
			s.moves.propose(s)
		}})
	})
}

// retryCreateDLQs retries the failed creations of dead letter queues.
func (s *shard) retryCreateDLQs() {
	if s.moves.failed == 0 {
		return
	}
	s.moves.failed = 0
	for d, pending := range s.moves.creating {
		if pending.failed {
			s.createDLQ(d, pending)
		}
	}
}

// lookupTarget returns the target for the dead letter destination d. It reports false if resolving the
// target would block.
func (dl *deadLetterRouter) lookupTarget(d message.Destination) (dlqTarget, bool) {
	ms := dl.master
	rules := ms.rules()
	if rules.routesDeadLetters(d) {
		return dlqTarget{}, false
	}
	if d.Kind.IsTopic() {
		t, err := ms.registry.topic(createDLQOp, d)
		if err != nil || rules.declaring() {
			return dlqTarget{}, false
		}
		return dlqTarget{epoch: ms.registry.epoch.Load(), boxes: rules.deadLetterTargets(d.Name), topic: t}, true
	}
	ms.registry.mu.RLock()
	defer ms.registry.mu.RUnlock()
	if q := ms.registry.queues[d.Name]; q != nil && q.base.Load() != unknownLane {
		return dlqTarget{boxes: []*mailbox{q}}, true
	}
	return dlqTarget{}, false
}

// createTarget creates the destination of a dead letter, and those that it is forwarded to. It blocks.
func (dl *deadLetterRouter) createTarget(letter *message.Message) (g dlqTarget, err error) {
	ms := dl.master
	d := letter.Destination
	g.epoch = ms.registry.epoch.Load()
	if d.Kind.IsTopic() {
		g.topic, err = ms.registry.topic(createDLQOp, d)
	} else {
		g.boxes = make([]*mailbox, 1)
		g.boxes[0], err = ms.registry.queueFor(ms.ctx, createDLQOp, d, ms.registry.deadLetterCreator(letter))
	}
	if err != nil {
		return g, err
	}
	rules := ms.rules()
	if d.Kind.IsTopic() {
		rules.awaitDeclared() // a missing consumer queue of a virtual topic would receive no copy
		if !rules.isComposite(d) {
			g.boxes = rules.deadLetterTargets(d.Name)
		}
	}
	if !rules.routesDeadLetters(d) {
		return g, nil
	}
	if g.route, err = ms.router.routeFor(ms.ctx, createDLQOp, d, letter, nil); err != nil && ms.host.ShouldLog("forward "+d.Name) {
		ms.logFailure(err, "Cannot forward dead letters; they go to the composite destination itself", "destination", d.String())
	}
	return g, nil
}

// routesDeadLetters reports whether the dead letters for d need its route: a composite destination
// or a mirror covers d, or one of its consumer queues.
func (rs *ruleSet) routesDeadLetters(d message.Destination) bool {
	if d.Kind != message.Topic {
		return rs.applyTo(d)
	}
	return rs.isComposite(d) || slices.ContainsFunc(rs.deadLetterTargets(d.Name), func(b *mailbox) bool { return b.durable == nil && rs.applyTo(b.dest) })
}

// forward applies the route of a composite dead letter destination to one dead letter. If no other
// queue or durable subscription takes the dead letter, it goes to the composite destination itself.
func (b *dlqMove) forward() {
	g := &b.to
	rt := g.route
	if g.route = nil; rt == nil {
		return
	}
	if isDeadLetter(b.msg) && (b.reason == ledger.Expired || b.reason == ledger.QueueFull) {
		return // a dead letter that expired or overflowed again is not forwarded: such a cycle needs no consumer, and each round would multiply the copies
	}
	if isDeadLetter(b.msg) && slices.ContainsFunc(rt.targets, func(l target) bool { return l.box == b.box }) {
		return // the route leads back to the source mailbox, so the other targets already received their copies
	}
	passes := func(c condition) bool { return c == nil || c(b.letter, nil) }
	var boxes, mirrors []*mailbox
	for _, l := range rt.targets {
		if l.box.id != 0 && l.box != b.box && passes(l.condition) {
			if boxes = append(boxes, l.box); !passes(l.own) {
				mirrors = append(mirrors, l.box)
			}
		}
	}
	if onlyMirrors := len(mirrors) == len(boxes); onlyMirrors && (g.topic != nil || slices.Contains(g.boxes, b.box)) {
		boxes = nil
	} else if onlyMirrors {
		boxes = append(boxes, g.boxes...)
	}
	if len(boxes) > 0 && !mayCirculate(b.msg, boxes) {
		g.boxes, g.mirrors, g.topic = boxes, mirrors, nil
	}
	for _, s := range rt.topics {
		if s.topic != g.topic && passes(s.condition) {
			if g.forwarded = append(g.forwarded, s.topic); s.mirrored {
				g.mirrorTopics = append(g.mirrorTopics, s.topic)
			}
		}
	}
}

// hasSubscriber reports whether a connected subscriber selects the dead letter. A bridge does not count, because it may skip the letter.
func (b *dlqMove) hasSubscriber() bool {
	connected := func(box *mailbox) bool {
		ofClient := box.durable != nil && !box.ofBridge()
		return ofClient && box.stats.consumers.Load() > 0 && !box.hides(b.letter)
	}
	listens := func(l *source) bool { return l.sub.spec.Via == "" && selects(l.sub.selector, b.letter) }
	hasListener := func(t *topic) bool {
		return !slices.Contains(b.to.mirrorTopics, t) && slices.ContainsFunc(t.consumers(), listens)
	}
	return slices.ContainsFunc(b.to.recipients(), connected) || slices.ContainsFunc(b.to.topics(), hasListener)
}
