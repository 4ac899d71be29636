package master

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A message is assigned to stored subscriptions when it is routed, and to non-durable subscriptions
// when it is published. If a stored subscription replaced a non-durable one in between, neither
// would receive the message. A message can likewise miss both the backfill of a new durable subscription
// and the subscription itself.

// A routeEpoch begins with such a replacement, with a new subscription of a session, or with the sendHold or the end of a backfill.
// A routed message refers to its epoch, which leads to all later ones.
type routeEpoch struct {
	next    atomic.Pointer[routeEpoch]
	pattern string   // the topics of the replaced subscription, if any
	box     *mailbox // its successor, or the subscription whose backfill has ended; may be nil

	holds   []sendHold
	senders sync.WaitGroup // the topic sends that have entered this epoch or an earlier one, and are not yet proposed
}

// A sendHold delays the sends to some topics. A send waits only for the holds of the epoch that it has
// entered, and a hold only for the sends of earlier epochs. Neither can therefore starve the other.
type sendHold struct {
	topics   string
	released context.Context
}

// enterEpoch waits for the holds on the topics of admitted sends. It returns nil if they have no topics.
func (d *registry) enterEpoch(sends []outgoing) *routeEpoch {
	if !slices.ContainsFunc(sends, func(s outgoing) bool { return len(s.topics) > 0 }) {
		return nil
	}
	e := d.joinEpoch()
	for _, h := range e.holds {
		if slices.ContainsFunc(sends, func(s outgoing) bool { return h.delays(s.topics) }) {
			<-h.released.Done()
		}
	}
	return e
}

// joinEpoch is enterEpoch for a caller that applies the holds itself.
func (d *registry) joinEpoch() *routeEpoch {
	d.mu.RLock()
	defer d.mu.RUnlock()
	e := d.epoch.Load()
	e.senders.Add(1)
	return e
}

func (h sendHold) delays(topics []topicTarget) bool {
	return h.released.Err() == nil && slices.ContainsFunc(topics, func(t topicTarget) bool { return reaches(h.topics, t.topic.dest.Name) })
}

// missingFrom returns the durable subscriptions that select a routed message, but are missing from
// its targets. It serves the messages that cannot be routed again, and does not block.
func (ds *durables) missingFrom(m *message.Message, topics []topicTarget, targets []*mailbox, from *localConn) (late []*mailbox) {
	var has map[*mailbox]bool
	for _, box := range targets {
		put(&has, box, true)
	}
	for _, t := range topics {
		d := t.topic.dest
		if d.Kind != message.Topic || broker.IsAdvisory(d) {
			continue
		}
		published := sync.OnceValue(func() *message.Message { return ds.master.publishedIn(d, m) })
		for _, box := range ds.master.registry.durablesOf(d.Name) {
			if has[box] {
				continue
			}
			if box.accepts(published(), from) || readsDestination(box.selector) && ds.acceptsOnAnyLeg(box, d, m, from) {
				put(&has, box, true)
				late = append(late, box)
			}
		}
	}
	return late
}

// acceptsOnAnyLeg reports whether a subscription accepts m with the headers of one of its ways to a topic.
func (ds *durables) acceptsOnAnyLeg(box *mailbox, topic message.Destination, m *message.Message, from *localConn) bool {
	rt, err := ds.master.router.plannedRoute(m.Destination)
	accepts := func(l leg) bool { return l.to == topic && l.takes(m) && l.withHeaders(box.accepts)(m, from) }
	return err == nil && slices.ContainsFunc(rt.toTopics, accepts)
}

// leave must be called as soon as the sends are proposed or given up. e may be nil.
func (e *routeEpoch) leave() {
	if e != nil {
		e.senders.Done()
	}
}

// ended reports whether a later epoch has begun. e may be nil.
func (e *routeEpoch) ended() bool { return e != nil && e.next.Load() != nil }

// precedes reports whether box has begun a later epoch.
func (e *routeEpoch) precedes(box *mailbox) bool {
	for e.ended() {
		if e = e.next.Load(); e.box == box {
			return true
		}
	}
	return false
}

// publish is topic.publish for a message that was routed to boxes in the epoch e, which may be nil. The
// successors that the route lacks receive the message in memory, as the replaced subscriptions would have.
func (e *routeEpoch) publish(t *topic, m *message.Message, boxes []*mailbox, from *localConn, bytes int64, enqueued bool, audit *topicAudit) bool {
	subscribed := t.publish(m, from, bytes, enqueued, audit) // first, because the epoch ends before the subscription leaves
	for e.ended() {
		e = e.next.Load()
		box := e.box
		if e.replacedReaderOf(t) && !slices.Contains(boxes, box) && box.fromOthers(m, from) {
			routed := m
			if m.Destination != t.dest {
				routed = m.RoutedTo(t.dest)
			}
			box.enqueueVolatile(withReached(routed), from, 0, failures{})
		}
	}
	return subscribed
}

// replacedReaderOf reports whether the epoch began with the replacement of a subscription that received from t.
func (e *routeEpoch) replacedReaderOf(t *topic) bool {
	ordinary := t.owner == nil && !broker.IsAdvisory(t.dest)
	return e.pattern != "" && ordinary && reaches(e.pattern, t.dest.Name)
}

// prune unlinks the later epochs whose subscriptions have been deleted, except for the current epoch. It
// stops at an epoch in visited. Calls must not overlap.
func (e *routeEpoch) prune(visited map[*routeEpoch]bool) {
	for ; e.ended() && !visited[e]; e = e.next.Load() {
		visited[e] = true
		for next := e.next.Load(); next.ended() && (next.box == nil || next.box.removed.Load()); next = e.next.Load() {
			e.next.Store(next.next.Load())
		}
	}
}

// beginEpoch ends the current epoch, and returns it.
func (d *registry) beginEpoch(next *routeEpoch) *routeEpoch {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.epoch.Load()
	next.holds = slices.DeleteFunc(append(next.holds, old.holds...), func(h sendHold) bool { return h.released.Err() != nil })
	next.senders.Go(old.senders.Wait)
	d.epoch.Swap(next).next.Store(next)
	return old
}

// awaitEarlierSends waits until the sends whose routes lack the latest subscriptions of the connection's session are applied. A
// consumer then finds their messages among the retained and buffered ones.
func (c *localConn) awaitEarlierSends() error {
	e := c.missedEpoch.Swap(nil)
	if e == nil {
		return nil
	}
	if e.senders.Wait(); c.master.admission.inFlight() == 0 {
		return nil
	}
	return c.master.proposeThen(c.Ctx, "subscribe", new(store.Batch), func(store.Result, error) {})
}

// replaceSubscription makes box the successor of the connection's non-durable subscription to a topic.
func (c *localConn) replaceSubscription(topic string, box *mailbox) {
	if box == nil {
		return
	}
	d, reg := withSingleTail(c.master.dotted(message.Destination{Kind: message.Topic, Name: topic})), &c.master.registry
	reg.beginEpoch(&routeEpoch{pattern: d.Name, box: box})
	old := slices.DeleteFunc(c.subscriptions(), func(s *subscription) bool { return s.spec.IsDurable() || s.spec.Destination != d })
	if len(old) == 1 { // otherwise only the protocol knows which one ends
		old[0].leave()
	}
}
