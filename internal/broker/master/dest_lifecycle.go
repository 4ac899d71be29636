package master

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

func (c *localConn) Create(d message.Destination) error {
	const op = "create"
	if err := c.mayCreateAll(c.master.dotted(d)); err != nil {
		return err
	}
	if c.migrates() {
		if err := c.master.sessions.checkClientFinds(op, d); err != nil {
			return err
		}
	}
	if err := c.createAll(op, d); err != nil || d.Kind != message.Topic {
		return err
	}
	return c.master.registry.stored.sync(op)
}

func (c *localConn) CreateForProducer(to message.Destination) error {
	const op = "produce"
	if to.IsZero() {
		return nil
	}
	if err := c.MayProduce(to); err != nil {
		return err
	}
	return c.createAll(op, to)
}

// createAll creates each part of d that is an ordinary queue or topic. It uses the router, so that the
// permissions and limits of a send apply.
func (c *localConn) createAll(op string, d message.Destination) error {
	if err := c.usable(op); err != nil {
		return err
	}
	list, err := c.master.dotted(d).Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Op: op, Err: err}
	}
	for _, one := range list {
		if one.Kind.IsTemp() || wildcard.IsPattern(one.Name) || broker.IsAdvisory(one) || c.master.host.ManagesJobs(one) || c.master.host.AnswersStatistics(one) {
			continue
		}
		if _, err := c.master.router.buildRoute(c.Ctx, op, one, c, func(l leg) bool { return l.to == one }); err != nil {
			return err
		}
	}
	return nil
}

// createConfigured creates the destinations of Config.Destinations.
func (ms *master) createConfigured() {
	defer close(ms.registry.declared)
	ms.createDestinations(ms.cfg.Destinations)
}

// createDestinations creates configured destinations, and logs the failures.
func (ms *master) createDestinations(all []message.Destination) {
	const op = "create destination"
	for _, d := range all {
		d = ms.dotted(d)
		err := broker.CheckName(op, d)
		switch {
		case err != nil:
		case d.Kind == message.Topic:
			err = ms.registry.declareTopic(op, d)
		case d.Kind == message.Queue:
			_, err = ms.queue(ms.ctx, op, d)
		default:
			err = broker.Errorf(broker.KindInvalidDestination, op, "%s: only a connection can create a temporary destination", d)
		}
		if ms.ctx.Err() != nil {
			return
		}
		if err != nil {
			ms.uncreated.Store(d, true)
			ms.logFailure(err, "Cannot create a configured destination", "destination", d.String())
		}
	}
}

// createDLQOp is the operation that creates a dead letter queue. No limit applies to it.
const createDLQOp = "create dead letter queue"

// A quota counts the destinations that match a policy with MaxDestinations.
type quota struct {
	entry          *policy.Entry
	queues, topics int
}

// quotasOf returns a quota for each policy that has MaxDestinations.
func quotasOf(ps *policy.Set) []quota {
	var all []quota
	add := func(e *policy.Entry) {
		if e != nil && e.Policy.MaxDestinations > 0 {
			all = append(all, quota{entry: e})
		}
	}
	add(ps.Default)
	for i := range ps.Entries {
		add(&ps.Entries[i])
	}
	return all
}

// count updates the quotas for a destination that was added (n is 1) or removed
// (n is -1). The lock is held.
func (d *registry) count(to message.Destination, n int) {
	for i := range d.quotas {
		switch q := &d.quotas[i]; {
		case !q.entry.Matches(to) || broker.IsAdvisory(to):
		case to.Kind.IsTopic():
			q.topics += n
		default:
			q.queues += n
		}
	}
}

