package master

import (
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// ActiveMQ's defaults for the subscription recovery policies.
const (
	defaultRecoverCount = 100
	defaultRecoverBytes = 64 << 10
	defaultRecoverTime  = time.Minute
)

// A retroactiveBuffer keeps the latest messages of a topic for retroactive subscriptions. It counts
// toward the master's memory usage, and never exceeds the policy's PendingBytes.
//
// topic.publish and topic.join hold the buffer's lock while they post to the shards. A joining
// subscription therefore receives each message once, either replayed or published, and receives the
// replayed messages first.
type retroactiveBuffer struct {
	count  int
	bytes  int
	maxAge time.Duration // 0: unlimited
	capped func()        // warns that bytes has dropped a message which the recovery policy wants; may be nil
	now    func() time.Time
	memory *atomic.Int64 // the broker's memory usage

	mu   sync.Mutex
	kept []bufferedMessage // the oldest first
	size int
}

type bufferedMessage struct {
	msg  *message.Message
	from string // localID of the sender's connection; empty: none
	at   time.Time
}

// newRetroactiveBuffer returns the buffer that a topic's policy requires, or nil.
func newRetroactiveBuffer(ms *master, d message.Destination, p *policy.Policy) *retroactiveBuffer {
	v := &retroactiveBuffer{count: math.MaxInt, bytes: p.MemoryLimit(), now: ms.cfg.Now, memory: &ms.usage.memory}
	n := int(min(p.RecoverySize, math.MaxInt32))
	or := func(fallback int) int {
		if n > 0 {
			return n
		}
		return fallback
	}
	switch p.Recovery {
	case policy.RecoverLast:
		v.count = 1
	case policy.RecoverCount:
		v.count = or(defaultRecoverCount)
	case policy.RecoverBytes:
		v.bytes = min(v.bytes, or(defaultRecoverBytes))
	case policy.RecoverTimed:
		if v.maxAge = p.RecoveryTime; v.maxAge <= 0 {
			v.maxAge = defaultRecoverTime
		}
	default:
		return nil
	}
	if broker.IsAdvisory(d) || d.Kind.IsTemp() {
		return nil
	}
	if p.Recovery != policy.RecoverBytes || v.bytes < or(defaultRecoverBytes) {
		v.capped = func() {
			if ms.host.ShouldLog("recovery memory") {
				ms.cfg.Logger.Warn("Retroactive subscribers will miss earlier messages: raise memoryLimit in the topic's policyEntry", "topic", broker.Clip(d.Name))
			}
		}
	}
	return v
}

// resizeRetroactive gives the topic the buffer that its policy requires. An existing buffer keeps
// the messages that fit the new limits. The registry's lock is held, or the topic is new.
func (t *topic) resizeRetroactive() {
	t.setRetroactive(newRetroactiveBuffer(t.master, t.dest, t.policy()))
}

// setRetroactive applies the limits of next, or releases the buffer if next is nil.
func (t *topic) setRetroactive(next *retroactiveBuffer) {
	v := t.retroactive.Load()
	if v == nil {
		t.retroactive.Store(next)
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if next == nil {
		t.retroactive.Store(nil)
		next = &retroactiveBuffer{} // keeps nothing, not even a message that is being published
	}
	if v.maxAge == 0 {
		for i := range v.kept {
			v.kept[i].at = v.now()
		}
	}
	v.count, v.bytes, v.maxAge, v.capped = next.count, next.bytes, next.maxAge, next.capped
	v.trim()
}

// add appends a message. The lock is held.
func (v *retroactiveBuffer) add(m *message.Message, from *localConn) {
	k := bufferedMessage{msg: m}
	if from != nil {
		k.from = from.localID()
	}
	if v.maxAge > 0 {
		k.at = v.now()
	}
	v.kept = append(v.kept, k)
	v.grow(m.Size())
	v.trim()
}

// trim drops the oldest messages until the limits on count, size and age are met. The lock is held.
func (v *retroactiveBuffer) trim() {
	n := 0
	var oldest time.Time
	if v.maxAge > 0 {
		oldest = v.now().Add(-v.maxAge)
	}
	for ; n < len(v.kept); n++ {
		k := &v.kept[n]
		wanted := len(v.kept)-n <= v.count && (v.maxAge == 0 || k.at.After(oldest))
		if wanted && v.size <= v.bytes {
			break
		}
		if wanted && v.capped != nil {
			v.capped()
		}
		v.grow(-k.msg.Size())
		*k = bufferedMessage{}
	}
	if v.kept = v.kept[n:]; len(v.kept) == 0 {
		v.kept = nil
	}
}

func (v *retroactiveBuffer) grow(n int) {
	v.size += n
	v.memory.Add(int64(n))
}

// empty reports whether the buffer has no messages. v may be nil.
func (v *retroactiveBuffer) empty() bool {
	if v == nil {
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.trim()
	return len(v.kept) == 0
}

// replay delivers the buffered messages to a joining subscription. The lock is held, and the registry's
// write lock too unless the subscription is durable.
func (v *retroactiveBuffer) replay(s *subscription, topic string, deliver func(m *message.Message, admitted int64)) {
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

// find returns the buffered message with a key, or nil. The lock is held.
func (v *retroactiveBuffer) find(key string) *message.Message {
	for _, k := range slices.Backward(v.kept) {
		if k.msg.Key() == key {
			return k.msg
		}
	}
	return nil
}

// replay posts an earlier message to a non-durable subscription. The shard releases the admitted bytes.
func (l *source) replay(m *message.Message, admitted int64) {
	if m.Persistent {
		l.sub.replayed.Store(true)
	}
	l.box.shard.inbox.post(event{kind: evPublish, sources: []*source{l}, msg: m, bytes: admitted})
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

// lockBuffer locks v, and returns the subscribers that have joined the topic until then.
func (t *topic) lockBuffer(v *retroactiveBuffer) *subscriberSet {
	if !hasWildcard(t.dest.Name) {
		v.mu.Lock()
		return t.recipients()
	}
	t.master.registry.mu.RLock()
	defer t.master.registry.mu.RUnlock()
	v.mu.Lock()
	return t.overlappingSubscribers()
}

// recovers reports whether the subscription still needs the buffered messages of a topic. It has
// those of a wildcard already if the wildcard covers a topic that it has joined by name.
func (s *subscription) recovers(t *topic) bool {
	covered := func(name string) bool { return reaches(name, t.dest.Name) }
	return (s.spec.Retroactive || t.policy().AlwaysRetroactive) && !(hasWildcard(t.dest.Name) && slices.ContainsFunc(s.named, covered))
}

// recoverWildcards replays the messages that were sent to wildcards which cover t, before the
// subscription joins t. As for live messages, the permission for t suffices. The registry's write lock is held.
func (s *subscription) recoverWildcards(t *topic) {
	s.listenLocked(t.dest, t)
	if t.owner != nil || broker.IsAdvisory(t.dest) || s.live.closed.Load() || s.hasJoined(t) || t.alreadyForwarded(s.live) {
		return
	}
	reg := &t.master.registry
	for name := range reg.topicNames.overlapping(t.dest.Name) {
		w := reg.topics[name]
		if v := w.retroactive.Load(); v != nil && w != t && s.recovers(w) && !s.hasJoined(w) {
			v.mu.Lock()
			v.replay(s, name, s.live.replayBuffered)
			v.mu.Unlock()
		}
	}
	if s.pool != nil { // otherwise it joins no further topic
		s.named = append(s.named, t.dest.Name)
	}
}

// mayRecover reports whether a new durable subscription may be owed earlier messages. It does not block.
func (s *subscription) mayRecover() bool {
	return s.spec.Backfill || s.mayWantRetained() || s.conn.master.rules().Policies.Any(func(p *policy.Policy) bool {
		return p.Recovery != policy.RecoverNothing && (s.spec.Retroactive || p.AlwaysRetroactive)
	})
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
	for _, p := range names {
		for name := range d.topicNames.overlapping(p.Name) {
			if t := d.topics[name]; t.retroactive.Load() != nil && !broker.IsAdvisory(p) && !slices.Contains(found, t) {
				found = append(found, t)
			}
		}
	}
	return found
}
