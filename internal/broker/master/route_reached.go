package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// The rules can change while a message is pending in a durable subscription. The header therefore records the
// topics that the message has reached. Each enqueue replaces the record, except for a backfill or a restore from the bin.

// Each copy stores the record. A fan-out is wide if its record has more than fewTopics, and the copies exceed maxRecordBytes together.
const (
	fewTopics      = 16
	maxRecordBytes = 32 << 10
)

// withReached returns m with a record of the named topics.
func withReached(m *message.Message, names ...string) *message.Message {
	c := *withoutTopics(m)
	c.Blank |= message.ReachedKnown
	if len(names) == 0 || namesExactly(m, names) {
		return &c
	}
	return c.With(message.ReachedProperty, strings.Join(names, ","))
}

// withoutReached returns m without the records of its topics and its consumer queues.
func withoutReached(m *message.Message) *message.Message { return withoutFed(withoutTopics(m)) }

// withoutTopics returns m without a record of its topics, and without a sender's imitation of one.
func withoutTopics(m *message.Message) *message.Message {
	if _, listed := m.Property(message.ReachedProperty); listed || m.Blank&message.ReachedKnown != 0 {
		m = m.Without(message.ReachedProperty)
		m.Blank &^= message.ReachedKnown
	}
	return m
}

// namedTopics returns the topics in the destination of m.
func namedTopics(m *message.Message) (names []string) {
	all, _ := m.Destination.Split() // the router has reported the error
	for _, d := range all {
		if d.Kind == message.Topic {
			names = append(names, d.Name)
		}
	}
	return names
}

// namesExactly reports whether names are the namedTopics of m. It allocates nothing for a single topic.
func namesExactly(m *message.Message, names []string) bool {
	return len(names) == 1 && m.Destination == message.Topics(names[0]) || slices.Equal(names, namedTopics(m))
}

// reachedOnlyNamed reports whether the record of m consists of its namedTopics.
func reachedOnlyNamed(m *message.Message) bool {
	_, listed := m.Property(message.ReachedProperty)
	return !listed && m.Blank&message.ReachedKnown != 0
}

func hasDurable(boxes []*mailbox) bool {
	return slices.ContainsFunc(boxes, func(b *mailbox) bool { return b.durable != nil })
}

// recordedFor returns m with a record of its topics. That of a wide fan-out has only the topics of the wildcard
// subscriptions among boxes, because any other subscription knows its topic. Without boxes, the record has all topics.
func recordedFor(boxes []*mailbox, m *message.Message, topics []topicTarget) *message.Message {
	names, size := make([]string, 0, fewTopics), 0
	for _, t := range topics {
		if d := t.topic.dest; d.Kind == message.Topic {
			names, size = append(names, d.Name), size+len(d.Name)+1
		}
	}
	wide := len(names) > fewTopics && len(boxes) > 0 && size > maxRecordBytes/len(boxes)
	if wide && !slices.Equal(names, namedTopics(m)) {
		wildcards := slices.DeleteFunc(slices.Clone(boxes), func(b *mailbox) bool { return !b.wildcard })
		names = slices.DeleteFunc(names, func(name string) bool {
			return !slices.ContainsFunc(wildcards, func(b *mailbox) bool { return b.subscribesTo(name) })
		})
	}
	if len(names) == 0 && len(namedTopics(m)) > 0 {
		return withReached(m).With(message.ReachedProperty, "")
	}
	return withReached(m, names...)
}

// forReplay returns m as its topics publish it. A buffered message needs all of them, for subscribers that come later.
func forReplay(m *message.Message, topics []topicTarget) *message.Message {
	if len(topics) > 1 && slices.ContainsFunc(topics, func(t topicTarget) bool { return t.topic.retroactive.Load() != nil }) {
		if m = recordedFor(nil, m, topics); reachedOnlyNamed(m) { // each topic replaces the destination with its own name
			return m.With(message.ReachedProperty, strings.Join(namedTopics(m), ","))
		}
	}
	return m
}

