package master

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	minInactive = 2 * time.Second // lower limit for the inactivity timeout of a destination
	idlePeriod  = 5 * time.Minute // time between two scans for idle durable subscriptions, as in ActiveMQ
)

// A collector deletes the destinations and durable subscriptions that nobody uses.
type collector struct{ master *master }

// run periodically deletes inactive destinations and idle durable subscriptions, until the node
// stops being master.
func (gc *collector) run() {
	ms := gc.master
	period := ms.cfg.GCPeriod
	if period <= 0 {
		if ms.cfg.IdleDurables <= 0 {
			return
		}
		period = min(idlePeriod, max(ms.cfg.IdleDurables/4, time.Second))
	}
	t := time.NewTicker(period)
	defer t.Stop()
	for {
		select {
		case <-ms.ctx.Done():
			return
		case <-t.C:
			gc.sweep()
		}
	}
}

// sweep deletes the destinations and durable subscriptions that have been unused for too long.
func (gc *collector) sweep() {
	ms := gc.master
	n := 0
	more := func() bool { return ms.cfg.GCSweep <= 0 || n < ms.cfg.GCSweep }
	if ms.cfg.GCPeriod > 0 {
		gc.keepProducersTargets()
		for _, b := range ms.registry.boxes() {
			if gc.inactive(b) && more() {
				gc.collectQueue(b)
				n++
			}
		}
		for _, t := range ms.registry.allTopics() {
			if !t.collectable() || !t.lastUse.idle(ms.now()-inactiveTime(t.policy())) || !more() {
				continue
			}
			if gc.collectTopic(t) {
				n++
			}
		}
	}
	if ms.cfg.IdleDurables > 0 {
		for _, b := range ms.registry.boxes() {
			if b.timedOut() && b.lastUse.idle(ms.now()-gc.offlineTime(b.durable)) {
				gc.collectDurable(b)
			}
		}
	}
}

// keepProducersTargets keeps the destinations of announced producers, which may lack the permission to create them again.
func (gc *collector) keepProducersTargets() {
	ms := gc.master
	for _, c := range ms.conns.list() {
		if !c.producerSet.named.Load() {
			continue
		}
		for _, p := range c.producers() {
			if q, t := ms.registry.find(p.to); q != nil {
				q.lastUse.use(ms.now())
			} else if t != nil {
				t.lastUse.use(ms.now())
			}
		}
	}
}

// sessionGrace is the time in which mqtt.ExpireSessions deletes an abandoned session together with its subscriptions. If
// sweep came first, a returning client would resume a session that lacks its messages.
const sessionGrace = 5 * time.Minute

// offlineTime is how long sweep keeps a durable subscription without a consumer, in milliseconds.
func (gc *collector) offlineTime(s *store.Subscription) int64 {
	if session.IsSubscription(s.Name) {
		return gc.master.cfg.IdleDurables.Milliseconds() + sessionGrace.Milliseconds()
	}
	return gc.master.cfg.IdleDurables.Milliseconds()
}

// inactiveTime is how long a destination may be unused, in milliseconds.
func inactiveTime(p *policy.Policy) int64 { return max(p.InactiveTimeout, minInactive).Milliseconds() }

// inactive reports whether a queue may be deleted. The queue of an MQTT session is a subscription, and ends with that session.
// The session may be unknown here, because it is at a bridged broker or its client has not yet followed a migration.
func (gc *collector) inactive(b *mailbox) bool {
	isOrdinaryQueue := b.dest.Kind == message.Queue && b.id != 0 && !session.IsQueue(b.name)
	if !isOrdinaryQueue || !b.policy().GCInactive {
		return false
	}
	if !b.unused() || !b.lastUse.idle(gc.master.now()-inactiveTime(b.policy())) {
		return false
	}
	info, ok := gc.master.cfg.Store.Queue(b.id)
	if !ok || info.Paused {
		return false
	}
	return info.Depth == 0 && b.intake.prepared.Load().orZero().messages == 0
}

// unused reports whether a queue has neither consumers nor messages in memory.
func (b *mailbox) unused() bool { return b.stats.consumers.Load() == 0 && b.stats.volatile.Load() <= 0 }

