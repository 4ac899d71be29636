package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
)

// ActiveMQ cannot accept a message for a single durable subscription: every existing subscription
// of the topic receives the message. The subscriptions of a topic therefore move to ActiveMQ
// together, message by message, in the order in which the messages were published. A missing
// subscription is created at ActiveMQ just before its first pending message is published. From then
// on, the subscription needs the same messages as the other subscriptions, except those that its
// selector rejects at both brokers.

// groupPrefetchBytes limits the prefetched messages of all subscriptions that move together.
const groupPrefetchBytes = 4 * prefetchBytes

// moveTogether moves subscriptions that may have messages in common. If one subscription cannot
// move, none is moved, because that subscription would receive the messages of the others at the
// new broker.
func (m *mover) moveTogether(ctx context.Context, all []*Subscription) error {
	clients := map[string][2]*connection{} // a client id has one connection at each broker
	var streams []*stream
	defer func() {
		for _, s := range streams {
			_ = s.source.close(ctx) // an error means that the connection is lost, which closes the consumer too
		}
		for _, conns := range clients {
			conns[0].disconnect()
			conns[1].disconnect()
		}
	}()
	for _, sub := range all {
		s, err := m.openStream(ctx, sub, clients)
		if err != nil {
			return m.recordGroupRefusal(all, sub, err)
		}
		s.source.prefetchLimit = m.from.prefetchShare(len(all))
		streams = append(streams, s)
	}
	err := m.publish(ctx, streams, groupPlace(all))
	for _, s := range streams {
		if err != nil && s.removed && !m.connectionLost() {
			err = errors.Join(err, s.persist(ctx, m.topics))
		}
	}
	return m.recordGroupRefusal(all, all[0], err)
}

// recordGroupRefusal adds all subscriptions of a set to Plan.Left if err is a refusal of the
// subscription cause. It returns only errors that must end the run.
func (m *mover) recordGroupRefusal(all []*Subscription, cause *Subscription, err error) error {
	if fatal := m.recordRefusal(cause.place(), err); fatal != nil || err == nil {
		return fatal
	}
	for _, s := range all {
		if s != cause {
			m.plan.Left = append(m.plan.Left, Left{s.place(), fmt.Sprintf("it can only move together with %s", cause)})
		}
	}
	return nil
}

// publish moves the messages of the streams.
func (m *mover) publish(ctx context.Context, streams []*stream, place string) error {
	if err := m.records.refresh(ctx); err != nil {
		return err
	}
	w, err := m.newPublisher(ctx, streams)
	if err != nil {
		return err
	}
	restored := m.records.filter(func(place string) bool { return strings.HasPrefix(place, groupPrefix) })
	for _, s := range streams {
		s.restoreReceipts(restored)
	}
	if err := preload(ctx, streams); err != nil {
		return err
	}
	for {
		more, err := m.fill(ctx, streams)
		if err != nil {
			return err
		}
		if !more {
			break
		}
		if err := m.merge(ctx, w, streams, place); err != nil {
			return err
		}
	}
	for _, s := range streams {
		if err := s.persist(ctx, m.topics); err != nil {
			return err
		}
	}
	return m.deleteRestored(ctx, restored, streams)
}

// newPublisher looks up the streams' subscriptions at the new broker, and returns the writer
// that publishes their messages there.
func (m *mover) newPublisher(ctx context.Context, streams []*stream) (*writer, error) {
	existing, err := m.targetSubscriptions(ctx)
	if err != nil {
		return nil, err
	}
	w := &writer{conn: m.to, path: m.from.brokerPath(), resent: m.bridged, unmarked: m.plan.unmarked || !m.from.isQuorate()}
	idle, err := m.nothingPending(ctx, streams)
	if err != nil {
		return nil, err
	}
	_, prepared, err := m.to.listPrepared(ctx) // a branch may hold the only message of a subscription
	if err != nil {
		return nil, err
	}
	for i := range existing {
		k := &existing[i]
		if s := streamOf(streams, k); s != nil {
			if err := s.sub.checkSameDefinition(k); err != nil { // the application would discard the moved messages when it reconnects
				return nil, err
			}
			m.warnOfUnreadTopics(k)
			s.found, w.remembered = k, true
			if idle || len(prepared) > 0 {
				s.exists = true
			} else if s.exists, err = s.showsBacklog(ctx); err != nil {
				return nil, err
			} else if s.exists && m.from.isQuorate() {
				m.opt.warn("%s already has a backlog at the new broker. If it exceeds ActiveMQ's memory cache, ActiveMQ can deliver its first message twice and hold back the last", s.sub)
			}
			w.subscribed = w.subscribed || s.exists
		} else if slices.ContainsFunc(streams, func(s *stream) bool { return topicsOverlap(k.Topic, s.sub.Topic) }) {
			if w.subscribed = true; !k.isBridge() { // the broker path prevents a bridge from forwarding the messages
				w.otherSubscriptions = append(w.otherSubscriptions, newFilter(k))
			}
		}
	}
	if err := m.checkWildcards(ctx, streams); err != nil {
		return nil, err
	}
	for _, s := range streams {
		switch {
		case s.found != nil:
		case isList(s.sub.Topic) || s.sub.NoLocal && !s.sub.isMQTT(): // ActiveMQ keeps the spelling of a list, and ignores STOMP's destination options
			return nil, &peer.Refused{Message: fmt.Sprintf("ActiveMQ would discard the messages of the subscription %s if its client defines the list of topics or noLocal differently there: "+
				"let its application subscribe once at the new broker, stop the application, and run this again", s.sub)}
		case !s.sub.isMQTT(): // Quorate stores these spellings like the usual ones
			m.warnOnce("ActiveMQ discards the backlog of a new subscription if its client repeats a part of the topic, as in a,a or a.>.>, " +
				"or sets a STOMP selector without the header \"selector\": correct such a client before it connects")
		}
	}
	return w, nil
}

