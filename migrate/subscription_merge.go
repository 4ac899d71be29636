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
	s       *Subscription
	filter  filter
	r       *reader // at the old broker
	to      *link   // under its client id
	there   bool    // it exists at the new broker
	removed bool    // it existed at the new broker before clear
	ahead   []*wire.MessageDispatch
	taken   int // of ahead, by the present batch
}

// head returns the next message of the stream, or nil.
func (s *stream) head() *wire.MessageDispatch {
	if s.taken == len(s.ahead) {
		return nil
	}
	return s.ahead[s.taken]
}

// together moves subscriptions that may want the same messages. If one of them cannot move, none does:
// it would get the messages of the others at the new broker.
func (m *mover) together(ctx context.Context, all []*Subscription) error {
	clients := map[string][2]*link{} // a client id has one connection at each broker
	var streams []*stream
	defer func() {
		for _, s := range streams {
			_ = s.r.close(ctx) // if it fails, the connection is gone with all that it had
		}
		for _, links := range clients {
			links[0].leave()
			links[1].leave()
		}
	}()
	for _, one := range all {
		s, err := m.stream(ctx, one, clients)
		if err != nil {
			return m.stay(all, one, err)
		}
		streams = append(streams, s)
	}
	err := m.publish(ctx, streams, common(all))
	for _, s := range streams {
		if err != nil && s.removed && !m.lost() {
			err = errors.Join(err, s.create(ctx))
		}
	}
	return m.stay(all, all[0], err)
}

