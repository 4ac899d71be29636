package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A retainedReplay delivers the retained messages to a retroactive subscription, before the subscription
// joins its topics. It reads one message at a time, so the subscription's mailbox bounds the memory, as
// it does for published messages. It gets later retained messages from their publishers, who therefore
// never wait for a read.
type retainedReplay struct {
	sub         *subscription
	names       []message.Destination
	earlier     []message.Destination // the names that the subscription has joined already
	onlyEarlier bool                  // the subscription gets the later messages in another way
	fill        *backfill             // set for a durable subscription
	deliver     func(m *message.Message, admitted int64)

	last store.Pos // the end of the index when the replay began

	// Guarded by retainedStore.publishing.
	missed      []missedMessage // the later messages, one for each topic
	missedBytes int64
	err         error // set when missed has exceeded its limit
}

type missedMessage struct {
	topic string
	msg   *message.Message
}

// propRetained is ActiveMQ's property that marks a replayed retained message.
const propRetained = "ActiveMQ.Retained"

// mayWantRetained reports whether the subscription may need retained messages. MQTT has its own rules, and
// uses Conn.Retained. A bridge would repeat them to all remote subscribers.
func (s *subscription) mayWantRetained() bool {
	return !s.spec.Resumed && s.isApplication() && !s.conn.usesSessions() &&
		(s.spec.Retroactive || s.conn.master.rules().Policies.Any(func(p *policy.Policy) bool { return p.AlwaysRetroactive }))
}

// wantsRetained is mayWantRetained, and waits for the index of retained messages if they are needed.
func (s *subscription) wantsRetained() bool {
	if !s.mayWantRetained() {
		return false
	}
	<-s.conn.master.retained.loaded // also closed when the broker stops
	return true
}

// position returns the position of a topic's retained message, or zero.
func (ret *retainedStore) position(topic string) store.Pos {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	if e := ret.topics[topic]; e != nil {
		return e.pos
	}
	return store.Pos{}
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

// run delivers the retained messages.
func (p *retainedReplay) run() error {
	var topics []string
	for _, d := range p.names {
		names, _ := p.sub.conn.master.retained.topicsOf(d.Name)
		topics = append(topics, names...)
	}
	slices.Sort(topics)
	for _, name := range slices.Compact(topics) {
		err := p.replayStored(name)
		if err == nil && (p.fill == nil || len(p.fill.from) == 0) { // otherwise older messages of the backlogs must come first
			err = p.catchUp(func() error { return nil })
		}
		if err == nil && p.fill != nil {
			err = p.fill.flushIfFull()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replayStored delivers the retained message of a topic, unless it is newer than the replay.
func (p *retainedReplay) replayStored(topic string) error {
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
	bytes, err := p.admit(m)
	if err != nil {
		return err
	}
	ms.retained.publishing.Lock()
	defer ms.retained.publishing.Unlock()
	if ms.retained.position(topic) != at || p.sub.leaveToBuffer(topic, m) { // it must not follow its successor
		ms.admission.release(bytes)
	} else {
		p.deliver(m, bytes)
	}
	return nil
}

// catchUp delivers the collected messages, which their publishers have admitted. It calls then before another
// retained message can be published.
func (p *retainedReplay) catchUp(then func() error) error {
	ret := &p.sub.conn.master.retained
	ret.publishing.Lock()
	defer ret.publishing.Unlock()
	if p.err != nil {
		return p.err
	}
	for _, k := range p.missed {
		if m := p.selected(k.topic, k.msg, store.Pos{}); m != nil && p.wants(k.topic) && !p.sub.leaveToBuffer(k.topic, m) {
			p.deliver(m, 0)
		}
	}
	p.missed, p.missedBytes = nil, 0
	return then()
}

// wants reports whether the retained message of a topic is meant for the subscription.
func (p *retainedReplay) wants(topic string) bool {
	s, d := p.sub, message.Destination{Kind: message.Topic, Name: topic}
	sees := func(own message.Destination) bool { return s.sees(own, d) }
	return (s.spec.Retroactive || s.conn.master.policy(d).AlwaysRetroactive) && slices.ContainsFunc(p.names, sees) && !slices.ContainsFunc(p.earlier, sees)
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
	if p.fill != nil { // a later backfill recognizes the copy by this record, because applications can forward propRetained
		m = m.With(broker.PropRetain, recordedPrefix+topic)
		if _, copied := p.fill.keys[keyDigest(m)]; !copied && p.fill.box.ofBridge() {
			replaced := func(name string) bool { return at != store.Pos{} && ms.retained.position(name) != at }
			m = withReached(m, slices.DeleteFunc(retainingTopics(stored), replaced)...)
		}
	}
	if m.Native != nil { // propRetained has replaced PropRetain, so the number of properties would show no change
		native := *m.Native
		native.Properties, m.Native = 0, &native
	}
	return m
}

// admit counts a message as in flight, and returns the bytes that its shard must release.
func (p *retainedReplay) admit(m *message.Message) (int64, error) {
	if p.fill != nil { // the size of its batches bounds the memory
		return 0, nil
	}
	c, size := p.sub.conn, int64(m.Size())
	if c.master.usage.full(false, size) != nil {
		return 0, broker.Errorf(broker.KindResourceLimit, "subscribe", "the broker has no space for a copy of the retained message of %s: subscribe again later", m.Destination)
	}
	return size, c.closedError(c.master.admission.acquire(c.Ctx, size))
}

// takeWithRetained is takeFrom for a topic or a pattern of topics, and delivers their retained messages first.
// audit has the keys of the messages that the subscription has received.
func (s *subscription) takeWithRetained(d message.Destination, earlier []message.Destination, audit *topicAudit) (err error) {
	ms := s.conn.master
	reg := &ms.registry
	ms.countCreators()
	var t *topic
	if !s.conn.virtualTopics().watches(d) {
		if t, err = ms.topicFor("subscribe", d, s.creator()); err != nil {
			return err
		}
	}
	reg.mu.Lock()
	s.listenLocked(d, t)
	l := s.live
	reg.mu.Unlock()

	p := retainedReplay{sub: s, names: []message.Destination{d}, earlier: earlier}
	p.deliver = func(m *message.Message, admitted int64) {
		if l.box.policy().Audit && audit.has(keyDigest(m)) {
			ms.admission.release(admitted)
		} else {
			l.replay(m, admitted)
		}
	}
	defer p.begin()()
	if err := p.run(); err != nil {
		return err
	}
	return p.catchUp(func() error {
		err := s.takeFrom(d)
		reg.mu.Lock()
		defer reg.mu.Unlock()
		for _, m := range s.buffered { // their buffers were removed in the meantime
			l.replay(m, 0)
		}
		s.buffered = nil
		return err
	})
}

// leaveToBuffer reports whether the retroactiveBuffer of a topic has its retained message m. The
// buffer then replays the message, even if it drops it before the subscription joins.
func (s *subscription) leaveToBuffer(topic string, m *message.Message) bool {
	reg := &s.conn.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	delete(s.buffered, topic)
	if t := reg.topics[topic]; t != nil {
		if v := t.retroactive.Load(); v != nil {
			v.mu.Lock()
			defer v.mu.Unlock()
			if kept := v.find(m.Key()); kept != nil {
				put(&s.buffered, topic, kept)
			}
		}
	}
	return s.buffered[topic] != nil
}