// mayAdd refuses a destination that would exceed MaxDestinations of its policy. The registry's lock
// is held.
func (ms *master) mayAdd(op string, d message.Destination) error {
	if len(ms.registry.quotas) == 0 || op == createDLQOp || broker.IsAdvisory(d) {
		return nil
	}
	e := ms.rules().Policies.EntryFor(d)
	for _, q := range ms.registry.quotas {
		n := q.queues
		if d.Kind.IsTopic() {
			n = q.topics
		}
		if q.entry == e && n >= e.Policy.MaxDestinations {
			return broker.Errorf(broker.KindResourceLimit, op, "cannot create %s: maxDestinations of the policy for %q is %d, and %d exist",
				d, e.EffectivePattern(), e.Policy.MaxDestinations, n)
		}
	}
	return nil
}

// deletionTimeout is how long a sender waits for the outcome of a queue's deletion. A deletion
// normally takes one log flush.
const deletionTimeout = time.Second

// deleteQueue deletes the queue x.box. A concurrent sender to the queue waits for the outcome of
// the deletion, and then creates the queue again.
func (ms *master) deleteQueue(ctx context.Context, op string, x *exit) (store.Outcome, error) {
	then, err := ms.beginQueueDeletion(op, x)
	if err != nil {
		return store.Outcome{}, err
	}
	return ms.proposeDeletion(ctx, op, x, then)
}

// beginQueueDeletion makes senders wait, and returns the function that handles the outcome.
func (ms *master) beginQueueDeletion(op string, x *exit) (func(store.Outcome, error), error) {
	box, ended := x.box, make(chan struct{})
	if !box.deletion.CompareAndSwap(nil, &ended) {
		return nil, broker.Errorf(broker.KindInUse, op, "%s is already being deleted", box.dest)
	}
	return func(out store.Outcome, err error) {
		defer close(ended)
		if err != nil || out.Code == store.NotEmpty || out.Code == store.Locked {
			box.deletion.Store(nil)
			return
		}
		x.applied(&out)
		box.unregister(box.dest.Name)
	}, nil
}

// awaitDeletions waits while one of the message's queues is being deleted. It reports
// false if that takes too long.
func (s *outgoing) awaitDeletions(ctx context.Context) bool {
	for _, b := range s.boxes {
		ended := b.deletion.Load()
		if ended == nil {
			continue
		}
		timeout := time.NewTimer(deletionTimeout)
		defer timeout.Stop()
		select {
		case <-*ended:
		case <-ctx.Done():
			return false
		case <-timeout.C:
			return false
		}
	}
	return true
}

// entered lists the targets of a batch that is about to be proposed. The log orders their deletions
// after that batch. A batch that also removes the message's source would otherwise lose the message.
type entered []*mailbox

// enter adds a target. It reports false if the deletion of the target may already be proposed.
func (e *entered) enter(b *mailbox) bool {
	if n := len(*e); n > 0 && (*e)[n-1] == b {
		return true
	}
	b.intake.entering.Add(1)
	if b.intake.deleting.Load() > 0 || b.removed.Load() {
		entered{b}.leave()
		return false
	}
	*e = append(*e, b)
	return true
}

// enterQueues adds all stored queues of the messages, or none.
func (e *entered) enterQueues(sends []outgoing) bool {
	before := len(*e)
	for i := range sends {
		for _, box := range sends[i].boxes[:sends[i].stored] {
			if box.dest.Kind == message.Queue && !e.enter(box) {
				(*e)[before:].leave()
				*e = (*e)[:before]
				return false
			}
		}
	}
	return true
}

// leave must be called as soon as the batch is proposed or given up.
func (e entered) leave() {
	for _, b := range e {
		if b.intake.entering.Add(-1) == 0 && b.intake.deleting.Load() > 0 {
			b.gate.open()
		}
	}
}

// isBeingDeleted reports whether the outcome of a proposed deletion is unknown.
func (b *mailbox) isBeingDeleted() bool { return b.intake.deleting.Load() > 0 && !b.removed.Load() }

