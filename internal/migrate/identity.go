package migrate

import (
	"context"
	"fmt"
	"hash/maphash"
	"regexp"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// messageKey returns the key that identifies a message in batch records and in the merge of
// subscriptions. The key is the broker's internal identity of the message and not the JMSMessageID,
// because an AMQP sender may give several messages the same JMSMessageID.
func messageKey(d *wire.MessageDispatch) string { return d.Message.MessageID.Untagged().Identity() }

// copyKey is messageKey with the topic, because a subscription can hold one copy of a message for each of its topics.
// A stored record may have only the messageKey.
func copyKey(d *wire.MessageDispatch) string {
	if d.Destination == nil {
		return messageKey(d)
	}
	return messageKey(d) + topicSeparator + d.Destination.Name
}

// maxHistory limits the number of entries in a history.
const maxHistory = 1 << 20

// A history holds the identities of the messages that this migration run has sent. It keeps
// at least the latest maxHistory/2 identities.
type history struct {
	seed         maphash.Seed
	newer, older map[uint64]bool // true if the new broker has stored the message
}

func (h *history) key(queue *wire.Destination, m *wire.Message) uint64 {
	if h.newer == nil {
		h.seed, h.newer = maphash.MakeSeed(), map[uint64]bool{}
	}
	return maphash.String(h.seed, queue.Name+" "+m.MessageID.Untagged().Identity())
}

func (h *history) has(queue *wire.Destination, m *wire.Message) bool {
	k := h.key(queue, m)
	_, newer := h.newer[k]
	_, older := h.older[k]
	return newer || older
}

// add records a message, and reports whether its identity was sent from the queue before.
func (h *history) add(queue *wire.Destination, m *wire.Message) (repeated bool) {
	repeated = h.has(queue, m)
	if len(h.newer) >= maxHistory/2 {
		h.older, h.newer = h.newer, map[uint64]bool{}
	}
	h.newer[h.key(queue, m)] = h.moved(queue, m)
	return repeated
}

// markMoved records that the new broker has stored a message that was earlier passed to add.
func (h *history) markMoved(queue *wire.Destination, m *wire.Message) {
	k := h.key(queue, m)
	h.newer[k] = true
}

// moved reports whether the new broker has stored a message. It returns false for a message of a
// refused batch.
func (h *history) moved(queue *wire.Destination, m *wire.Message) bool {
	k := h.key(queue, m)
	return h.newer[k] || h.older[k]
}

// setMessageID sets the identifier that the message has at the new broker.
//
// At a Quorate broker the message gets a new identity and keeps its JMSMessageID. ActiveMQ receives
// the original identifier, because its STOMP clients cannot acknowledge any other. If ActiveMQ's
// duplicate detection may still have that identifier, ActiveMQ would discard the message, so the
// message gets a new identifier.
func (w *writer) setMessageID(m *wire.Message) error {
	known := w.history != nil && w.history.add(w.queue, m)
	if w.conn.isQuorate() {
		if known {
			w.renewIdentity(m)
		}
		m.MessageID = migratedID(m.MessageID, w.conn.ID().Value+" "+m.Destination.Name)
		return nil
	}
	known = known || w.mayBeDuplicate(m)
	if m.MessageID = m.MessageID.Untagged(); known {
		w.renewIdentity(m)
	}
	if m.MessageID.IsCopy() {
		return m.ShowIdentity()
	}
	return nil
}

// migratedMark ends the tag of a migrated message. Other tags have no capital letter.
const migratedMark = "M"

// splitTag splits the connection id of a tagged identity at the end of the tag.
func splitTag(id *wire.MessageID) (tag, rest string) {
	rest = "-" + id.Untagged().ProducerID.ConnectionID
	return strings.TrimSuffix(id.ProducerID.ConnectionID, rest), rest
}

// migratedID is id.Tagged(route) with the migratedMark.
func migratedID(id *wire.MessageID, route string) *wire.MessageID {
	id = id.Tagged(route)
	tag, rest := splitTag(id)
	id.ProducerID.ConnectionID = tag + migratedMark + rest
	return id
}

// mayBeShared reports whether another message may have the untagged identity. Quorate tags a copy, and an id that
// belongs to another connection. A stored message can also have the id that its sender chose as its identity.
func mayBeShared(id *wire.MessageID) bool {
	if id.Untagged() == id {
		return id.ProducerSequenceID == 0 && id.TextView != ""
	}
	tag, _ := splitTag(id)
	return !strings.HasSuffix(tag, migratedMark)
}

// renewIdentity gives a message a new identity and keeps its JMSMessageID.
func (w *writer) renewIdentity(m *wire.Message) {
	shown := m.MessageID.String()
	w.conn.assignID(m).MessageID.TextView = shown
	if w.history != nil { // only the new broker can return this identity
		w.history.add(w.queue, m)
		w.history.markMoved(w.queue, m)
	}
}

// mayBeDuplicate reports whether a broker's duplicate detection may still have the identity of a
// message, and would therefore discard it. An ActiveMQ queue forgets a message that a bridge or a
// migration has consumed. An ActiveMQ topic does not, and neither does Quorate.
func (w *writer) mayBeDuplicate(m *wire.Message) bool {
	if w.subscribed || mayBeShared(m.MessageID) { // an earlier run may have sent another message with this identity
		return true
	}
	if len(w.copies) > 0 { // the queues that receive copies have their own message with this identity, which can arrive at any time
		return true
	}
	tagged := m.MessageID.Untagged() != m.MessageID
	if w.remembered { // only a migration or a bridge brings a message to both brokers
		return tagged || w.unmarked || w.resent || len(m.BrokerPath) > 0
	}
	return w.queue != nil && (w.unmarked && !tagged || len(m.BrokerPath) > 0) // a bridge may forward it again, to a broker that remembers it
}

// warnOfReusedIDs warns of the duplicates that mayBeDuplicate cannot detect in a rollback.
func (m *mover) warnOfReusedIDs() {
	if m.from.isQuorate() && !m.to.isQuorate() {
		m.warnOnce("ActiveMQ can discard a message whose id it has received before this run: if a custom OpenWire client reuses message ids, consume its messages at Quorate")
	}
}

// pathContains reports whether a broker path contains the broker of a connection.
func pathContains(path []*wire.BrokerID, conn *connection) bool {
	id := conn.Broker().BrokerID
	return id != nil && slices.ContainsFunc(path, func(b *wire.BrokerID) bool { return b != nil && *b == *id })
}

// taggedQueue is an empty queue that serves as a marker at a Quorate broker. If it exists, every
// message ever moved to that broker has a tagged identity (see wire.MessageID.Tagged). If a broker
// has the queue Records but no taggedQueue, it may hold moved messages without tags.
var taggedQueue = &wire.Destination{Kind: wire.TypeQueue, Name: Records + ".Tagged"}

// markTagged creates taggedQueue before the first migration to a Quorate broker.
func (conn *connection) markTagged(ctx context.Context) error {
	if !conn.isQuorate() {
		return nil
	}
	state, err := conn.readAdvisories(ctx)
	if err != nil || state.destinations[*recordQueue] {
		return err
	}
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: taggedQueue})
	if err != nil {
		return fmt.Errorf("create the queue %s at %s: %w", taggedQueue.Name, conn, err)
	}
	return r.close(ctx)
}

