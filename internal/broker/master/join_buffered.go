package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// recovers reports whether the subscription still needs the buffered messages of a topic. It has
// those of a wildcard already if the wildcard covers a topic that it has joined by name.
func (s *subscription) recovers(t *topic) bool {
	if !s.spec.Retroactive && !t.policy().AlwaysRetroactive {
		return false
	}
	covered := func(name string) bool { return reaches(name, t.dest.Name) }
	return !hasWildcard(t.dest.Name) || !slices.ContainsFunc(s.named, covered)
}

// replay delivers the buffered messages to a joining subscription. The lock is held, and the registry's
// write lock too unless the subscription is durable.
func (v *retroactiveBuffer) replay(s *subscription, topic string, deliver deliverFunc) {
	v.trim()
	if m := s.buffered[topic]; m != nil && v.find(m.Key()) == nil {
		deliver(m, 0)
	}
	delete(s.buffered, topic)
	for _, k := range v.kept {
		switch {
		case s.spec.NoLocal && s.conn.localID() == k.from:
		case s.spec.Via != "": // an earlier subscription of the bridge may have forwarded the message
			deliver(asResent(k.msg), 0)
		default:
			deliver(k.msg, 0)
		}
	}
}

// replayBuffered is replay for the message of a buffer. Like topicAudit.repeats, it omits a message that another
// topic has replayed. The registry's lock is held.
func (l *source) replayBuffered(m *message.Message, admitted int64) {
	if s := l.sub; strings.Contains(textProperty(m, message.ReachedProperty), ",") && l.audits(m) && selects(s.selector, m) {
		digest := contentDigest(m)
		if first, ok := s.replayedBy[digest]; ok && first != m.Destination.Name {
			return
		}
		put(&s.replayedBy, digest, m.Destination.Name)
	}
	l.replay(m, admitted)
}

// forgetReplays releases the memory of replayBuffered when the subscription has joined its topics.
func (s *subscription) forgetReplays() {
	reg := &s.conn.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	s.replayedBy = nil
}

// recoverWildcards replays the messages that were sent to wildcards which cover t, before the
// subscription joins t. As for live messages, the permission for t suffices. The registry's write lock is held.
func (s *subscription) recoverWildcards(t *topic) {
	s.listenLocked(t.dest, t)
	if t.owner != nil || broker.IsAdvisory(t.dest) { // no wildcard reaches these topics
		return
	}
	if !s.mayJoin(t) || t.alreadyForwarded(s) {
		return
	}
	reg := &t.master.registry
	for name, w := range reg.topicNames.Reached(t.dest.Name) {
		v := w.retroactive.Load()
		if v == nil || w == t {
			continue
		}
		if s.recovers(w) && !s.hasJoined(w) {
			v.mu.Lock()
			v.replay(s, name, s.live.replayBuffered)
			v.mu.Unlock()
		}
	}
	if s.pool != nil { // otherwise it joins no further topic
		s.named = append(s.named, t.dest.Name)
	}
}

// bufferedFor returns the messages that the buffers of its topics have for a durable subscription.
func (s *subscription) bufferedFor(box *mailbox) (all []*message.Message) {
	var hidden []*message.Message // last, because a backfill keeps the first copy of each message
	add := func(m *message.Message, _ int64) {
		switch {
		case !selects(s.selector, m):
		case s.mayHide(m):
			hidden = append(hidden, m)
		default:
			all = append(all, m)
		}
	}
	for _, t := range s.conn.master.registry.recovering(box.subscribedNames()) {
		if v := t.retroactive.Load(); v != nil && s.recovers(t) { // a reload may have removed the buffer
			v.mu.Lock()
			v.replay(s, t.dest.Name, add)
			v.mu.Unlock()
		}
	}
	for _, m := range s.buffered { // their buffers were removed in the meantime
		add(m, 0)
	}
	s.buffered = nil
	return append(all, hidden...)
}

// recovering returns the topics that one of the names reaches and that have a retroactiveBuffer.
func (d *registry) recovering(names []message.Destination) []*topic {
	d.mu.RLock()
	defer d.mu.RUnlock()
	var found []*topic
	seen := map[*topic]bool{}
	for _, p := range names {
		for _, t := range d.topicNames.Reached(p.Name) {
			if t.retroactive.Load() != nil && !broker.IsAdvisory(p) && !seen[t] {
				found, seen[t] = append(found, t), true
			}
		}
	}
	return found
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
