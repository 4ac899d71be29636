package master

import (
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A liveJoin is the joinTarget for one name of a non-durable subscription. Its hold is the lock under which
// retained messages are published. Other messages need no hold before topic.join, which replays the topic's
// buffer and adds the subscriber under the buffer's lock. A subscription that wants no retained messages
// therefore needs only the last step of a join, which is subscription.takeFrom.
type liveJoin struct {
	source *source
	name   message.Destination // a topic or a pattern
	audit  *topicAudit         // the keys of the retained messages that the subscription has received
}

// joinWithRetained is takeFrom for a topic or a pattern of topics, and delivers their retained messages first.
// The subscription has joined the names in earlier, and all its joins share audit.
func (s *subscription) joinWithRetained(d message.Destination, earlier []message.Destination, audit *topicAudit) (err error) {
	ms := s.conn.master
	ms.registry.countCreators()
	var t *topic
	if !s.conn.virtualTopics().watches(d) {
		if t, err = ms.registry.topicFor("subscribe", d, s.creator()); err != nil {
			return err
		}
	}
	ms.registry.mu.Lock()
	s.listenLocked(d, t)
	to := &liveJoin{source: s.live, name: d, audit: audit}
	ms.registry.mu.Unlock()

	j := join{to: to, retained: &retainedReplay{sub: s, to: to, names: []message.Destination{d}, earlier: earlier}}
	return j.run()
}

func (lj *liveJoin) admit(m *message.Message) (int64, error) {
	c, size := lj.source.sub.conn, int64(m.Size())
	if c.master.usage.full(false, size) != nil {
		return 0, broker.Errorf(broker.KindResourceLimit, "subscribe", "the broker has no space for a copy of the retained message of %s: subscribe again later", m.Destination)
	}
	return size, c.closedError(c.master.admission.acquire(c.Ctx, size))
}

func (lj *liveJoin) deliver(m *message.Message, admitted int64) {
	if l := lj.source; l.box.policy().Audit && lj.audit.has(keyDigest(m)) {
		l.sub.conn.master.admission.release(admitted)
	} else {
		l.replay(m, admitted)
	}
}

func (lj *liveJoin) holdSends(retained *retainedReplay) (release func(), err error) {
	return retained.holdPublishers(), nil
}

func (lj *liveJoin) attach() error {
	s := lj.source.sub
	err := s.takeFrom(lj.name)
	reg := &s.conn.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, m := range s.buffered { // their buffers were removed in the meantime
		lj.source.replay(m, 0)
	}
	s.buffered = nil
	return err
}

// A non-durable subscription stores nothing, and its mailbox applies its own limits.

func (*liveJoin) flushIfFull() error                                      { return nil }
func (*liveJoin) buffered() []*message.Message                            { return nil }
func (*liveJoin) newestThatFit(all []*message.Message) []*message.Message { return all }

func (*liveJoin) recordRetained(m *message.Message, _ string, _ *message.Message, _ store.Pos) *message.Message {
	return m
}

// replay posts an earlier message to a non-durable subscription. The shard releases the admitted bytes.
func (l *source) replay(m *message.Message, admitted int64) {
	if m.Persistent {
		l.sub.replayed.Store(true)
	}
	l.box.shard.inbox.post(event{kind: evPublish, sources: []*source{l}, msg: m, bytes: admitted})
}

// joinTopic subscribes to one topic.
func (s *subscription) joinTopic(d message.Destination) error {
	const op = "subscribe"
	ms := s.conn.master
	ms.registry.countCreators()
	reg := &ms.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	t, _ := reg.temps[d].(*topic)
	switch {
	case d.Kind == message.Topic:
		var err error
		if t, err = ms.registry.topicLocked(op, d, s.creator()); err != nil {
			return err
		}
	case t == nil:
		return broker.Errorf(broker.KindInvalidDestination, op, "%s does not exist", d)
	case !t.owner.is(s.conn):
		return broker.Errorf(broker.KindInvalidDestination, op, "%s belongs to another connection", d)
	}
	s.recoverWildcards(t)
	s.joinLocked(t)
	return nil
}

// listenLocked creates the mailbox for the pending messages of a non-durable topic subscription. t
// is nil for a pattern. The registry's lock is held.
func (s *subscription) listenLocked(d message.Destination, t *topic) {
	if s.live != nil {
		return
	}
	ms := s.conn.master
	name := fmt.Sprintf("%s#%d", d.Name, ms.ids.Add(1))
	s.box = &mailbox{name: name, dest: d, shard: ms.registry.shardOf(name)}
	s.box.withPolicy(ms, d).label = ms.trace.place(d, nil)
	if s.pool == nil && t != nil { // the subscription has only this topic
		s.box.topicLedger = &t.ledger
	}
	s.live = s.newSource(s.box)
	s.attach(s.live)
}

// joinLocked adds the subscription to the subscribers of a topic. The registry's lock is held.
func (s *subscription) joinLocked(t *topic) {
	s.listenLocked(t.dest, t)
	if !s.mayJoin(t) {
		return
	}
	s.setTopics(append(s.topics, t))
	t.join(s.live)
}

// mayJoin reports whether the subscription is open and has not joined a topic yet.
func (s *subscription) mayJoin(t *topic) bool { return !s.live.closed.Load() && !s.hasJoined(t) }

// join adds a non-durable subscription. The registry's lock is held.
func (t *topic) join(l *source) {
	if t.alreadyForwarded(l.sub) {
		t.standby = append(t.standby, l)
		return
	}
	if v := t.retroactive.Load(); v != nil && l.sub.recovers(t) {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.replay(l.sub, t.dest.Name, l.replayBuffered)
	}
	next := new(subscriberSet)
	if old := t.subscribers.Load(); old != nil {
		next = &subscriberSet{parts: slices.Clone(old.parts), n: old.n, closed: old.closed, unfiltered: old.unfiltered}
	}
	next.add(l)
	t.standIns += l.standIn()
	t.setSubscribers(next)
}

// hasJoined reports whether the subscription receives from a topic. It searches the subscription's
// topics or the topic's subscribers, whichever list is shorter.
func (s *subscription) hasJoined(t *topic) bool {
	a := t.subscribers.Load()
	switch {
	case len(t.standby) > 0 || a != nil && a.n >= len(s.topics):
		return slices.Contains(s.topics, t)
	case a == nil:
		return false
	}
	return slices.ContainsFunc(a.parts, func(p shardSources) bool { return p.shard == s.live.box.shard && slices.Contains(p.sources, s.live) })
}

// setTopics replaces the list of joined topics. The registry's lock is held.
func (s *subscription) setTopics(topics []*topic) {
	if s.pool != nil && !s.conn.standsIn() { // see overheadLocked
		s.conn.master.registry.resources.addMatches(int64(len(topics) - len(s.topics)))
	}
	s.topics = topics
}