// collectQueue deletes an inactive queue. A lookup of the queue during the deletion waits, and then
// creates the queue again. A lookup just before the deletion counts as a use, and therefore
// prevents the deletion.
//
// Messages in flight are not lost. A persistent message that is already proposed prevents the
// deletion, because the store deletes only an empty queue. A non-persistent message is resent to
// the new queue.
func (gc *collector) collectQueue(b *mailbox) {
	ms, reg := gc.master, &gc.master.registry
	name := b.dest.Name
	reg.mu.Lock()
	if reg.queues[name] != b || reg.creating[name] != nil || !b.lastUse.end(ms.now()-inactiveTime(b.policy())) {
		reg.mu.Unlock()
		return
	}
	ended := make(chan struct{})
	if !b.unused() || !b.deletion.CompareAndSwap(nil, &ended) { // a consumer or a deletion came first
		b.lastUse.begin(ms.now())
		reg.mu.Unlock()
		return
	}
	reg.dropQueue(b)
	reg.creating[name] = make(chan struct{})
	put(&reg.collecting, name, b)
	reg.mu.Unlock()
	defer func() {
		select {
		case <-ended:
		case <-ms.ctx.Done():
		}
		reg.endCreate(name)
	}()

	if !gc.closeIfIdle(b) {
		gc.restore(b, ended)
		return
	}
	x := exit{box: b, reason: ledger.Deleted, onlyEmpty: true}
	_, err := ms.proposeDeletion(ms.ctx, "delete inactive queue", &x, func(out store.Outcome, err error) {
		if err != nil || out.Code != store.Done {
			gc.restore(b, ended)
			return
		}
		defer close(ended)
		ms.cfg.Logger.Info(fmt.Sprintf("%s Inactive for longer than %d ms - removing ...", name, inactiveTime(b.policy())))
		reg.mu.Lock()
		delete(reg.collecting, name)
		reg.invalidateRoutesTo(b)
		reg.mu.Unlock()
		b.unregister(name)
	})
	if err != nil {
		ms.logFailure(err, "Cannot delete an inactive queue", "queue", name)
	}
}

// closeIfIdle closes a queue to further events, unless earlier events have left messages or
// consumers in it. It reports whether it closed the queue.
func (gc *collector) closeIfIdle(b *mailbox) bool {
	shut := make(chan bool, 1)
	b.shard.inbox.post(event{kind: evFunc, call: func() {
		ok := b.unused() && b.settled()
		b.deleted.Store(ok)
		shut <- ok
	}})
	select {
	case ok := <-shut:
		return ok
	case <-gc.master.ctx.Done():
		return false
	}
}

// settled reports whether the machine has no messages and no move from the queue is pending. The
// shard calls it.
func (b *mailbox) settled() bool {
	if b.machine == nil {
		return b.pendingMoves == 0
	}
	st := b.machine.Status()
	return b.pendingMoves == 0 && st.Held+st.Delivered+st.Ready+st.Parked+st.Delayed == 0
}

// restore reopens a queue that could not be deleted, and then closes done. The machine is rebuilt,
// because it has missed the arrivals since closeIfIdle.
func (gc *collector) restore(b *mailbox, done chan struct{}) {
	ms := gc.master
	b.shard.inbox.post(event{kind: evFunc, call: func() {
		defer close(done)
		if b.deleted.Load() {
			b.shard.forget(b, ledger.Deleted) // the queue has no non-persistent messages
			if info, ok := ms.cfg.Store.Queue(b.id); ok {
				b.tail = max(b.tail, uint64(info.Last))
			}
			b.deleted.Store(false)
			for _, l := range b.consumers() { // consumers that found the queue just before it was closed
				if l.added {
					b.open().Add(l.consumer)
				}
			}
			b.shard.mark(b)
		}
		b.lastUse.begin(ms.now())
		reg := &ms.registry
		reg.mu.Lock()
		defer reg.mu.Unlock()
		delete(reg.collecting, b.dest.Name)
		b.deletion.Store(nil)
		reg.addQueue(b)
	}})
}

// resend passes a non-persistent message to the successor of a deleted queue. The message waits in the
// registry, so that it precedes the messages of a sender that creates the successor first. The shard calls it.
func (reg *registry) resend(b *mailbox, m *message.Message) {
	ms := reg.master
	name := b.dest.Name
	reg.mu.Lock()
	put(&reg.resent, name, append(reg.resent[name], m))
	next, first := reg.queues[name], len(reg.resent[name]) == 1
	reg.mu.Unlock()
	if next != nil {
		next.receiveResent() // at once, because the inbox may already have later messages
	}
	if next != nil || !first {
		return
	}
	ms.handover.removals.Add(1) // the export must include the messages
	ms.wg.Go(func() {
		defer ms.handover.endRemoval()
		_, err := reg.queue(ms.ctx, "send", b.dest)
		if err == nil || ms.ctx.Err() != nil {
			return
		}
		for _, m := range reg.takeResent(name) {
			ms.accounts.notEnqueued(ledger.DestinationDeleted, b.dest, nil, m, nil)
			ms.cfg.Logger.Error("A non-persistent message was lost: its queue was deleted and cannot be created again", "queue", name, "err", err)
		}
	})
}

