package broker

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// A retainedReplay reads the retained messages for a retroactive subscription. It holds one message
// at a time, so the subscription's mailbox bounds the memory, as it does for published messages.
type retainedReplay struct {
	sub     *Subscription
	names   []message.Destination
	earlier []message.Destination // the names that the subscription has joined already
	seen    map[string]store.Pos  // by topic
}

// propRetained is ActiveMQ's property that marks a replayed retained message.
const propRetained = "ActiveMQ.Retained"

// wantsRetained reports whether the subscription may need retained messages, and waits for their index if so.
// MQTT has its own rules, and uses Conn.Retained. A bridge would repeat them to all remote subscribers.
func (s *Subscription) wantsRetained() bool {
	r := s.conn.r
	if s.spec.Resumed || !s.isApplication() || strings.HasPrefix(s.conn.info.Protocol, "mqtt") ||
		!s.spec.Retroactive && !r.rules().Policies.any(func(p *Policy) bool { return p.AlwaysRetroactive }) {
		return false
	}
	<-r.retained.loaded // also closed when the broker stops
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

// changed returns the topics with a retained message that no earlier call has seen.
// retainedStore.publishing is held.
func (p *retainedReplay) changed() (topics []string) {
	ret := &p.sub.conn.r.retained
	for _, d := range p.names {
		names, _ := ret.topicsOf(d.Name)
		for _, name := range names {
			if at := ret.position(name); at != p.seen[name] {
				put(&p.seen, name, at)
				topics = append(topics, name)
			}
		}
	}
	return topics
}

// each calls deliver with the messages that changed has found, if they are current and meant for the subscription.
func (p *retainedReplay) each(topics []string, deliver func(topic string, m *message.Message) error) error {
	s, r := p.sub, p.sub.conn.r
	for _, name := range topics {
		d := message.Destination{Kind: message.Topic, Name: name}
		sees := func(own message.Destination) bool { return s.sees(own, d) }
		if !s.spec.Retroactive && !r.policy(d).AlwaysRetroactive || !slices.ContainsFunc(p.names, sees) || slices.ContainsFunc(p.earlier, sees) {
			continue
		}
		m, at, err := r.retained.read(name)
		if err != nil {
			return err
		}
		if m == nil || at != p.seen[name] || s.spec.NoLocal && s.conn.sameClient(r.senderOf(m)) {
			continue
		}
		if m = r.publishedIn(d, m).With(propRetained, true); selects(s.selector, m) {
			if err := deliver(name, m); err != nil {
				return err
			}
		}
	}
	return nil
}

// admit counts a message as in flight, and returns the bytes that its shard must release.
func (p *retainedReplay) admit(m *message.Message) (int64, error) {
	c, size := p.sub.conn, int64(m.Size())
	if c.r.usage.full(false, size) != nil {
		return 0, errorf(KindResourceLimit, "subscribe", "the broker has no space for a copy of the retained message of %s: subscribe again later", m.Destination)
	}
	return size, c.closedError(c.r.admission.acquire(c.ctx, size))
}

// retainedPasses is the number of times that a subscription catches up with the retained messages
// before it makes their publishers wait for the rest.
const retainedPasses = 3

// takeWithRetained is takeFrom for a topic or a pattern of topics, and delivers their retained messages first.
func (s *Subscription) takeWithRetained(d message.Destination, earlier []message.Destination) (err error) {
	r := s.conn.r
	reg, publishing := &r.registry, &r.retained.publishing
	r.countCreators()
	var t *topic
	if !s.virtual.watches(d) {
		if t, err = r.topicFor("subscribe", d, s.creator()); err != nil {
			return err
		}
	}
	reg.mu.Lock()
	s.listenLocked(d, t)
	l := s.live
	reg.mu.Unlock()

	p := retainedReplay{sub: s, names: []message.Destination{d}, earlier: earlier}
	last := false
	deliver := func(topic string, m *message.Message) (err error) {
		if s.leaveToBuffer(topic, m) {
			return nil
		}
		var bytes int64
		if !last { // the waiting publishers may hold all the bytes in flight
			bytes, err = p.admit(m)
		}
		if err == nil {
			l.replay(m, bytes)
		}
		return err
	}
	publishing.Lock()
	topics := p.changed()
	for pass := 0; len(topics) > 0 && pass < retainedPasses; pass++ {
		publishing.Unlock()
		if err := p.each(topics, deliver); err != nil {
			return err
		}
		publishing.Lock()
		topics = p.changed()
	}
	defer publishing.Unlock()
	last = true
	if err = p.each(topics, deliver); err == nil {
		err = s.takeFrom(d)
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, m := range s.buffered { // their buffers were removed in the meantime
		l.replay(m, 0)
	}
	s.buffered = nil
	return err
}

// leaveToBuffer reports whether the retroactiveBuffer of a topic has its retained message m. The
// buffer then replays the message, even if it drops it before the subscription joins.
func (s *Subscription) leaveToBuffer(topic string, m *message.Message) bool {
	reg := &s.conn.r.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	delete(s.buffered, topic)
	if t := reg.topics[topic]; t != nil {
		if v := t.retroactive.Load(); v != nil {
			v.mu.Lock()
			defer v.mu.Unlock()
			if kept := v.find(m.ID); kept != nil {
				put(&s.buffered, topic, kept)
			}
		}
	}
	return s.buffered[topic] != nil
}

// enqueue adds the retained messages of topics to a durable subscription, except for those in buffered.
func (p *retainedReplay) enqueue(box *mailbox, topics []string, buffered []*message.Message) error {
	r, skip := p.sub.conn.r, map[[2]string]bool{}
	for _, m := range buffered {
		skip[[2]string{m.Destination.Name, m.ID}] = true
	}
	return p.each(topics, func(topic string, m *message.Message) error {
		if skip[[2]string{topic, m.ID}] {
			return nil
		}
		bytes, err := p.admit(m)
		if err != nil {
			return err
		}
		r.retained.publishing.Lock()
		defer r.retained.publishing.Unlock()
		if r.retained.position(topic) == p.seen[topic] {
			box.enqueueVolatile(m, nil, bytes)
		} else { // it must not follow its successor
			r.admission.release(bytes)
		}
		return nil
	})
}