// earlyVersion matches ActiveMQ 5.15.0 to 5.15.3.
var earlyVersion = regexp.MustCompile(`^5\.15\.[0-3]$`)

// jobIDIsMessageID reports whether the broker is known to use the id of a scheduled message as its job id. ActiveMQ
// 5.15.8 and later append their own counter to the producer's id, so a job id can equal the id of another message.
// The counter restarts with the broker.
func (conn *connection) jobIDIsMessageID() bool {
	return !conn.isQuorate() && earlyVersion.MatchString(conn.Offered().ProviderVersion)
}

// generatedJobID matches the unique job ids that Quorate generates, and ActiveMQ for the repetitions of a cron job.
var generatedJobID = regexp.MustCompile(`^ID:job-|-\d+:\d+$`)

// scheduledID returns the message id of a scheduled message at the new broker. If the job id is the
// message's original id (see jobIDIsMessageID), scheduledID returns the job id. Otherwise it
// returns the id that the message has in the staging queue [Waiting].
func scheduledID(job string, waiting *wire.MessageID) *wire.MessageID {
	id := &wire.MessageID{ProducerID: waiting.ProducerID, ProducerSequenceID: waiting.ProducerSequenceID}
	if !strings.HasPrefix(job, "ID:") {
		return id
	}
	if producer, sequence, ok := wire.ParseMessageID(job); ok {
		return &wire.MessageID{ProducerID: &producer, ProducerSequenceID: sequence}
	}
	if !generatedJobID.MatchString(job) {
		id.TextView = job // an AMQP sender chose this id
	}
	return id
}
