package migrate

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/quorate/quorate/openwire/wire"
)

// ActiveMQ cannot be given a message for one durable subscription: all that exist for its topic get
// it. So the subscriptions of a topic move to it together, message by message in their common order,
// and each of them is created there right before the first message that is its own. From then on
// it wants what the others want, or its selector says otherwise there as it did here.

// A stream is a durable subscription that moves together with others.
type stream struct {
	s     *Subscription
	r     *reader // at the old broker
	to    *link   // under its client id
	there bool    // it exists at the new broker
	ahead []*wire.MessageDispatch
	taken int // of ahead, by the present batch
}

// together moves subscriptions that may want the same messages. It returns what keeps some of them.
func (m *mover) together(ctx context.Context, all []*Subscription) error {
	var streams []*stream
	defer func() {
		for _, s := range streams {
			s.close(ctx)
		}
	}()
	for _, one := range all {
		s, err := m.stream(ctx, one)
		if err = m.goOn(one.place(), err); err != nil {
			return err
		}
		if s != nil {
			streams = append(streams, s)
		}
	}
	if len(streams) == 0 {
		return nil
	}
	if err := m.records.refresh(ctx); err != nil {
		return err
	}
	w, err := m.publisher(ctx, streams)
	if err != nil {
		return err
	}
	place := common(all)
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
	if len(streams) < len(all) {
		return nil // who is missing may still have what has arrived
	}
	return m.records.settle(ctx, m.from, slices.DeleteFunc(left, func(r *record) bool { return r.place != place && place != topics }))
}

// publisher returns the writer that publishes the messages of the streams at the new broker.
func (m *mover) publisher(ctx context.Context, streams []*stream) (*writer, error) {
	kept, err := (&Options{From: m.opt.To}).durables(ctx, &advised{}) // without those that clear has removed
	subscribed := slices.ContainsFunc(kept, func(k Subscription) bool {
		return slices.ContainsFunc(streams, func(s *stream) bool {
			return k.Topic == s.s.Topic || strings.ContainsAny(k.Topic+s.s.Topic, "*>,")
		})
	})
	return &writer{link: m.to, path: m.from.path(), subscribed: subscribed, unmarked: m.plan.unmarked, published: map[string][]string{}}, err
}

// topics begins what records call the place of subscriptions that move together.
const topics = "topics"

// common returns that place: it has the topic, unless there are several.
func common(all []*Subscription) string {
	if slices.ContainsFunc(all, func(s *Subscription) bool { return s.Topic != all[0].Topic }) {
		return topics
	}
	return topics + " " + all[0].Topic
}

// stream opens a subscription at both sides. At the new one it goes if nothing waits for it, until
// its first message comes.
func (m *mover) stream(ctx context.Context, one *Subscription) (*stream, error) {
	from, to, err := m.both(ctx, one)
	if err != nil {
		return nil, err
	}
	s := &stream{s: one, to: to}
	if s.r, err = one.open(ctx, from); err == nil {
		err = s.clear(ctx)
	}
	if err != nil {
		from.leave()
		to.leave()
		return nil, err
	}
	return s, nil
}

func (s *stream) close(ctx context.Context) {
	_ = s.r.close(ctx) // if it fails, the connection is gone with all that it had
	s.r.link.leave()
	s.to.leave()
}

func (s *stream) clear(ctx context.Context) error {
	r, err := s.s.open(ctx, s.to)
	if err != nil {
		return err
	}
	d, err := r.any(ctx)
	if err != nil {
		return err
	}
	if err := r.close(ctx); err != nil || d != nil {
		s.there = true
		return err
	}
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
	for _, s := range g.streams {
		if s.taken == len(s.ahead) {
			continue
		}
		d := s.ahead[s.taken]
		if first == nil || cmp.Or(cmp.Compare(g.behind[id(d)], g.behind[id(first)]), cmp.Compare(d.Message.Timestamp, first.Message.Timestamp)) < 0 {
			first = d
		}
	}
	for _, s := range g.streams {
		if first != nil && s.taken < len(s.ahead) && id(s.ahead[s.taken]) == id(first) {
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
	sent := &record{name: newName(), from: m.from.String(), place: place, messages: len(b.all), ids: lines.String()}
	if len(b.all) > 0 {
		if err := w.write(ctx, b.all, sent); err != nil {
			return err
		}
	}
	if err := m.at("sent"); err != nil {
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

// groups returns the subscriptions that may want the same messages together. Patterns are taken to
// match everything.
func groups(all []Subscription) (sets [][]*Subscription) {
	wild := slices.ContainsFunc(all, func(s Subscription) bool { return strings.ContainsAny(s.Topic, "*>,") })
	at := map[string]int{}
	for i := range all {
		topic := all[i].Topic
		if wild {
			topic = ""
		}
		n, known := at[topic]
		if !known {
			n = len(sets)
			at[topic], sets = n, append(sets, nil)
		}
		sets[n] = append(sets[n], &all[i])
	}
	return sets
}
