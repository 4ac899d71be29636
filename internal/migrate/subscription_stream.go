package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A stream is a durable subscription that moves to ActiveMQ together with the other subscriptions
// of its topic.
type stream struct {
	sub     *Subscription
	filter  filter
	source  *consumer     // the consumer at the old broker
	to      *connection   // the connection to the new broker, with the subscription's client id
	exists  bool          // the subscription exists at the new broker, and is not dormant
	found   *Subscription // the definition that the new broker had; ActiveMQ treats another order of a topic list as a new subscription
	removed bool          // removeDormant has removed the subscription at the new broker
	pending []*wire.MessageDispatch
	taken   int  // the number of messages in pending that belong to the current batch
	whole   bool // pending holds the whole backlog; valid only while exists is false

	attached map[string]bool // the topics that attach has confirmed

	preloaded bool     // see preload
	unwanted  []string // the keys of the messages to publish before the subscription is created

	// buffered holds the messages of pending by key. A message that was sent to several topics can
	// have several copies.
	buffered map[string][]*wire.MessageDispatch
	receipts map[string][]receipt // by message key
}

func newStream(sub *Subscription) *stream {
	return &stream{sub: sub, filter: newFilter(sub), attached: map[string]bool{}, buffered: map[string][]*wire.MessageDispatch{}, receipts: map[string][]receipt{}}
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

// dormant reports whether the subscription looks empty at the new broker, and has not needed a message yet. The merge
// treats it as missing. It stays as long as possible, because a removal destroys any backlog that ActiveMQ hides, and
// a removed subscription misses new messages.
func (s *stream) dormant() bool { return s.found != nil && !s.exists && !s.removed }

// showsBacklog reports whether the new broker delivers a message of the subscription s.found.
func (s *stream) showsBacklog(ctx context.Context) (bool, error) {
	r, err := s.found.open(ctx, s.to)
	if err != nil {
		return false, err
	}
	d, err := r.pullOne(ctx)
	if err != nil {
		return false, err
	}
	return d != nil, r.close(ctx)
}

// removeDormant removes the dormant subscriptions that would otherwise receive a message of b at the new broker.
// Each is created again just before its first message is published. If one removal is refused, none happens.
func (m *mover) removeDormant(ctx context.Context, w *writer, streams []*stream, b *batch) error {
	skipping := slices.DeleteFunc(slices.Clone(streams), func(s *stream) bool {
		return !s.dormant() || !slices.ContainsFunc(b.messages, s.filter.matches)
	})
	if len(skipping) == 0 {
		return nil
	}
	scheduled, err := m.to.hasJobs(ctx) // a virtual destination can lead any job to the topic
	if err != nil {
		return fmt.Errorf("list the scheduled messages of the new broker: %w", err)
	}
	for _, s := range skipping {
		if err := m.checkRemoval(ctx, s, scheduled); errors.Is(err, errCopies) && m.opt.AllowCopies {
			s.exists, w.subscribed = true, true
		} else if err != nil {
			return err
		}
	}
	for _, s := range skipping {
		if s.exists {
			continue
		}
		m.opt.warn("the subscription %s looks empty at the new broker, and is recreated there to skip messages that are not pending for it. This discards any messages that ActiveMQ hides", s.sub)
		s.removed = true
		if err := s.to.Ask(ctx, &wire.RemoveSubscriptionInfo{ConnectionID: s.to.ID(), ClientID: s.sub.Client, SubscriptionName: s.sub.Name}); err != nil {
			return err
		}
	}
	return nil
}

// checkRemoval returns errCopies if the removal of a dormant subscription is known to risk a loss, or to widen
// its access. scheduled means that the new broker has scheduled messages.
func (m *mover) checkRemoval(ctx context.Context, s *stream, scheduled bool) error {
	var obstacle string
	switch backlog, err := s.showsBacklog(ctx); { // a message may have arrived since the move began
	case err != nil:
		return err
	case backlog:
		obstacle = "would discard its backlog; let its application consume that backlog"
	case m.needsOwner(s.sub):
		obstacle = "could add topics that its application may not read; let that application consume its messages at the old broker, and delete the subscription at both brokers"
	case scheduled:
		obstacle = "could lose that broker's scheduled messages; wait until none is left"
	case s.to.mayHideBacklog(s.sub):
		obstacle = "could discard a hidden backlog; stop ActiveMQ, and if quorate import --dry-run shows no backlog, start ActiveMQ and delete the subscription"
	default:
		return nil
	}
	return fmt.Errorf("%w: the subscription %s would get messages that are not pending for it, and recreating it there %s. "+
		"Alternatively, let the other subscribers consume their messages at the old broker, or accept the duplicates with --allow-copies. Then run this again", errCopies, s.sub, obstacle)
}

// create creates the subscription at the new broker unless it exists.
func (s *stream) create(ctx context.Context) error {
	if s.exists || s.dormant() {
		s.exists = true
		return nil
	}
	err := s.definition().touch(ctx, s.to)
	s.exists = err == nil
	return err
}

// definition returns the subscription as it must be opened at the new broker.
func (s *stream) definition() *Subscription {
	if s.found != nil && !s.removed {
		return s.found
	}
	sub := *s.sub
	sub.Topic, sub.NoLocal = wire.TrimName(sub.Topic), sub.NoLocal && !sub.isMQTT()
	if s.found != nil {
		sub.Topic = s.found.Topic
	}
	return &sub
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