// recordTopics is the last step of routing.
func (s *outgoing) recordTopics(op string) error {
	switch {
	case s.needsVolatileTarget(): // the commit publishes to all topics
		s.msg = recordedFor(nil, s.msg, s.topics)
	case hasDurable(s.boxes):
		s.msg = recordedFor(s.boxes, s.msg, s.topics)
	}
	if s.stored > 0 && s.msg.Blank&message.ReachedKnown != 0 && s.msg.Size()-len(s.msg.Body) > store.MaxHeader/2 {
		if n := storedSize(s.msg, 0); n > store.MaxHeader { // bridges recognize the store's wording as a permanent refusal
			return broker.Errorf(broker.KindResourceLimit, op, wording.HeaderTooLarge+"%d bytes with the names of its topics, the limit is %d", n, store.MaxHeader)
		}
	}
	return nil
}

// recordTopics records the topics of a dead letter. An operator's move is already routed.
func (b *dlqMove) recordTopics() {
	if b.bulk == nil && b.letter != nil && hasDurable(b.to.boxes) {
		b.letter = recordedFor(b.to.boxes, b.letter, b.topicTargets())
	}
}

func (b *dlqMove) topicTargets() (topics []topicTarget) {
	for _, t := range b.to.topics() {
		topics = append(topics, topicTarget{topic: t})
	}
	return topics
}

// replayed returns a retained or buffered message with a record for the subscription. A bridge gets one copy
// for all recorded topics.
func (b *mailbox) replayed(m *message.Message) *message.Message {
	if b.durable == nil {
		return m
	}
	if b.ofBridge() && m.Blank&message.ReachedKnown != 0 {
		if names := b.topicsOf(m); slices.Contains(names, m.Destination.Name) {
			return withReached(m, names...)
		}
	}
	return withReached(m)
}

// importedTopics returns the topics of a message that a migration sends to a durable subscription. Its destination
// names them, unless the old broker had no record.
func (b *mailbox) importedTopics(m *message.Message, unrecorded bool) []string {
	if names := b.subscribedAmong(namedTopics(m)); len(names) > 0 && !unrecorded {
		return names
	}
	return b.topicsOf(withoutReached(m))
}

// reachedTopics returns the topics that a message has reached, possibly with repetitions. For a stored message
// without a record, the current rules decide.
func (r *router) reachedTopics(m *message.Message) (names []string) {
	if reachedOnlyNamed(m) {
		return namedTopics(m)
	}
	if m.Blank&message.ReachedKnown != 0 {
		return message.ReachedTopics(textProperty(m, message.ReachedProperty))
	}
	if rt, err := r.plannedRoute(m.Destination); err == nil {
		for _, l := range rt.toTopics {
			if l.takes(m) {
				names = append(names, l.to.Name)
			}
		}
	}
	return names
}

// topicsOf returns the topics through which a message has reached a durable subscription.
func (b *mailbox) topicsOf(m *message.Message) []string {
	return b.subscribedAmong(b.shard.master.router.reachedTopics(m))
}

func (b *mailbox) subscribedAmong(topics []string) (names []string) {
	for _, name := range topics {
		if b.subscribesTo(name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// subscribedTopic returns the destination that a delivery from a durable subscription reports.
func (b *mailbox) subscribedTopic(m *message.Message) message.Destination {
	sent := m.Destination
	var names []string
	oneTopic := sent.Kind == message.Topic && !sent.Composite()
	own := !b.wildcard && sent == b.dest
	if oneTopic && (own || reachedOnlyNamed(m)) {
		if b.wildcard || b.subscribesTo(sent.Name) {
			return sent
		}
	} else {
		names = b.topicsOf(m)
	}
	switch {
	case !b.wildcard && (len(names) == 0 || slices.Contains(names, b.dest.Name)):
		return b.dest
	case len(names) == 0: // the rules have changed, and the record is missing
		return sent
	}
	return message.Topics(strings.Join(message.DeliveredTopics(names, sent.Name, b.ofBridge()), ","))
}