// stay notes that a set of subscriptions stays because of one of them. It returns errors that end the run.
func (m *mover) stay(all []*Subscription, cause *Subscription, err error) error {
	if fatal := m.goOn(cause.place(), err); fatal != nil || err == nil {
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
	w, err := m.publisher(ctx, streams)
	if err != nil {
		return err
	}
	arrived, left := m.records.ids(func(place string) bool { return strings.HasPrefix(place, topics) })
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
	return m.records.settle(ctx, m.from, slices.DeleteFunc(left, func(r *record) bool { return r.place != place && r.place != topics }))
}

// publisher clears the streams, and returns the writer that publishes their messages at the new broker.
func (m *mover) publisher(ctx context.Context, streams []*stream) (*writer, error) {
	kept, err := m.subscribedThere(ctx)
	if err != nil {
		return nil, err
	}
	w := &writer{link: m.to, path: m.from.path(), unmarked: m.plan.unmarked, published: map[string][]string{}}
	for i := range kept {
		k := &kept[i]
		if n := slices.IndexFunc(streams, func(s *stream) bool { return s.s.Client == k.Client && s.s.Name == k.Name }); n >= 0 {
			if err := streams[n].clear(ctx, k); err != nil {
				return nil, err
			}
			w.subscribed = w.subscribed || streams[n].there
		} else if slices.ContainsFunc(streams, func(s *stream) bool { return wildcard.Overlap(k.Topic, s.s.Topic) }) {
			if w.subscribed = true; !k.ofBridge() { // the broker path keeps messages from a bridge
				w.bystanders = append(w.bystanders, newFilter(k))
			}
		}
	}
	return w, nil
}

// topics begins what records call the place of subscriptions that move together.
const topics = "topics"

// common returns that place. It has the first of their topics, which no other set has.
func common(all []*Subscription) string {
	return topics + " " + slices.MinFunc(all, func(a, b *Subscription) int { return cmp.Compare(a.Topic, b.Topic) }).Topic
}

// stream opens a subscription at the old broker. clients holds the connections to the old and the new broker by client id.
func (m *mover) stream(ctx context.Context, one *Subscription, clients map[string][2]*link) (*stream, error) {
	links, connected := clients[one.Client]
	if !connected {
		from, to, err := m.both(ctx, one)
		if err != nil {
			return nil, err
		}
		links = [2]*link{from, to}
		clients[one.Client] = links
	}
	r, err := one.open(ctx, links[0])
	return &stream{s: one, filter: newFilter(one), r: r, to: links[1]}, err
}

// clear removes the subscription at the new broker, where it is defined as kept, unless it has pending messages.
// It is created again before its first message.
func (s *stream) clear(ctx context.Context, kept *Subscription) error {
	r, err := kept.open(ctx, s.to)
	if err != nil {
		return err
	}
	d, err := r.any(ctx)
	if err != nil {
		return err
	}
	if err := r.close(ctx); err != nil || d != nil {
		s.there = true
		return cmp.Or(err, s.s.sameAs(kept))
	}
	s.removed = true
	return s.to.Ask(ctx, &wire.RemoveSubscriptionInfo{ConnectionID: s.to.ID(), ClientID: s.s.Client, SubscriptionName: s.s.Name})
}

// create has the new broker keep messages for the subscription.
func (s *stream) create(ctx context.Context) error {
	if s.there {
		return nil
	}
	r, err := s.s.open(ctx, s.to)
	if err != nil {
		return err
	}
	s.there = true
	return r.close(ctx)
}

// fill sees to it that each stream knows what comes next, and reports whether anything does.
func (m *mover) fill(ctx context.Context, streams []*stream) (more bool, err error) {
	for _, s := range streams {
		for d := s.r.ready(); d != nil; d = s.r.ready() {
			s.ahead = append(s.ahead, d)
		}
		if len(s.ahead) == 0 {
			b, err := s.r.gather(ctx)
			if err != nil {
				return false, err
			}
			s.ahead = b.all
		}
		more = more || len(s.ahead) > 0
	}
	return more, nil
}

// A merger finds the common order of streams.
type merger struct {
	streams []*stream
	behind  map[string]int // how many streams have a message behind another one
}

func newMerger(streams []*stream) *merger {
	g := &merger{streams, map[string]int{}}
	for _, s := range streams {
		for _, d := range s.ahead[min(1, len(s.ahead)):] {
			g.behind[id(d)]++
		}
	}
	return g
}

// next returns the message that comes first, and the streams that begin with it: none has it behind
// another one, unless priorities have brought the streams into different orders. Of several such
// messages the oldest is taken.
func (g *merger) next() (first *wire.MessageDispatch, of []*stream) {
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
		return cmp.Or(cmp.Compare(g.behind[id(a)], g.behind[id(b)]), cmp.Compare(a.Message.Timestamp, b.Message.Timestamp))
	})
	first = heads[max(slices.IndexFunc(heads, func(d *wire.MessageDispatch) bool { return !g.premature(d) }), 0)]
	for _, s := range g.streams {
		if d := s.head(); d != nil && id(d) == id(first) {
			of = append(of, s)
		}
	}
	return first, of
}

// take goes on behind the message that some streams begin with, and reports whether one of them
// has to be filled.
func (g *merger) take(of []*stream) (dry bool) {
	for _, s := range of {
		if s.taken++; s.taken == len(s.ahead) {
			dry = true
		} else {
			g.behind[id(s.ahead[s.taken])]--
		}
	}
	return dry
}

