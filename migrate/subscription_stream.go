package migrate

import (
	"cmp"
	"context"

	"github.com/quorate/quorate/openwire/wire"
)

// A stream is a durable subscription that moves to ActiveMQ together with the other subscriptions
// of its topic.
type stream struct {
	sub      *Subscription
	filter   filter
	source   *consumer   // the consumer at the old broker
	to       *connection // the connection to the new broker, with the subscription's client id
	exists   bool        // the subscription exists at the new broker
	spelling string      // the topic list as the new broker had it; ActiveMQ treats another order as a new subscription
	removed  bool        // removeIfEmpty has removed the subscription at the new broker
	pending  []*wire.MessageDispatch
	taken    int  // the number of messages in pending that belong to the current batch
	whole    bool // pending holds the whole backlog; valid only while exists is false

	preloaded bool     // see preload
	unwanted  []string // the keys of the messages to publish before the subscription is created

	// buffered holds the messages of pending by key. A message that was sent to several topics can
	// have several copies.
	buffered map[string][]*wire.MessageDispatch
	receipts map[string][]receipt // by message key
}

func newStream(sub *Subscription) *stream {
	return &stream{sub: sub, filter: newFilter(sub), buffered: map[string][]*wire.MessageDispatch{}, receipts: map[string][]receipt{}}
}

// streamOf returns the stream with the client id and the name of a subscription, or nil.
func streamOf(streams []*stream, k *Subscription) *stream {
	for _, s := range streams {
		if s.sub.Client == k.Client && s.sub.Name == k.Name {
			return s
		}
	}
	return nil
}

// add appends messages to the buffer.
func (s *stream) add(all ...*wire.MessageDispatch) {
	for _, d := range all {
		key := messageKey(d)
		s.pending, s.buffered[key] = append(s.pending, d), append(s.buffered[key], d)
	}
}

// head returns the next message of the stream, or nil.
func (s *stream) head() *wire.MessageDispatch {
	if s.taken == len(s.pending) {
		return nil
	}
	return s.pending[s.taken]
}

// removeIfEmpty removes the subscription at the new broker unless it has pending messages. existing
// is the subscription's definition at that broker. A removed subscription is created again just
// before its first message is published.
func (s *stream) removeIfEmpty(ctx context.Context, existing *Subscription) error {
	if err := s.sub.checkSameDefinition(existing); err != nil { // the application would discard the moved messages when it reconnects
		return err
	}
	s.spelling = existing.Topic
	r, err := existing.open(ctx, s.to)
	if err != nil {
		return err
	}
	d, err := r.pullOne(ctx)
	if err != nil {
		return err
	}
	if err := r.close(ctx); err != nil || d != nil {
		s.exists = true
		return err
	}
	s.removed = true
	return s.to.Ask(ctx, &wire.RemoveSubscriptionInfo{ConnectionID: s.to.ID(), ClientID: s.sub.Client, SubscriptionName: s.sub.Name})
}

// create creates the subscription at the new broker unless it exists.
func (s *stream) create(ctx context.Context) error {
	if s.exists {
		return nil
	}
	sub := *s.sub
	sub.Topic, sub.NoLocal = cmp.Or(s.spelling, wire.TrimName(sub.Topic)), sub.NoLocal && !sub.isMQTT()
	r, err := sub.open(ctx, s.to)
	if err != nil {
		return err
	}
	s.exists = true
	return r.close(ctx)
}

// read buffers the messages that have arrived. It waits for a batch if the buffer is empty.
func (s *stream) read(ctx context.Context) error {
	for d := s.source.poll(); d != nil; d = s.source.poll() {
		s.add(d)
	}
	if len(s.pending) > 0 {
		return nil
	}
	b, err := s.source.nextBatch(ctx)
	if err == nil {
		s.add(b.messages...)
	}
	return err
}

// maxReadAhead is the number of messages that readAhead buffers.
const maxReadAhead = 100

// readAhead buffers the first messages of a subscription that does not exist at the new broker yet.
// These messages decide when the subscription is created. They are pulled one by one, because only
// a pull distinguishes the end of the backlog from a message that is still on its way.
func (s *stream) readAhead(ctx context.Context) error {
	b := &batch{}
	if !s.preloaded {
		for _, d := range s.pending {
			b.add(d)
		}
	}
	for s.whole = false; !s.whole && !b.full() && len(b.messages) < maxReadAhead; {
		d, err := s.source.pullOne(ctx)
		if err != nil {
			return err
		}
		if s.whole = d == nil; !s.whole {
			b.add(d)
			s.add(d)
		}
	}
	return nil
}