// nothingPending reports whether the old broker is Quorate and has no message for any stream. This
// is so in the last pass of every run, which must not receive messages at the new broker. ActiveMQ's
// duplicate detection forgets a message that a consumer returns. If the backlog exceeds its cache,
// ActiveMQ can then deliver that message twice and hold back the last message.
func (m *mover) nothingPending(ctx context.Context, streams []*stream) (bool, error) {
	if !m.from.isQuorate() {
		return false, nil
	}
	for _, s := range streams {
		d, err := s.source.pullOne(ctx)
		if err != nil {
			return false, err
		}
		if d != nil {
			return false, s.source.reopen(ctx) // returns the message
		}
	}
	return true, nil
}

// groupPrefix is the prefix of record.place for subscriptions that move together.
const groupPrefix = "topics"

// groupPlace returns the value of record.place for a set of subscriptions that move together. The
// value contains the alphabetically first topic of the set, and is unique because no two sets share
// a topic.
func groupPlace(all []*Subscription) string {
	return groupPrefix + " " + slices.MinFunc(all, func(a, b *Subscription) int { return cmp.Compare(a.Topic, b.Topic) }).Topic
}

// openStream opens a subscription at the old broker. clients holds the connections to the old and
// the new broker by client id.
func (m *mover) openStream(ctx context.Context, sub *Subscription, clients map[string][2]*connection) (*stream, error) {
	if sub.isMQTT() && strings.Contains(sub.Name, smallComma) {
		return nil, &peer.Refused{Message: "ActiveMQ splits an MQTT filter at a comma: let its client consume its messages at the old broker, delete it there, and run this again"}
	}
	if err := m.checkDefinition(sub); err != nil {
		return nil, err
	}
	if sub.isMQTT() {
		if err := m.checkQoS(ctx, sub.Client, sub.Name); err != nil {
			return nil, err
		}
	}
	conns, connected := clients[sub.Client]
	if !connected {
		from, to, err := m.connectBoth(ctx, sub)
		if err != nil {
			return nil, err
		}
		conns = [2]*connection{from, to}
		clients[sub.Client] = conns
	}
	if err := m.opt.checkUnchanged(ctx, sub); err != nil {
		return nil, err
	}
	r, err := sub.open(ctx, conns[0])
	s := newStream(sub)
	s.source, s.to = r, conns[1]
	return s, err
}

// fill reads the next messages of each stream, and reports whether any stream has messages.
func (m *mover) fill(ctx context.Context, streams []*stream) (more bool, err error) {
	for _, s := range streams {
		read := s.readAhead
		if s.exists {
			read = s.read
		}
		if err := read(ctx); err != nil {
			return false, err
		}
		more = more || len(s.pending) > 0
	}
	return more, nil
}