// merge moves the next messages, until a stream has to be filled or comes into being.
func (m *mover) merge(ctx context.Context, w *writer, streams []*stream, place string, arrived map[string]*record) error {
	b, g := &batch{}, newMerger(streams)
	var lines strings.Builder
	for dry := false; !dry && !b.full(); {
		d, of := g.next()
		if d == nil {
			break
		}
		if arrived[id(d)] == nil && len(w.published[id(d)]) == 0 && !m.opt.AllowCopies {
			if err := g.checkAudience(d, of, w.bystanders); err != nil && w.doubted == id(d) {
				return err
			} else if err != nil { // a new message may not have reached all streams yet: fill them once more
				w.doubted = id(d)
				break
			}
		}
		if slices.ContainsFunc(of, func(s *stream) bool { return !s.there }) {
			if len(b.all) > 0 {
				break // what came before is not for the new one
			}
			for _, s := range of {
				if err := s.create(ctx); err != nil {
					return err
				}
			}
		}
		for _, name := range w.published[id(d)] {
			if one := arrived[id(d)+topicMark+name]; one != nil {
				one.known = true
			}
		}
		if one := arrived[id(d)]; one != nil {
			one.known = true
		} else if one := w.unpublished(d, of, g.behind[id(d)] > 0); one != nil {
			b.add(one)
			lines.WriteString(recordLines(one))
		}
		dry = g.take(of)
	}
	return m.deliver(ctx, w, streams, b, &record{name: newName(), from: m.from.String(), place: place, messages: len(b.all), ids: lines.String()})
}

// deliver publishes a batch, and acknowledges it at the old broker.
func (m *mover) deliver(ctx context.Context, w *writer, streams []*stream, b *batch, sent *record) error {
	if len(b.all) > 0 {
		if err := m.checkFanOut(ctx, w, b.all); err != nil {
			return err
		}
		if err := w.write(ctx, b.all, sent); err != nil {
			return err
		}
	}
	if err := m.at("sent"); err != nil {
		return err
	}
	if err := m.removeCopies(ctx, sent.copies); err != nil {
		return err
	}
	for _, s := range streams {
		m.arrived += s.taken
		if err := m.done(ctx, s); err != nil {
			return err
		}
	}
	if len(b.all) == 0 {
		return nil
	}
	return m.records.end(ctx, sent.name)
}

// topicMark separates a message id from a topic in a line of a record. A line without it applies to all topics.
const topicMark = "\x1f"

// recordLines returns one line for each topic that a message is published to.
func recordLines(d *wire.MessageDispatch) (lines string) {
	to := d.Message.Destination
	if to == nil || to.Kind != wire.TypeTopic {
		return id(d) + "\n"
	}
	for name := range strings.SplitSeq(to.Name, ",") {
		lines += id(d) + topicMark + name + "\n"
	}
	return lines
}

// resume notes the topics to which an interrupted migration has published its messages.
func (w *writer) resume(arrived map[string]*record) {
	for line := range arrived {
		if id, name, ok := strings.Cut(line, topicMark); ok {
			w.published[id] = append(w.published[id], name)
		}
	}
}

// unpublished addresses a message to the topics on which the streams received it, except those that it was already published to.
// It returns nil if no topic is left. The copies of a message that was sent to several topics share one identity.
// again says that a stream has the message once more.
func (w *writer) unpublished(d *wire.MessageDispatch, of []*stream, again bool) *wire.MessageDispatch {
	all := w.published[id(d)]
	before := len(all)
	for _, s := range of {
		one := s.ahead[s.taken]
		to := cmp.Or(one.Message.Destination, one.Destination)
		if to == nil || to.Kind != wire.TypeTopic {
			return d
		}
		for name := range strings.SplitSeq(to.Name, ",") {
			if !slices.Contains(all, name) {
				all = append(all, name)
			}
		}
	}
	if again || before > 0 {
		w.published[id(d)] = all
	}
	if len(all) == before {
		return nil
	}
	one, m := *d, *d.Message
	one.Message, m.Destination = &m, &wire.Destination{Kind: wire.TypeTopic, Name: strings.Join(all[before:], ",")}
	return &one
}

// done acknowledges what a stream has given to the batch.
func (m *mover) done(ctx context.Context, s *stream) error {
	if s.taken == 0 {
		return nil
	}
	b := &batch{}
	for _, d := range s.ahead[:s.taken] {
		b.add(d)
	}
	if err := s.r.consume(ctx, b.all); err != nil {
		return err
	}
	s.ahead, s.taken = s.ahead[s.taken:], 0
	m.count(s.s.place(), len(b.all), b.bytes)
	return m.at("committed")
}