// proposeDeletion is proposeAndWait for the deletion of a mailbox; see entered.
func (ms *master) proposeDeletion(ctx context.Context, op string, x *exit, then func(store.Outcome, error)) (store.Outcome, error) {
	return ms.proposeAndWait(ctx, op, x.batch(), x.box.closeIntake(then))
}

// closeIntake waits for the batches that have entered the mailbox. The caller passes the outcome of the
// deletion to the result, which calls then.
func (b *mailbox) closeIntake(then func(store.Outcome, error)) func(store.Outcome, error) {
	in := &b.intake
	in.deleting.Add(1)
	for left := b.gate.wait(); in.entering.Load() > 0; left = b.gate.wait() {
		<-left
	}
	return func(out store.Outcome, err error) {
		if err != nil || out.Code != store.Done {
			in.deleting.Add(-1)
		}
		then(out, err)
	}
}

const (
	minInactive = 2 * time.Second // lower limit for the inactivity timeout of a destination
	idlePeriod  = 5 * time.Minute // time between two scans for idle durable subscriptions, as in ActiveMQ
)

// gcLoop periodically deletes inactive destinations and idle durable subscriptions, until the node
// stops being master.
func (ms *master) gcLoop() {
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
			ms.sweep()
		}
	}
}

// sweep deletes the destinations and durable subscriptions that have been unused for too long.
func (ms *master) sweep() {
	n := 0
	more := func() bool { return ms.cfg.GCSweep <= 0 || n < ms.cfg.GCSweep }
	if ms.cfg.GCPeriod > 0 {
		ms.keepProducersTargets()
		for _, b := range ms.registry.boxes() {
			if ms.inactive(b) && more() {
				ms.collectQueue(b)
				n++
			}
		}
		for _, t := range ms.registry.allTopics() {
			if t.owner == nil && t.collectable() && t.retroactive.Load().empty() && t.lastUse.idle(ms.now()-inactiveTime(t.policy())) && more() {
				if ms.collectTopic(t) {
					n++
				}
			}
		}
	}
	if ms.cfg.IdleDurables > 0 {
		for _, b := range ms.registry.boxes() {
			if b.timedOut() && b.lastUse.idle(ms.now()-ms.offlineTime(b.durable)) {
				ms.collectDurable(b)
			}
		}
	}
}

