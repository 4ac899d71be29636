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

// Each copy stores the record. A fan-out is wide if its record has more than fewTopics, and the copies exceed maxRecordBytes together.
const (
	fewTopics      = 16
	maxRecordBytes = 32 << 10
)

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

// needsRecord reports whether a durable subscription may get a message, now or from a replay of several topics.
func needsRecord(boxes []*mailbox, topics []topicTarget) bool {
	return slices.ContainsFunc(boxes, func(b *mailbox) bool { return b.durable != nil }) || replaysSeveral(topics)
}

func replaysSeveral(topics []topicTarget) bool {
	return len(topics) > 1 && slices.ContainsFunc(topics, func(t topicTarget) bool { return t.topic.retroactive.Load() != nil })
}

// recordedFor returns m with a record of its topics. A wide fan-out gets none if each recipient knows its topic
// without one, and neither a commit nor a replay can add a recipient.
func recordedFor(boxes []*mailbox, m *message.Message, topics []topicTarget, prepared bool) *message.Message {
	names, size := make([]string, 0, fewTopics), 0
	for _, t := range topics {
		if d := t.topic.dest; d.Kind == message.Topic {
			names, size = append(names, d.Name), size+len(d.Name)+1
		}
	}
	wide := len(names) > fewTopics && size > maxRecordBytes/max(len(boxes), 1)
	switch {
	case wide && !prepared && !slices.ContainsFunc(boxes, func(b *mailbox) bool { return b.wildcard }) && !replaysSeveral(topics):
		return m
	case len(names) == 0 && len(namedTopics(m)) > 0:
		return withReached(m).With(reached.Property, "")
	}
	return withReached(m, names...)
}

// recordTopics is the last step of routing.
func (s *outgoing) recordTopics(op string) error {
	if s.needsVolatileTarget() || needsRecord(s.boxes, s.topics) {
		s.msg = recordedFor(s.boxes, s.msg, s.topics, s.prepared)
	}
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
	if needsRecord(b.to.boxes, topics) {
		b.letter = recordedFor(b.to.boxes, b.letter, topics, false)
	}
}

// replayed returns a retained or buffered message with a record for the subscription. A bridge gets one copy
// for the message's topic and the topics to which that one has forwarded it.
func (b *mailbox) replayed(m *message.Message) *message.Message {
	if b.durable == nil {
		return m
	}
	if b.ofBridge() && m.Blank&reached.Known != 0 {
		if names := b.topicsOf(m); slices.Contains(names, m.Destination.Name) {
			return withReached(m, names...)
		}
	}
	return withReached(m)
}

// copiedFrom returns a message of another subscription and its header, with a record of the topics that b needs.
func (b *mailbox) copiedFrom(from *mailbox, m *message.Message, header []byte) (*message.Message, []byte) {
	if !b.wildcard || m.Blank&reached.Known != 0 {
		return m, header
	}
	names := b.topicsOf(m)
	if !from.wildcard && !b.ofBridge() || len(from.topicsOf(m)) == 0 { // one certain topic is enough, or the rules have changed
		names = []string{from.destination(m).Name}
	}
	c := withReached(m, names...)
	if h := c.AppendHeader(nil); len(h) <= store.MaxHeader {
		return c, h
	}
	return m, header
}

// importedTopics returns the topics of a message that a migration sends to a durable subscription. Its destination
// names them, unless the old broker had no record.
func (b *mailbox) importedTopics(m *message.Message, unrecorded bool) []string {
	if names := b.subscribedAmong(namedTopics(m)); len(names) > 0 && !unrecorded {
		return names
	}
	return b.topicsOf(withoutReached(m))
}

// reachedTopics returns the topics that a message has reached, possibly with repetitions. Without a record, as in a
// message that release 0.3 has stored, the current rules decide.
func (r *master) reachedTopics(m *message.Message) (names []string) {
	if reachedOnlyNamed(m) {
		return namedTopics(m)
	}
	if m.Blank&reached.Known != 0 {
		return reached.Topics(textProperty(m, reached.Property))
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
	return b.subscribedAmong(b.shard.r.reachedTopics(m))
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
	case len(names) == 0: // the rules have changed, and the record is missing
		return sent
	}
	return message.Topics(strings.Join(reached.Delivered(names, sent.Name, b.ofBridge()), ","))
}
