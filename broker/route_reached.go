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

// Each copy stores the record. It is abridged if it has more than fewTopics, and its copies exceed maxRecordBytes together.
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
	return slices.ContainsFunc(boxes, func(b *mailbox) bool { return b.durable != nil }) ||
		len(topics) > 1 && slices.ContainsFunc(topics, func(t topicTarget) bool { return t.topic.retroactive.Load() != nil })
}

// recordedFor returns m with a record of its topics.
func recordedFor(boxes []*mailbox, m *message.Message, topics []topicTarget) *message.Message {
	names, size := make([]string, 0, fewTopics), 0
	for _, t := range topics {
		if d := t.topic.dest; d.Kind == message.Topic {
			names, size = append(names, d.Name), size+len(d.Name)+1
		}
	}
	wide := len(names) > fewTopics && size > maxRecordBytes/max(len(boxes), 1)
	if (wide || len(names) == 0) && !slices.Equal(names, namedTopics(m)) {
		return withReached(m).With(reached.Property, reached.Abridge(names, essentialTopics(boxes, m, names)))
	}
	return withReached(m, names...)
}

// essentialTopics returns the topics that an abridged record lists: those that are delivered to bridges, and to
// the first few other wildcard subscriptions. A subscription to one topic needs none.
func essentialTopics(boxes []*mailbox, m *message.Message, all []string) []string {
	kept, patterns := map[string]bool{}, map[message.Destination]bool{}
	for _, b := range boxes {
		if !b.wildcard {
			continue
		}
		if !b.ofBridge() {
			if patterns[b.dest] || len(patterns) == fewTopics {
				continue
			}
			patterns[b.dest] = true
		}
		for _, name := range reached.Delivered(b.subscribedAmong(all), m.Destination.Name, b.ofBridge()) {
			kept[name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !kept[name] })
}

// recordTopics is the last step of routing.
func (s *outgoing) recordTopics(op string) error {
	if s.needsVolatileTarget() || needsRecord(s.boxes, s.topics) {
		s.msg = recordedFor(s.boxes, s.msg, s.topics)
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
		b.letter = recordedFor(b.to.boxes, b.letter, topics)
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
	if _, digest := reached.Parse(textProperty(m, reached.Property)); !b.wildcard || m.Blank&reached.Known != 0 && digest == "" {
		return m, header
	}
	names := b.topicsOf(m)
	if len(from.topicsOf(m)) == 0 { // the rules have changed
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

// reachedTopics returns the topics that a message has reached, possibly with repetitions. The current rules complete an
// abridged record only if they lead to the same topics. Without a record, as in a message that release 0.3 has stored, they decide.
func (r *master) reachedTopics(m *message.Message) (names []string, complete bool) {
	if reachedOnlyNamed(m) {
		return namedTopics(m), true
	}
	var digest string
	if m.Blank&reached.Known != 0 {
		if names, digest = reached.Parse(textProperty(m, reached.Property)); digest == "" {
			return names, true
		}
	}
	var planned []string
	if rt, err := r.plannedRoute(m.Destination); err == nil {
		for _, l := range rt.toTopics {
			if l.takes(m) {
				planned = append(planned, l.to.Name)
			}
		}
	}
	if digest == "" || digest == reached.Digest(planned) {
		return planned, true
	}
	return names, false
}

// topicsOf returns the known topics through which a message has reached a durable subscription.
func (b *mailbox) topicsOf(m *message.Message) []string {
	all, _ := b.shard.r.reachedTopics(m)
	return b.subscribedAmong(all)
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
	case len(names) == 0: // the rules have changed, and the record is missing or abridged
		return sent
	}
	return message.Topics(strings.Join(reached.Delivered(names, sent.Name, b.ofBridge()), ","))
}