// takeResent removes and returns the messages that wait for a queue.
func (reg *registry) takeResent(name string) []*message.Message {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	all := reg.resent[name]
	delete(reg.resent, name)
	return all
}

// receiveResent adds the messages that wait for the queue. The shard calls it. A queue has the same shard
// as its predecessor.
func (b *mailbox) receiveResent() {
	for _, m := range b.shard.master.registry.takeResent(b.dest.Name) {
		b.shard.volatile(b, m, nil, failures{})
	}
}

// postResent makes the shard call receiveResent for a new queue. The messages keep the space that its
// predecessor has given them. The lock is held.
func (reg *registry) postResent(b *mailbox) {
	if len(reg.resent[b.dest.Name]) == 0 {
		return
	}
	var room reservation
	for _, m := range reg.resent[b.dest.Name] {
		room.need([]*mailbox{b}, false, m.Size)
	}
	room.force()
	b.shard.inbox.post(event{kind: evFunc, call: b.receiveResent})
	room.releaseAfterArrival()
}

// currentTopic returns t, or its successor if t was deleted as inactive.
func (reg *registry) currentTopic(t *topic) *topic {
	if !t.lastUse.ended() {
		return t
	}
	if next, err := reg.topic("send", t.dest); err == nil {
		return next
	}
	return t
}

// collectable reports whether the topic may be deleted when it is inactive. Advisory topics may
// always be deleted, because each destination can add several of them.
func (t *topic) collectable() bool {
	if t.owner != nil {
		return false // a temporary topic ends with its connection
	}
	permitted := t.policy().GCInactive || broker.IsAdvisory(t.dest)
	return permitted && t.retroactive.Load().empty()
}

// collectTopic deletes an inactive topic that has no subscriptions.
func (gc *collector) collectTopic(t *topic) (deleted bool) {
	ms, reg := gc.master, &gc.master.registry
	name := t.dest.Name
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.topics[name] != t || reg.isSubscribed(t) {
		return false
	}
	if !t.lastUse.end(ms.now() - inactiveTime(t.policy())) {
		return false
	}
	if !broker.IsAdvisory(t.dest) {
		ms.cfg.Logger.Info(fmt.Sprintf("%s Inactive for longer than %d ms - removing ...", name, inactiveTime(t.policy())))
	}
	reg.removeTopicLocked(t)
	return true
}

// collectDurable deletes a durable subscription that was offline for too long.
func (gc *collector) collectDurable(b *mailbox) {
	const op = "delete idle subscription"
	ms := gc.master
	err := ms.durables.drop(ms.ctx, op, exit{box: b, reason: ledger.SubscriptionExpired})
	switch {
	case err == nil:
		ms.cfg.Logger.Info(fmt.Sprintf("Destroying durable subscriber due to inactivity: %s, %s", b.durable.Client, b.durable.Name),
			"topic", b.durable.Topic, "offline", ms.cfg.IdleDurables)
	case broker.KindOf(err) != broker.KindInUse:
		ms.logFailure(err, "Cannot delete an idle durable subscription", "client", b.durable.Client, "subscription", b.durable.Name)
	}
}

// collected is the value of lastUse.used after the destination was deleted as inactive.
const collected = -1

// useResolution is the resolution of lastUse in milliseconds. A use within this time of the
// recorded one is not written.
const useResolution = 1000

// A lastUse records when a destination was last used. It lets the collector delete an inactive
// destination, and prevents new uses during the deletion.
type lastUse struct{ used atomic.Int64 } // milliseconds since 1970, or collected

// use records a use. It reports false if the destination was collected. The caller must then look
// the destination up again, which creates a new one.
func (l *lastUse) use(now int64) bool {
	for {
		last := l.used.Load()
		if last == collected {
			return false
		}
		if now-last < useResolution || l.used.CompareAndSwap(last, now) {
			return true
		}
	}
}

// ended reports whether the destination has been collected.
func (l *lastUse) ended() bool { return l.used.Load() == collected }

// idle reports whether the last use was no later than the given time.
func (l *lastUse) idle(then int64) bool {
	last := l.used.Load()
	return last != collected && last <= then
}

// end marks the destination as collected if its last use was no later than the given time, and
// reports whether it did.
func (l *lastUse) end(then int64) bool {
	last := l.used.Load()
	return last != collected && last <= then && l.used.CompareAndSwap(last, collected)
}

// begin marks a new or restored destination as used at now.
func (l *lastUse) begin(now int64) { l.used.Store(now) }
