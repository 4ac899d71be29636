package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A retainedReplay reads the retained messages for a join. It reads one message at a time, so the
// subscription's mailbox bounds the memory, as it does for published messages. It gets later retained
// messages from their publishers, who therefore never wait for a read.
type retainedReplay struct {
	sub         *subscription
	to          retainedTarget
	names       []message.Destination // empty if the subscription wants no retained messages
	earlier     []message.Destination // the names that the subscription has joined already
	onlyEarlier bool                  // see withoutLater

	last    store.Pos // the end of the index when the replay began
	holding bool      // see holdPublishers

	// Guarded by retainedStore.publishing.
	missed      []missedMessage // the later messages, one for each topic
	missedBytes int64
	err         error // set when missed has exceeded its limit
}

// A retainedTarget prepares the delivery of a retained message.
type retainedTarget interface {
	// recordRetained returns m, the subscription's copy of the message that a topic has stored at a position,
	// with the records that the target needs.
	recordRetained(m *message.Message, topic string, stored *message.Message, at store.Pos) *message.Message

	// admit counts a message as in flight, and returns the bytes that its shard must release. It may block.
	admit(m *message.Message) (int64, error)
}

type missedMessage struct {
	topic string
	msg   *message.Message
}

// propRetained is ActiveMQ's property that marks a replayed retained message.
const propRetained = "ActiveMQ.Retained"

// mayWantRetained reports whether the subscription may need retained messages. MQTT has its own rules, and
// uses ConnRetained.Retained. A bridge would repeat them to all remote subscribers.
func (s *subscription) mayWantRetained() bool {
	if s.spec.Resumed || !s.isApplication() || usesSessions(s.conn.Info()) {
		return false
	}
	return s.spec.Retroactive || s.conn.master.rules().alwaysRetroactive
}

// wantsRetained is mayWantRetained, and waits for the index of retained messages if they are needed.
func (s *subscription) wantsRetained() bool {
	if !s.mayWantRetained() {
		return false
	}
	<-s.conn.master.retained.loaded // also closed when the broker stops
	return true
}

// withoutLater returns a new replay of the same topics, which ignores the messages published after its beginning.
func (p *retainedReplay) withoutLater() *retainedReplay {
	return &retainedReplay{sub: p.sub, to: p.to, names: p.names, earlier: p.earlier, onlyEarlier: true}
}

// begin starts to collect the retained messages that are published. The caller must call end.
func (p *retainedReplay) begin() (end func()) {
	ret := &p.sub.conn.master.retained
	ret.publishing.Lock()
	defer ret.publishing.Unlock()
	put(&ret.replays, p, struct{}{})
	ret.mu.Lock()
	defer ret.mu.Unlock()
	p.last = ret.last
	return func() {
		ret.publishing.Lock()
		defer ret.publishing.Unlock()
		delete(ret.replays, p)
	}
}

// published collects a new retained message, up to the limit for bytes in flight. retainedStore.publishing is held.
func (p *retainedReplay) published(m *message.Message) {
	if p.onlyEarlier || p.err != nil || len(m.Body) == 0 {
		return
	}
	n := len(p.missed)
	for _, name := range retainingTopics(m) {
		if slices.ContainsFunc(p.names, func(d message.Destination) bool { return reaches(d.Name, name) }) {
			p.missed = append(p.missed, missedMessage{name, m})
		}
	}
	switch {
	case len(p.missed) == n:
	case p.missedBytes > p.sub.conn.master.admission.limit:
		p.missed, p.err = nil, broker.Errorf(broker.KindResourceLimit, "subscribe", "retained messages arrive faster than the broker can replay them: subscribe again later")
	default:
		p.missedBytes += int64(m.Size())
	}
}

// holdPublishers keeps all retained messages from being published until release is called.
func (p *retainedReplay) holdPublishers() (release func()) {
	publishing := &p.sub.conn.master.retained.publishing
	publishing.Lock()
	p.holding = true
	return func() {
		p.holding = false
		publishing.Unlock()
	}
}

// topics returns the sorted topics that have a retained message.
func (p *retainedReplay) topics() (all []string) {
	for _, d := range p.names {
		names, _ := p.sub.conn.master.retained.topicsOf(d.Name)
		all = append(all, names...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// replayStored delivers the retained message of a topic, unless it is newer than the replay.
func (p *retainedReplay) replayStored(topic string, deliver deliverFunc) error {
	ms := p.sub.conn.master
	if !p.wants(topic) {
		return nil
	}
	m, at, err := ms.retained.read(p.sub.conn.Ctx, topic, relaywire.AnyBody)
	if err != nil || m == nil || p.last.Less(at) {
		return err
	}
	if m = p.selected(topic, m, at); m == nil {
		return nil
	}
	bytes, err := p.to.admit(m)
	if err != nil {
		return err
	}
	defer p.holdPublishers()()
	if ms.retained.position(topic) != at || p.sub.leaveToBuffer(topic, m) { // it must not follow its successor
		ms.admission.release(bytes)
	} else {
		deliver(m, bytes)
	}
	return nil
}

// catchUp delivers the collected messages, which their publishers have admitted.
func (p *retainedReplay) catchUp(deliver deliverFunc) error {
	if !p.holding {
		defer p.holdPublishers()()
	}
	if p.err != nil {
		return p.err
	}
	for _, k := range p.missed {
		if m := p.selected(k.topic, k.msg, store.Pos{}); m != nil && p.wants(k.topic) && !p.sub.leaveToBuffer(k.topic, m) {
			deliver(m, 0)
		}
	}
	p.missed, p.missedBytes = nil, 0
	return nil
}

// wants reports whether the retained message of a topic is meant for the subscription.
func (p *retainedReplay) wants(topic string) bool {
	s, d := p.sub, message.Destination{Kind: message.Topic, Name: topic}
	retroactive := s.spec.Retroactive || s.conn.master.policy(d).AlwaysRetroactive
	sees := func(own message.Destination) bool { return s.sees(own, d) }
	return retroactive && slices.ContainsFunc(p.names, sees) && !slices.ContainsFunc(p.earlier, sees)
}

// selected returns the retained message of a topic as the subscription receives it, or nil if it does not.
// at is its position, or zero if it was published during the replay.
func (p *retainedReplay) selected(topic string, m *message.Message, at store.Pos) *message.Message {
	s, ms := p.sub, p.sub.conn.master
	if s.spec.NoLocal && s.conn.sameClient(ms.senderOf(m)) {
		return nil
	}
	stored := m
	m = withoutRecordedTopics(m)
	if m = ms.publishedIn(message.Destination{Kind: message.Topic, Name: topic}, m).With(propRetained, true); !selects(s.selector, m) {
		return nil
	}
	m = p.to.recordRetained(m, topic, stored, at)
	if m.Native != nil { // propRetained has replaced PropRetain, so the number of properties would show no change
		native := *m.Native
		native.Properties, m.Native = 0, &native
	}
	return m
}
