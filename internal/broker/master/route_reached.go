package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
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
	if c.Blank |= message.ReachedKnown; len(names) == 0 || len(names) == 1 && c.Destination == message.Topics(names[0]) || slices.Equal(names, namedTopics(m)) {
		return &c
	}
	return c.With(message.ReachedProperty, strings.Join(names, ","))
}

// withoutReached returns m without a record, and without a sender's imitation of one.
func withoutReached(m *message.Message) *message.Message {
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
	if len(names) > fewTopics && len(boxes) > 0 && size > maxRecordBytes/len(boxes) && !slices.Equal(names, namedTopics(m)) {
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
			return broker.Errorf(broker.KindResourceLimit, op, "%v: message header is %d bytes with the names of its topics, the limit is %d", store.ErrTooLarge, n, store.MaxHeader)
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

// lateTopics holds the topics of the copies that earlier backfills have made. Such a copy has a later log entry than
// its original, and a backfill skips it as a duplicate. The dry run therefore collects these topics in advance.
type lateTopics struct {
	first map[[16]byte]firstCopy // by keyDigest; only during the dry run
	names map[[16]byte][]string  // by contentDigest
	bytes int                    // memory of names
}

type firstCopy struct {
	entry  wal.Index
	topics [8]byte // digest of the recorded topics that the new subscription has
}

// maxLateBytes limits lateTopics.bytes.
const maxLateBytes = 64 << 20

// collectLate adds the topics of a stored message to f.late, if a copy in an earlier log entry may lack them.
func (f *backfill) collectLate(from *mailbox, st *store.Stored, m *message.Message) error {
	const overhead = 64 // a map entry and a string header
	l := f.late
	if l == nil || m.Key() == "" || m.Blank&message.ReachedKnown == 0 {
		return nil
	}
	key, names := keyDigest(m), f.box.topicsOf(m)
	first, repeated := l.first[key]
	if repeated && first.entry == st.Index {
		return nil
	}
	if repeated && !from.wildcard && len(from.topicsOf(m)) == 0 {
		names = append(names, from.dest.Name)
	}
	digest := backfillDigest([]byte(strings.Join(names, ",")))
	if !repeated && len(l.first) < backfillDigests {
		put(&l.first, key, firstCopy{st.Index, [8]byte(digest[:])})
	}
	if !repeated || first.topics == [8]byte(digest[:]) {
		return nil
	}
	if found, err := f.loadBody(from, st, m); !found {
		return err
	}
	content := contentDigest(m)
	for _, name := range names {
		if !slices.Contains(l.names[content], name) {
			put(&l.names, content, append(l.names[content], strings.Clone(name)))
			l.bytes += len(name) + overhead
		}
	}
	if l.bytes > maxLateBytes {
		return broker.Errorf(broker.KindResourceLimit, "subscribe", "the topic names of the earlier messages exceed %d bytes: subscribe to fewer topics, or not retroactively", maxLateBytes)
	}
	return nil
}

// recorded returns the message m of the first cursor and its header, with a record of the topics that the new
// subscription needs. Other subscriptions that hold the message supply the topics that a wide fan-out has omitted.
func (f *backfill) recorded(m *message.Message, header []byte) (*message.Message, []byte, error) {
	if !f.box.wildcard {
		return m, header, nil
	}
	first, names := f.cursors[0], f.box.topicsOf(m)
	if m.Blank&message.ReachedKnown == 0 && len(first.from.topicsOf(m)) == 0 { // the rules have changed
		names = []string{first.from.destination(m).Name}
	}
	listed, st := len(names), &first.page[0]
	for _, c := range f.cursors.at(st.Index) {
		if name := c.from.dest.Name; !c.from.wildcard && !slices.Contains(names, name) && len(c.from.topicsOf(m)) == 0 {
			if holds, err := f.holds(c, st); err != nil {
				return nil, nil, err
			} else if holds {
				names = append(names, name)
			}
		}
	}
	if f.late != nil && f.late.names != nil {
		for _, name := range f.late.names[contentDigest(m)] {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > listed || m.Blank&message.ReachedKnown == 0 {
		slices.Sort(names[listed:])
		c := withReached(m, names...)
		if h := c.AppendHeader(nil); len(h) <= store.MaxHeader {
			return c, h, nil
		} else if len(names) > listed {
			return nil, nil, broker.Errorf(broker.KindResourceLimit, "subscribe", "the header of an earlier message exceeds %d bytes with the names of its topics: subscribe to fewer topics, or not retroactively", store.MaxHeader)
		}
	}
	return m, header, nil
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
func (ms *master) reachedTopics(m *message.Message) (names []string) {
	if reachedOnlyNamed(m) {
		return namedTopics(m)
	}
	if m.Blank&message.ReachedKnown != 0 {
		return message.ReachedTopics(textProperty(m, message.ReachedProperty))
	}
	if rt, err := ms.plannedRoute(m.Destination); err == nil {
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
	return b.subscribedAmong(b.shard.master.reachedTopics(m))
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
	return message.Topics(strings.Join(message.DeliveredTopics(names, sent.Name, b.ofBridge()), ","))
}
