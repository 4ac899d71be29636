package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/openwire/wire"
)

// ActiveMQ cannot be given a message for one durable subscription: all that exist for its topic get
// it. So the subscriptions of a topic move to it together, message by message in their common order,
// and each of them is created there right before the first message that is its own. From then on
// it wants what the others want, or its selector says otherwise there as it did here.

// A stream is a durable subscription that moves together with others.
type stream struct {
	sub     *Subscription
	filter  filter
	source  *consumer   // at the old broker
	to      *connection // under its client id
	exists  bool        // it exists at the new broker
	removed bool        // it existed at the new broker before clear
	pending []*wire.MessageDispatch
	taken   int // of ahead, by the present batch
}

// head returns the next message of the stream, or nil.
func (s *stream) head() *wire.MessageDispatch {
	if s.taken == len(s.pending) {
		return nil
	}
	return s.pending[s.taken]
}

// together moves subscriptions that may want the same messages. If one of them cannot move, none does:
// it would get the messages of the others at the new broker.
func (m *mover) moveTogether(ctx context.Context, all []*Subscription) error {
	clients := map[string][2]*connection{} // a client id has one connection at each broker
	var streams []*stream
	defer func() {
		for _, s := range streams {
			_ = s.source.close(ctx) // if it fails, the connection is gone with all that it had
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
		streams = append(streams, s)
	}
	err := m.publish(ctx, streams, groupPlace(all))
	for _, s := range streams {
		if err != nil && s.removed && !m.connectionLost() {
			err = errors.Join(err, s.create(ctx))
		}
	}
	return m.recordGroupRefusal(all, all[0], err)
}

// stay notes that a set of subscriptions stays because of one of them. It returns errors that end the run.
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
	arrived, left := m.records.ids(func(place string) bool { return strings.HasPrefix(place, groupPrefix) })
	w.resume(arrived)
	for {
		more, err := m.fill(ctx, streams)
		if err != nil {
			return err
		}
		if !more {
			break
		}
		if err := m.merge(ctx, w, streams, place, arrived); err != nil {
			return err
		}
	}
	for _, s := range streams {
		if err := s.create(ctx); err != nil {
			return err
		}
	}
	return m.records.deleteFinished(ctx, m.from, slices.DeleteFunc(left, func(r *record) bool { return r.place != place && r.place != groupPrefix }))
}

// publisher clears the streams, and returns the writer that publishes their messages at the new broker.
func (m *mover) newPublisher(ctx context.Context, streams []*stream) (*writer, error) {
	existing, err := m.targetSubscriptions(ctx)
	if err != nil {
		return nil, err
	}
	w := &writer{conn: m.to, path: m.from.brokerPath(), unmarked: m.plan.unmarked, published: map[string][]string{}}
	for i := range existing {
		k := &existing[i]
		if n := slices.IndexFunc(streams, func(s *stream) bool { return s.sub.Client == k.Client && s.sub.Name == k.Name }); n >= 0 {
			if err := streams[n].removeIfEmpty(ctx, k); err != nil {
				return nil, err
			}
			w.subscribed = w.subscribed || streams[n].exists
		} else if slices.ContainsFunc(streams, func(s *stream) bool { return wildcard.Overlap(k.Topic, s.sub.Topic) }) {
			if w.subscribed = true; !k.isBridge() { // the broker path keeps messages from a bridge
				w.otherSubscriptions = append(w.otherSubscriptions, newFilter(k))
			}
		}
	}
	return w, nil
}

// topics begins what records call the place of subscriptions that move together.
const groupPrefix = "topics"

// common returns that place. It has the first of their topics, which no other set has.
func groupPlace(all []*Subscription) string {
	return groupPrefix + " " + slices.MinFunc(all, func(a, b *Subscription) int { return cmp.Compare(a.Topic, b.Topic) }).Topic
}

