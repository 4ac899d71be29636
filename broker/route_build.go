package broker

import (
	"context"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
)

// maxForwards is how far a message may go from one composite destination to the
// next.
const maxForwards = 16

// A router makes one route: it follows composite and virtual destinations from
// where a message is sent to the mailboxes and topics that it ends in.
type router struct {
	r           *master
	rt          *route
	from        *Conn                 // who sends, and makes what is not there
	checkOnly   bool                  // it only finds out whether from may do so
	path        []message.Destination // from the first destination to the present one
	targetIndex map[*mailbox]int      // where in rt.legs a mailbox is

	topicIndex map[*topic]int               // where in rt.topics a topic is
	done       map[message.Destination]bool // followed: true for all messages
	revisits   int                          // destinations that were followed again
}

// maxRounds is how many destinations of a route may be followed again, for the
// messages of other conditions: composites that forward to each other have very many
// ways through them.
const maxRevisits = 1000

// to adds what d leads to, for the messages that c holds for.
func (b *router) to(ctx context.Context, op string, d message.Destination, c condition) error {
	list, err := d.Split()
	if err != nil {
		return &Error{Kind: KindInvalidDestination, Op: op, Err: err}
	}
	for _, one := range list {
		if err := b.one(ctx, op, one, c); err != nil {
			return err
		}
	}
	return nil
}

// one adds what a single destination leads to. One that leads back to itself is
// where its messages stay.
func (b *router) one(ctx context.Context, op string, d message.Destination, c condition) error {
	if err := checkName(op, d); err != nil {
		return err
	}
	if wildcard.IsPattern(d.Name) {
		return errorf(KindInvalidDestination, op, "%s: a message goes to one destination or to several by name, wildcards are for consumers", d)
	}
	if !b.checkOnly && b.r.managesJobs(d) { // a bridge would forward it as a request of the bridge's own user
		return errorf(KindInvalidDestination, op, "%s takes only direct requests, not messages to a list of names, replies or forwarded messages", d)
	}
	back := slices.Contains(b.path, d)
	all, seen := b.done[d]
	if all && !back {
		return nil // whatever leads here again adds nothing
	}
	if seen && !back {
		b.revisits++
	}
	if b.revisits > maxRevisits {
		return errorf(KindInvalidDestination, op, "%s: composite destinations lead to it and to others in more than %d ways", d, maxRevisits)
	}
	if len(b.path) >= maxForwards {
		return errorf(KindInvalidDestination, op, "%s is forwarded more than %d times: %v", b.path[0], maxForwards, b.path)
	}
	if !back {
		if b.done == nil {
			b.done = map[message.Destination]bool{}
		}
		b.done[d] = c == nil
	}
	b.path = append(b.path, d)
	defer func() { b.path = b.path[:len(b.path)-1] }()
	if d.Kind.IsTemp() {
		if b.checkOnly {
			return nil
		}
		b.r.awaitTemp(ctx, d)
	} else if !back && !IsMigrationQueue(d) {
		stays, rest, err := b.forward(ctx, op, d, c)
		if err != nil || !stays {
			return err
		}
		c = rest
	}
	if err := b.from.mayCreate(d); err != nil {
		return err
	}
	if b.checkOnly {
		return nil
	}
	b.rt.persistent = b.rt.persistent || b.r.cfg.Policies.forcesPersistent(d)
	if d.Kind.IsTopic() {
		return b.topic(op, d, c)
	}
	box, err := b.r.queueFor(ctx, op, d, b.from.creator())
	if err != nil {
		return err
	}
	b.addTarget(box, c)
	if m := b.r.cfg.Virtual.Mirror; m != nil && !back && d.Kind == message.Queue {
		from := b.from
		b.from = nil // the broker makes the topic, as in ActiveMQ
		defer func() { b.from = from }()
		return b.one(ctx, op, message.Destination{Kind: message.Topic, Name: m.Prefix + d.Name + m.Postfix}, c)
	}
	return nil
}

// forward follows the composites that d is one of. stays tells whether messages
// go to d itself, too, and rest the condition for it.
func (b *router) forward(ctx context.Context, op string, d message.Destination, c condition) (stays bool, rest condition, err error) {
	stays, rest = true, c
	for i := range b.r.composites {
		comp := &b.r.composites[i]
		if comp.Destination.Kind != d.Kind || !Match(comp.Destination.Name, d.Name) {
			continue
		}
		for k, f := range comp.Forward {
			if err := b.to(ctx, op, b.r.dotted(f.Destination), both(c, selectorCondition(comp.filters[k]))); err != nil {
				return false, nil, err
			}
		}
		switch {
		case !comp.ForwardOnly:
		case comp.Unmatched:
			rest = both(rest, comp.unmatched)
		default:
			stays = false
		}
	}
	return stays, rest, nil
}

// topic adds the live subscriptions of a topic, its durable ones, and the queues
// that take from it as a virtual topic.
func (b *router) topic(op string, d message.Destination, c condition) error {
	t, err := b.r.topicFor(op, d, b.from.creator())
	if err != nil {
		return err
	}
	b.addTopicTarget(t, c)
	if d.Kind == message.TempTopic {
		return nil
	}
	reg := &b.r.registry
	for _, box := range reg.durablesOf(d.Name) {
		if box.selector == nil && !box.noLocal() {
			b.addTarget(box, c)
		} else {
			b.addTarget(box, both(c, box.accepts))
		}
	}
	b.r.awaitVirtualQueues(d.Name)
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, v := range b.r.cfg.Virtual.Topics {
		if !Match(v.Name, d.Name) {
			continue
		}
		c := c
		if v.Local {
			c = both(c, local)
		}
		for name := range reg.queueNames.withPrefix(strings.TrimSuffix(wildcard.Prefix(v.Prefix), ".")) {
			if !v.takes(name, d.Name) {
				continue
			}
			box := reg.queues[name]
			b.rt.persistent = b.rt.persistent || b.r.cfg.Policies.forcesPersistent(box.dest)
			c := c
			if box.omitsClient.Load() != nil {
				c = both(c, box.fromOthers)
			}
			if v.SelectorAware {
				b.addTarget(box, both(c, b.r.retained.selectors.condition(box)))
			} else {
				b.addTarget(box, c)
			}
		}
	}
	return nil
}

// awaitVirtualQueues waits until a new master knows which queues take from a topic: the configured
// queues exist, and the stored selectors are loaded. Both steps also end when the broker stops.
func (r *master) awaitVirtualQueues(topic string) {
	for i := range r.cfg.Virtual.Topics {
		if v := &r.cfg.Virtual.Topics[i]; Match(v.Name, topic) {
			if r.registry.declared != nil {
				<-r.registry.declared
			}
			if v.SelectorAware {
				<-r.retained.selectors.loaded
			}
		}
	}
}

func (b *router) addTarget(box *mailbox, c condition) {
	if i, exists := b.targetIndex[box]; exists {
		l := &b.rt.targets[i]
		l.condition = either(l.condition, c)
		return
	}
	if b.targetIndex == nil {
		b.targetIndex = map[*mailbox]int{}
	}
	b.targetIndex[box] = len(b.rt.targets)
	b.rt.targets = append(b.rt.targets, target{box, c})
}

func (b *router) addTopicTarget(t *topic, c condition) {
	if i, exists := b.topicIndex[t]; exists {
		s := &b.rt.topics[i]
		s.condition = either(s.condition, c)
		return
	}
	if b.topicIndex == nil {
		b.topicIndex = map[*topic]int{}
	}
	b.topicIndex[t] = len(b.rt.topics)
	b.rt.topics = append(b.rt.topics, topicTarget{t, c})
}