// keepProducersTargets keeps the destinations of announced producers, which may lack the permission to create them again.
func (ms *master) keepProducersTargets() {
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
func (ms *master) offlineTime(s *store.Subscription) int64 {
	if session.IsSubscription(s.Name) {
		return ms.cfg.IdleDurables.Milliseconds() + sessionGrace.Milliseconds()
	}
	return ms.cfg.IdleDurables.Milliseconds()
}

// inactiveTime is how long a destination may be unused, in milliseconds.
func inactiveTime(p *policy.Policy) int64 { return max(p.InactiveTimeout, minInactive).Milliseconds() }

// inactive reports whether a queue may be deleted. The queue of an MQTT session is a subscription, and ends with that session.
// The session may be unknown here, because it is at a bridged broker or its client has not yet followed a migration.
func (ms *master) inactive(b *mailbox) bool {
	if b.dest.Kind != message.Queue || b.id == 0 || session.IsQueue(b.name) || !b.policy().GCInactive || !b.unused() || !b.lastUse.idle(ms.now()-inactiveTime(b.policy())) {
		return false
	}
	info, ok := ms.cfg.Store.Queue(b.id)
	return ok && info.Depth == 0 && !info.Paused && b.intake.prepared.Load().orZero().messages == 0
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
func (ms *master) collectQueue(b *mailbox) {
	reg := &ms.registry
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

	if !ms.closeIfIdle(b) {
		ms.restore(b, ended)
		return
	}
	x := exit{box: b, reason: ledger.Deleted, onlyEmpty: true}
	_, err := ms.proposeDeletion(ms.ctx, "delete inactive queue", &x, func(out store.Outcome, err error) {
		if err != nil || out.Code != store.Done {
			ms.restore(b, ended)
			return
		}
		defer close(ended)
		ms.cfg.Logger.Info(fmt.Sprintf("%s Inactive for longer than %d ms - removing ...", name, inactiveTime(b.policy())))
		reg.mu.Lock()
		delete(reg.collecting, name)
		reg.generation.Add(1)
		reg.mu.Unlock()
		b.unregister(name)
	})
	if err != nil {
		ms.logFailure(err, "Cannot delete an inactive queue", "queue", name)
	}
}

// closeIfIdle closes a queue to further events, unless earlier events have left messages or
// consumers in it. It reports whether it closed the queue.
func (ms *master) closeIfIdle(b *mailbox) bool {
	shut := make(chan bool, 1)
	b.shard.inbox.post(event{kind: evFunc, call: func() {
		ok := b.unused() && b.settled()
		b.deleted.Store(ok)
		shut <- ok
	}})
	select {
	case ok := <-shut:
		return ok
	case <-ms.ctx.Done():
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
func (ms *master) restore(b *mailbox, done chan struct{}) {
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
func (ms *master) resend(b *mailbox, m *message.Message) {
	reg, name := &ms.registry, b.dest.Name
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
		_, err := ms.queue(ms.ctx, "send", b.dest)
		if err == nil || ms.ctx.Err() != nil {
			return
		}
		for _, m := range reg.takeResent(name) {
			ms.notEnqueued(ledger.DestinationDeleted, b.dest, nil, m, nil)
			ms.cfg.Logger.Error("A non-persistent message was lost: its queue was deleted and cannot be created again", "queue", name, "err", err)
		}
	})
}

// takeResent removes and returns the messages that wait for a queue.
func (d *registry) takeResent(name string) []*message.Message {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := d.resent[name]
	delete(d.resent, name)
	return all
}

// receiveResent adds the messages that wait for the queue. The shard calls it. A queue has the same shard
// as its predecessor.
func (b *mailbox) receiveResent() {
	for _, m := range b.shard.master.registry.takeResent(b.dest.Name) {
		b.shard.volatile(b, m, nil)
	}
}

// postResent makes the shard call receiveResent for a new queue. The messages keep the space that its
// predecessor has given them. The lock is held.
func (d *registry) postResent(b *mailbox) {
	if len(d.resent[b.dest.Name]) == 0 {
		return
	}
	var room reservation
	for _, m := range d.resent[b.dest.Name] {
		room.need([]*mailbox{b}, false, m.Size)
	}
	room.force()
	b.shard.inbox.post(event{kind: evFunc, call: b.receiveResent})
	room.releaseAfterArrival()
}

// currentTopic returns t, or its successor if t was deleted as inactive.
func (ms *master) currentTopic(t *topic) *topic {
	if !t.lastUse.ended() {
		return t
	}
	if next, err := ms.registry.topic("send", t.dest); err == nil {
		return next
	}
	return t
}

// collectable reports whether the topic may be deleted when it is inactive. Advisory topics may
// always be deleted, because each destination can add several of them.
func (t *topic) collectable() bool { return t.policy().GCInactive || broker.IsAdvisory(t.dest) }

// collectTopic deletes an inactive topic that has no subscriptions.
func (ms *master) collectTopic(t *topic) (deleted bool) {
	reg := &ms.registry
	name := t.dest.Name
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.topics[name] != t || t.subscribers.Load() != nil || !reg.durables[name].empty() || !t.lastUse.end(ms.now()-inactiveTime(t.policy())) {
		return false
	}
	if !broker.IsAdvisory(t.dest) {
		ms.cfg.Logger.Info(fmt.Sprintf("%s Inactive for longer than %d ms - removing ...", name, inactiveTime(t.policy())))
	}
	ms.removeTopicLocked(t)
	return true
}

// removeTopicLocked removes an unused topic from the registry. The registry's lock is held.
func (ms *master) removeTopicLocked(t *topic) {
	reg := &ms.registry
	t.setRetroactive(nil)
	delete(reg.topics, t.dest.Name)
	reg.topicNames.remove(t.dest.Name)
	reg.resources.release(&t.charge)
	reg.stored.remove(t.dest.Name)
	reg.count(t.dest, -1)
	reg.generation.Add(1)
	ms.observe(Event{Kind: DestinationRemoved, Destination: t.dest})
}

// forgetTopic removes a topic on request, unless the topic has gained a subscription in the
// meantime.
func (ms *master) forgetTopic(op, name string) error {
	reg := &ms.registry
	<-reg.stored.restored
	reg.mu.Lock()
	if t := reg.topics[name]; t != nil && t.subscribers.Load() == nil && reg.durables[name].empty() && t.lastUse.end(ms.now()) {
		ms.removeTopicLocked(t)
	}
	reg.mu.Unlock()
	return reg.stored.sync(op)
}

// collectDurable deletes a durable subscription that was offline for too long.
func (ms *master) collectDurable(b *mailbox) {
	const op = "delete idle subscription"
	err := ms.durables.drop(ms.ctx, op, exit{box: b, reason: ledger.SubscriptionExpired})
	switch {
	case err == nil:
		ms.cfg.Logger.Info(fmt.Sprintf("Destroying durable subscriber due to inactivity: %s, %s", b.durable.Client, b.durable.Name),
			"topic", b.durable.Topic, "offline", ms.cfg.IdleDurables)
	case broker.KindOf(err) != broker.KindInUse:
		ms.logFailure(err, "Cannot delete an idle durable subscription", "client", b.durable.Client, "subscription", b.durable.Name)
	}
}

// use records a use of the message's destinations. It reports false if one of them was deleted, in
// which case the message must be routed again. Only its consumers use a durable subscription.
func (s *outgoing) use(ms *master) bool {
	for _, b := range s.boxes {
		if b.removed.Load() || b.durable == nil && b.policy().GCInactive && !b.lastUse.use(ms.now()) {
			return false
		}
	}
	for i := range s.topics {
		if t := s.topics[i].topic; !t.lastUse.use(ms.now()) {
			return false
		}
	}
	return true
}

// refreshRoute routes a message again if one of its destinations was deleted while the message was
// blocked by flow control or waited for its commit. If the outcome of a deletion is still unknown,
// refreshRoute refuses a commit, because the log could otherwise commit the rest of the transaction
// without this message.
func (c *localConn) refreshRoute(op string, s *outgoing) error {
	for attempt := range 10 {
		if !s.awaitDeletions(c.Ctx) && op == "commit" {
			return broker.Errorf(broker.KindInUse, op, "%s is being deleted", s.msg.Destination)
		}
		if attempt > 1 && len(s.topics) > 0 {
			s.dropDeleted()
		}
		if s.use(c.master) && (attempt > 0 || len(s.topics) == 0 || !s.epoch.ended()) {
			return nil
		}
		if err := c.master.router.findTargets(c.Ctx, op, s, c); err != nil {
			return err
		}
	}
	return broker.Errorf(broker.KindInvalidDestination, op, "%s was deleted", s.msg.Destination)
}

// dropDeleted forgets the targets that were deleted on request. A topic with many subscriptions can
// lose one during every build of its route.
func (s *outgoing) dropDeleted() {
	s.dropTargets(func(b *mailbox) bool { return b.removed.Load() && !b.lastUse.ended() })
}

// dropTargets removes mailboxes from the targets, whose slice a cached route may share.
func (s *outgoing) dropTargets(drop func(*mailbox) bool) {
	all, stored := s.boxes, s.stored
	s.boxes = make([]*mailbox, 0, len(all))
	for i, b := range all {
		if !drop(b) {
			s.boxes = append(s.boxes, b)
		} else if i < stored {
			s.stored--
		}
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
