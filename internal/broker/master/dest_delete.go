package master

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// deletionTimeout is how long a sender waits for the outcome of a queue's deletion. A deletion
// normally takes one log flush.
const deletionTimeout = time.Second

// deleteQueue deletes the queue x.box. A concurrent sender to the queue waits for the outcome of
// the deletion, and then creates the queue again.
func (reg *registry) deleteQueue(ctx context.Context, op string, x *exit) (store.Outcome, error) {
	then, err := reg.beginQueueDeletion(op, x)
	if err != nil {
		return store.Outcome{}, err
	}
	return reg.master.proposeDeletion(ctx, op, x, then)
}

// beginQueueDeletion makes senders wait, and returns the function that handles the outcome.
func (reg *registry) beginQueueDeletion(op string, x *exit) (func(store.Outcome, error), error) {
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

// isSubscribed reports whether a subscription names the topic. The lock is held.
func (reg *registry) isSubscribed(t *topic) bool {
	return t.hasSubscribersLocked() || reg.namedByDurables[t.dest.Name] > 0
}

// removeTopicLocked removes an unused topic from the registry. The lock is held.
func (reg *registry) removeTopicLocked(t *topic) {
	t.setRetroactive(nil)
	delete(reg.topics, t.dest.Name)
	reg.listed.topics.remove(Found{t: t})
	reg.topicNames.Delete(t.dest.Name, 0)
	reg.resources.release(&t.charge)
	reg.stored.remove(t.dest.Name)
	reg.count(t.dest, -1)
	reg.invalidateRoutes(t.dest)
	reg.master.observe(Event{Kind: DestinationRemoved, Destination: t.dest})
}

// forgetTopic removes a topic on request, unless the topic has gained a subscription in the
// meantime.
func (reg *registry) forgetTopic(op, name string) error {
	<-reg.stored.restored
	reg.mu.Lock()
	if t := reg.topics[name]; t != nil && !reg.isSubscribed(t) {
		if t.lastUse.end(reg.master.now()) {
			reg.removeTopicLocked(t)
		}
	}
	reg.mu.Unlock()
	return reg.stored.sync(op)
}

// use records a use of the message's destinations. It reports false if one of them was deleted, in
// which case the message must be routed again. Only its consumers use a durable subscription.
func (s *outgoing) use(ms *master) bool {
	for _, b := range s.boxes {
		if b.removed.Load() {
			return false
		}
		if collectable := b.durable == nil && b.policy().GCInactive; collectable && !b.lastUse.use(ms.now()) {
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
		if s.use(c.master) {
			missesSubscribers := attempt == 0 && len(s.topics) > 0 && s.epoch.ended()
			if !missesSubscribers {
				return nil
			}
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
