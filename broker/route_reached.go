package broker

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/reached"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// The rules can change while a message is pending in a durable subscription. The header therefore records the
// topics that the message has reached. Each enqueue replaces the record, except for a backfill or a restore from the bin.

// maxOptionalTopics limits a record that only a later backfill could need, because each copy stores it.
const maxOptionalTopics = 16

// withReached returns m with a record of the named topics.
func withReached(m *message.Message, names ...string) *message.Message {
	c := *withoutReached(m)
	if c.Blank |= reached.Known; len(names) == 0 || len(names) == 1 && c.Destination == message.Topics(names[0]) || slices.Equal(names, namedTopics(m)) {
		return &c
	}
	return c.With(reached.Property, strings.Join(names, ","))
}

// withoutReached returns m without a record, and without a sender's imitation of one.
func withoutReached(m *message.Message) *message.Message {
	if _, listed := m.Property(reached.Property); listed || m.Blank&reached.Known != 0 {
		m = m.Without(reached.Property)
		m.Blank &^= reached.Known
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

// reachedOnlyNamed reports whether the record of m consists of its namedTopics.
func reachedOnlyNamed(m *message.Message) bool {
	_, listed := m.Property(reached.Property)
	return !listed && m.Blank&reached.Known != 0
}

// recordedFor returns m with a record of its topics, if one of its targets needs that.
func recordedFor(boxes []*mailbox, m *message.Message, topics []topicTarget) *message.Message {
	if !slices.ContainsFunc(boxes, func(b *mailbox) bool { return b.wildcard || b.durable != nil && len(topics) <= maxOptionalTopics }) {
		return m
	}
	names := make([]string, 0, maxOptionalTopics)
	for _, t := range topics {
		if d := t.topic.dest; d.Kind == message.Topic {
			names = append(names, d.Name)
		}
	}
	return withReached(m, names...)
}

// recordTopics is the last step of routing.
func (s *outgoing) recordTopics(op string) error {
	s.msg = recordedFor(s.boxes, s.msg, s.topics)
	if s.stored > 0 && s.msg.Blank&reached.Known != 0 && s.msg.Size()-len(s.msg.Body) > store.MaxHeader/2 {
		if n := storedSize(s.msg, 0); n > store.MaxHeader { // bridges recognize the store's wording as a permanent refusal
			return errorf(KindResourceLimit, op, "%v: message header is %d bytes with the names of its topics, the limit is %d", store.ErrTooLarge, n, store.MaxHeader)
		}
	}
	return nil
}

// recordTopics records the topics of a dead letter. An operator's move is already routed.
func (b *dlqMove) recordTopics() {
	if b.bulk != nil || b.letter == nil {
		return
	}
	var topics []topicTarget
	for _, t := range b.to.topics() {
		topics = append(topics, topicTarget{topic: t})
	}
	b.letter = recordedFor(b.to.boxes, b.letter, topics)
}

// replayed returns a retained or buffered message with a record for the subscription. A replay has one copy
// for the message's topic and the topics that this one forwards to.
func (b *mailbox) replayed(m *message.Message) *message.Message {
	if b.durable == nil {
		return m
	}
	if names := b.topicsOf(m); slices.Contains(names, m.Destination.Name) {
		return withReached(m, names...)
	}
	return withReached(m)
}

// topicsOf returns the topics through which a message has reached a durable subscription. Without a record,
// as in a message that release 0.3 has stored, the current rules decide.
func (b *mailbox) topicsOf(m *message.Message) (names []string) {
	var all []string
	if reachedOnlyNamed(m) {
		all = namedTopics(m)
	} else if m.Blank&reached.Known != 0 {
		all = strings.Split(textProperty(m, reached.Property), ",")
	} else if rt, err := b.shard.r.plannedRoute(m.Destination); err == nil {
		for _, l := range rt.toTopics {
			if l.takes(m) {
				all = append(all, l.to.Name)
			}
		}
	}
	for _, name := range all {
		if b.subscribesTo(name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// subscribedTopic returns the topic through which a message reached a durable subscription. If the
// message arrived through several topics, the subscription of a bridge gets a list of all of them,
// because the bridge forwards a single message for all these topics.
func (b *mailbox) subscribedTopic(m *message.Message) message.Destination {
	sent := m.Destination
	var names []string
	if sent.Kind == message.Topic && !sent.Composite() && (!b.wildcard && sent == b.dest || reachedOnlyNamed(m)) {
		if b.wildcard || b.subscribesTo(sent.Name) {
			return sent
		}
	} else {
		names = b.topicsOf(m)
	}
	switch {
	case !b.wildcard && (len(names) == 0 || slices.Contains(names, b.dest.Name)):
		return b.dest
	case len(names) == 0: // the rules have changed since a message without a record was sent
		return sent
	case strings.HasPrefix(b.durable.Name, bridgePrefix):
		return message.Topics(strings.Join(names, ","))
	case sent.Kind == message.Topic && slices.Contains(names, sent.Name):
		return sent
	}
	return message.Destination{Kind: message.Topic, Name: names[0]}
}