// stream opens a subscription at the old broker. clients holds the connections to the old and the new broker by client id.
func (m *mover) openStream(ctx context.Context, sub *Subscription, clients map[string][2]*connection) (*stream, error) {
	conns, connected := clients[sub.Client]
	if !connected {
		from, to, err := m.connectBoth(ctx, sub)
		if err != nil {
			return nil, err
		}
		conns = [2]*connection{from, to}
		clients[sub.Client] = conns
	}
	r, err := sub.open(ctx, conns[0])
	return &stream{sub: sub, filter: newFilter(sub), source: r, to: conns[1]}, err
}

// clear removes the subscription at the new broker, where it is defined as kept, unless it has pending messages.
// It is created again before its first message.
func (s *stream) removeIfEmpty(ctx context.Context, existing *Subscription) error {
	r, err := existing.open(ctx, s.to)
	if err != nil {
		return err
	}
	d, err := r.any(ctx)
	if err != nil {
		return err
	}
	if err := r.close(ctx); err != nil || d != nil {
		s.exists = true
		return cmp.Or(err, s.sub.checkSameDefinition(existing))
	}
	s.removed = true
	return s.to.Ask(ctx, &wire.RemoveSubscriptionInfo{ConnectionID: s.to.ID(), ClientID: s.sub.Client, SubscriptionName: s.sub.Name})
}

// create has the new broker keep messages for the subscription.
func (s *stream) create(ctx context.Context) error {
	if s.exists {
		return nil
	}
	r, err := s.sub.open(ctx, s.to)
	if err != nil {
		return err
	}
	s.exists = true
	return r.close(ctx)
}

// fill sees to it that each stream knows what comes next, and reports whether anything does.
func (m *mover) fill(ctx context.Context, streams []*stream) (more bool, err error) {
	for _, s := range streams {
		for d := s.source.poll(); d != nil; d = s.source.poll() {
			s.pending = append(s.pending, d)
		}
		if len(s.pending) == 0 {
			b, err := s.source.nextBatch(ctx)
			if err != nil {
				return false, err
			}
			s.pending = b.messages
		}
		more = more || len(s.pending) > 0
	}
	return more, nil
}

// A merger finds the common order of streams.
type merger struct {
	streams    []*stream
	laterCount map[string]int // how many streams have a message behind another one
}

func newMerger(streams []*stream) *merger {
	g := &merger{streams, map[string]int{}}
	for _, s := range streams {
		for _, d := range s.pending[min(1, len(s.pending)):] {
			g.laterCount[messageKey(d)]++
		}
	}
	return g
}

// next returns the message that comes first, and the streams that begin with it: none has it behind
// another one, unless priorities have brought the streams into different orders. Of several such
// messages the oldest is taken.
func (g *merger) next() (first *wire.MessageDispatch, leading []*stream) {
	var heads []*wire.MessageDispatch
	for _, s := range g.streams {
		if d := s.head(); d != nil {
			heads = append(heads, d)
		}
	}
	if len(heads) == 0 {
		return nil, nil
	}
	slices.SortStableFunc(heads, func(a, b *wire.MessageDispatch) int {
		return cmp.Or(cmp.Compare(g.laterCount[messageKey(a)], g.laterCount[messageKey(b)]), cmp.Compare(a.Message.Timestamp, b.Message.Timestamp))
	})
	first = heads[max(slices.IndexFunc(heads, func(d *wire.MessageDispatch) bool { return !g.premature(d) }), 0)]
	for _, s := range g.streams {
		if d := s.head(); d != nil && messageKey(d) == messageKey(first) {
			leading = append(leading, s)
		}
	}
	return first, leading
}

// take goes on behind the message that some streams begin with, and reports whether one of them
// has to be filled.
func (g *merger) advance(leading []*stream) (exhausted bool) {
	for _, s := range leading {
		if s.taken++; s.taken == len(s.pending) {
			exhausted = true
		} else {
			g.laterCount[messageKey(s.pending[s.taken])]--
		}
	}
	return exhausted
}