// merge moves one batch of the streams' messages. The batch ends when a stream runs out of buffered
// messages or a subscription must be created.
func (m *mover) merge(ctx context.Context, w *writer, streams []*stream, place string) error {
	b, g := &batch{}, newMerger(streams)
	sent := &record{name: newBatchName(), from: m.from.String(), place: place}
	var lines strings.Builder
	var originals []*wire.MessageDispatch
	for exhausted := false; !exhausted && !b.full(); {
		d, leading := g.next()
		if d == nil {
			break
		}
		needed := slices.ContainsFunc(leading, func(s *stream) bool { return s.needs(s.head()) })
		if first := g.earliest(d); needed && first != d {
			d, leading = first, nil
		}
		key := messageKey(d)
		if err := g.checkSameMessage(d); err != nil {
			return err
		}
		if !needed {
			exhausted = g.advance(leading)
			continue
		}
		receivers, copies := g.receivers(key)
		extra := g.checkRecipients(copies, receivers, w.otherSubscriptions)
		if extra != nil && !m.opt.AllowCopies {
			if w.recheckedID == key {
				return extra
			}
			w.recheckedID = key
			break // a new message may not have reached all streams yet, so fill them and check again
		}
		if len(b.messages) > 0 && slices.ContainsFunc(receivers, func(s *stream) bool { return !s.exists }) {
			break // the new subscription must not receive the earlier messages of the batch
		}
		entry := toAllTopics(copies)
		if err := cmp.Or(checkListed(entry, copies), m.checkTopics(entry, receivers)); err != nil {
			return err
		}
		for _, s := range receivers {
			if err := s.create(ctx); err != nil {
				return err
			}
			s.addReceipts(entry, sent)
		}
		lines.WriteString(recordLines(entry))
		sent.keys, originals = append(sent.keys, key), append(originals, d)
		if repeated := w.published.add(&wire.Destination{}, entry.Message); repeated || extra != nil {
			// A subscription may have this identity from an earlier batch. ActiveMQ would then
			// discard the message as a duplicate, also for the receivers.
			w.renewIdentity(entry.Message)
		}
		b.add(entry)
		exhausted = g.advance(leading)
	}
	if err := m.removeDormant(ctx, w, streams, b); err != nil {
		return err
	}
	sent.messages, sent.ids = len(b.messages), lines.String()+receiverLines(streams)+checksumLine(originals)
	return m.deliver(ctx, w, streams, b, sent)
}

// toAllTopics returns one message that is addressed to the topics of all its copies. A subscription
// that matches several of these topics receives that message once.
func toAllTopics(copies []*wire.MessageDispatch) *wire.MessageDispatch {
	dispatch, m := *copies[0], *copies[0].Message
	dispatch.Message = &m
	var topics []string
	for _, d := range copies {
		for _, name := range topicsOf(d) {
			if !slices.Contains(topics, name) {
				topics = append(topics, name)
			}
		}
	}
	if slices.Contains(topics, "") {
		return &dispatch
	}
	m.Destination = &wire.Destination{Kind: wire.TypeTopic, Name: strings.Join(topics, ",")}
	return &dispatch
}

// checkListed refuses the result of toAllTopics if it lists a topic such as "queue://q", which a broker would read as another destination.
func checkListed(entry *wire.MessageDispatch, copies []*wire.MessageDispatch) error {
	for _, d := range copies {
		names := topicsOf(d)
		if other, err := message.ParseDestination(names[0]); err == nil && other.Name != names[0] && len(names) == 1 && len(topicsOf(entry)) > 1 {
			return &peer.Refused{Message: fmt.Sprintf("message %s has several topics, and ActiveMQ would misread the name %q among them: "+
				"let the applications consume their messages at the old broker, stop them, and run this again", d.Message.MessageID, names[0])}
		}
	}
	return nil
}

// deliver publishes a batch, and acknowledges it at the old broker.
func (m *mover) deliver(ctx context.Context, w *writer, streams []*stream, b *batch, sent *record) error {
	if len(b.messages) > 0 {
		if err := m.checkFanOut(ctx, w, b.messages); err != nil {
			return err
		}
		if err := m.checkSelectors(ctx, w, streams, b.messages, sent); err != nil {
			return err
		}
		if err := attachBatch(ctx, streams, b); err != nil {
			return err
		}
		m.warnOfReusedIDs()
		if err := w.write(ctx, b.messages, sent); err != nil {
			return err
		}
	}
	ctx, done := withBatchGrace(ctx)
	defer done()
	if err := m.afterStep("sent"); err != nil {
		return err
	}
	if err := m.removeCopies(ctx, sent.copies); err != nil {
		return err
	}
	for _, s := range streams {
		m.confirmed += s.taken
		if err := m.acknowledgeStream(ctx, s); err != nil {
			return err
		}
	}
	if len(b.messages) > 0 {
		w.kept = append(w.kept, sent)
	}
	return m.deleteAcknowledged(ctx, w, streams)
}

// acknowledgeStream acknowledges the stream's messages of the current batch at the old broker.
func (m *mover) acknowledgeStream(ctx context.Context, s *stream) error {
	if s.taken == 0 {
		return nil
	}
	b := &batch{}
	for _, d := range s.pending[:s.taken] {
		b.add(d)
	}
	if err := s.source.commitAck(ctx, b.messages); err != nil {
		return err
	}
	s.dropTaken()
	m.countBatch(s.sub.place(), b)
	return m.afterStep("committed")
}
