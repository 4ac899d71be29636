package master

import (
	"math"
	"slices"
	"sync"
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
// toward the master's memory usage, and never exceeds the policy's PendingBytes or its part of Limits.Memory.
//
// topic.publish and topic.join hold the buffer's lock while they post to the shards. A joining
// subscription therefore receives each message once, either replayed or published, and receives the
// replayed messages first.
type retroactiveBuffer struct {
	count  int
	bytes  int
	maxAge time.Duration // 0: unlimited
	capped bool          // bytes is less than the recovery policy may want
	topic  string
	now    func() time.Time
	usage  *usage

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
	v := &retroactiveBuffer{count: math.MaxInt, bytes: p.MemoryLimit(), now: ms.cfg.Now, usage: &ms.usage}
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
	v.topic, v.capped = d.Name, p.Recovery != policy.RecoverBytes || v.bytes < or(defaultRecoverBytes)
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
		if wanted && v.size <= v.bytes && !v.exceedsPart() {
			break
		}
		switch {
		case wanted && v.size <= v.bytes:
			v.warn("raise memoryUsage")
		case wanted && v.capped:
			v.warn("raise memoryLimit in the topic's policyEntry")
		}
		v.grow(-k.msg.Size())
		*k = bufferedMessage{}
	}
	if v.kept = v.kept[n:]; len(v.kept) == 0 {
		v.kept = nil
	}
}

// exceedsPart reports whether the buffer, which is not empty, must shrink for the sake of the others. A buffer shrinks
// only when it is used, so above half of the limit each one keeps an equal part, and above the limit nothing.
func (v *retroactiveBuffer) exceedsPart() bool {
	all, limit := v.usage.retroactiveBytes.Load(), v.usage.master.cfg.Limits.Memory
	return all > limit || all > limit/2 && int64(v.size) > limit/max(v.usage.retroactiveTopics.Load(), 1)
}

func (v *retroactiveBuffer) warn(remedy string) {
	if ms := v.usage.master; ms.host.ShouldLog("recovery memory") {
		ms.cfg.Logger.Warn("Retroactive subscribers will miss earlier messages: "+remedy, "topic", broker.Clip(v.topic))
	}
}

func (v *retroactiveBuffer) grow(n int) {
	recount(&v.usage.retroactiveTopics, v.size > 0, v.size+n > 0)
	v.size += n
	v.usage.memory.Add(int64(n))
	v.usage.retroactiveBytes.Add(int64(n))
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

// find returns the buffered message with a key, or nil. The lock is held.
func (v *retroactiveBuffer) find(key string) *message.Message {
	for _, k := range slices.Backward(v.kept) {
		if k.msg.Key() == key {
			return k.msg
		}
	}
	return nil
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