// merge moves the next messages, until a stream has to be filled or comes into being.
func (m *mover) merge(ctx context.Context, w *writer, streams []*stream, place string, arrived map[string]*record) error {
	b, g := &batch{}, newMerger(streams)
	var lines strings.Builder
	for exhausted := false; !exhausted && !b.full(); {
		d, leading := g.next()
		if d == nil {
			break
		}
		if arrived[messageKey(d)] == nil && len(w.published[messageKey(d)]) == 0 && !m.opt.AllowCopies {
			if err := g.checkRecipients(d, leading, w.otherSubscriptions); err != nil && w.recheckedID == messageKey(d) {
				return err
			} else if err != nil { // a new message may not have reached all streams yet: fill them once more
				w.recheckedID = messageKey(d)
				break
			}
		}
		if slices.ContainsFunc(leading, func(s *stream) bool { return !s.exists }) {
			if len(b.messages) > 0 {
				break // what came before is not for the new one
			}
			for _, s := range leading {
				if err := s.create(ctx); err != nil {
					return err
				}
			}
		}
		for _, name := range w.published[messageKey(d)] {
			if entry := arrived[messageKey(d)+topicSeparator+name]; entry != nil {
				entry.matched = true
			}
		}
		if entry := arrived[messageKey(d)]; entry != nil {
			entry.matched = true
		} else if entry := w.unpublished(d, leading, g.laterCount[messageKey(d)] > 0); entry != nil {
			b.add(entry)
			lines.WriteString(recordLines(entry))
		}
		exhausted = g.advance(leading)
	}
	return m.deliver(ctx, w, streams, b, &record{name: newBatchName(), from: m.from.String(), place: place, messages: len(b.messages), ids: lines.String()})
}

// deliver publishes a batch, and acknowledges it at the old broker.
func (m *mover) deliver(ctx context.Context, w *writer, streams []*stream, b *batch, sent *record) error {
	if len(b.messages) > 0 {
		if err := m.checkFanOut(ctx, w, b.messages); err != nil {
			return err
		}
		if err := w.write(ctx, b.messages, sent); err != nil {
			return err
		}
	}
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
	if len(b.messages) == 0 {
		return nil
	}
	return m.records.deleteNew(ctx, sent.name)
}

// topicMark separates a message id from a topic in a line of a record. A line without it applies to all topics.
const topicSeparator = "\x1f"

// recordLines returns one line for each topic that a message is published to.
func recordLines(d *wire.MessageDispatch) (lines string) {
	to := d.Message.Destination
	if to == nil || to.Kind != wire.TypeTopic {
		return messageKey(d) + "\n"
	}
	for name := range strings.SplitSeq(to.Name, ",") {
		lines += messageKey(d) + topicSeparator + name + "\n"
	}
	return lines
}

// resume notes the topics to which an interrupted migration has published its messages.
func (w *writer) resume(arrived map[string]*record) {
	for line := range arrived {
		if id, name, ok := strings.Cut(line, topicSeparator); ok {
			w.published[id] = append(w.published[id], name)
		}
	}
}

// unpublished addresses a message to the topics on which the streams received it, except those that it was already published to.
// It returns nil if no topic is left. The copies of a message that was sent to several topics share one identity.
// again says that a stream has the message once more.
func (w *writer) unpublished(d *wire.MessageDispatch, leading []*stream, repeated bool) *wire.MessageDispatch {
	all := w.published[messageKey(d)]
	before := len(all)
	for _, s := range leading {
		dispatch := s.pending[s.taken]
		to := cmp.Or(dispatch.Message.Destination, dispatch.Destination)
		if to == nil || to.Kind != wire.TypeTopic {
			return d
		}
		for name := range strings.SplitSeq(to.Name, ",") {
			if !slices.Contains(all, name) {
				all = append(all, name)
			}
		}
	}
	if repeated || before > 0 {
		w.published[messageKey(d)] = all
	}
	if len(all) == before {
		return nil
	}
	dispatch, m := *d, *d.Message
	dispatch.Message, m.Destination = &m, &wire.Destination{Kind: wire.TypeTopic, Name: strings.Join(all[before:], ",")}
	return &dispatch
}

// done acknowledges what a stream has given to the batch.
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
	s.pending, s.taken = s.pending[s.taken:], 0
	m.count(s.sub.place(), len(b.messages), b.bytes)
	return m.afterStep("committed")
}
