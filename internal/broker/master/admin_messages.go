package master

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
)

// Remove removes the selected messages from any position in a queue. RestoreFromBin can restore them.
// Messages that consumers hold are skipped. With an error, the Change reports the progress so far.
func (b *Broker) Remove(ctx context.Context, name string, s Selection) (Change, error) {
	const op = "remove"
	ms, box, err := b.lookupQueue(op, name)
	if err != nil {
		return Change{}, err
	}
	z := &bulkOp{box: box, reason: ledger.Removed, erases: ReviewOf(ctx).erases}
	if err := z.check(ctx, op, &s); err != nil {
		return Change{}, err
	}
	v := box.volume()
	if review := ReviewOf(ctx); review.DryRun || ms.cfg.Bin.Keep > 0 && ms.bin.checkSpace(v.bytes, v.bytes, ms.bin.arriving.Load()) != nil {
		var skipped Change
		if v, skipped, err = z.survey(ctx, op, &s); err != nil {
			return Change{}, err
		} else if v.messages == 0 {
			return skipped, review.proceed(0, false)
		}
	}
	var c Change
	err = ms.bin.discardVia(ctx, op, v, v.bytes, func(toBin bool) (err error) {
		if toBin {
			z.bin, err = ms.bin.find(ctx, box)
			defer ms.bin.removals.release(z.bin)
		}
		if err == nil {
			c, err = z.run(ctx, op, s)
			ReviewOf(ctx).took(ms, uint64(c.Done), z.bin)
		}
		return err
	})
	return c, err
}

// Move moves the selected messages of a queue to another destination, and routes them like new
// sends. Each message moves atomically. In other respects Move is like Remove.
func (b *Broker) Move(ctx context.Context, name string, s Selection, to message.Destination) (Change, error) {
	const op = "move"
	if ms := b.current(); ms != nil {
		to = ms.dotted(to)
	}
	if err := checkTarget(op, to); err != nil {
		return Change{}, err
	}
	if to == (message.Destination{Kind: message.Queue, Name: name}) {
		return Change{}, broker.Errorf(broker.KindInvalidArgument, op, "the messages are already in %s", to)
	}
	ms, box, err := b.lookupQueue(op, name)
	if err != nil {
		return Change{}, err
	}
	forward, review := forwardTo(ms, op, box.dest, to), ReviewOf(ctx)
	review.Creates = ms.queueCreatedBy(to)
	z := &bulkOp{box: box, reason: ledger.Moved, to: func(ctx context.Context, m *message.Message) (*outgoing, error) {
		on, err := forward(ctx, m)
		if err = cmp.Or(err, checkKept(op, on)); err != nil {
			return on, err
		}
		if on.expiresUnseen() && !box.discardsAsExpired(m) && !review.Force {
			return on, expiredError(op, to, review.forceHint("moves it all the same"))
		}
		ms.durables.keepAll(ctx, on.recipients)
		return on, nil
	}}
	return z.checkAndRun(ctx, op, s)
}

// expiresUnseen reports whether each recipient would discard the message at once as expired.
func (s *outgoing) expiresUnseen() bool {
	return len(s.recipients) > 0 && !slices.ContainsFunc(s.recipients, func(b *mailbox) bool { return !b.discardsAsExpired(s.msg) })
}

func expiredError(op string, to message.Destination, hint string) error {
	return broker.Errorf(broker.KindInvalidDestination, op, "the message has expired, and the policy of %s would discard it%s", to, hint)
}

// readdressed returns m as an operator moves or copies it. A dead letter keeps its origin in another dead letter queue.
func (dl *deadLetterRouter) readdressed(m *message.Message, from, to message.Destination) *message.Message {
	c := *m
	switch c.Destination = to; {
	case !hasFailed(m):
		c.Original = m.Destination
	case !dl.keepsOriginIn(to, from, m):
		c.Original, c.Properties = from, slices.DeleteFunc(slices.Clone(m.Properties), describesOrigin)
		if dl.master.rules().isDLQ(from) || dl.master.rules().isDLQ(m.Destination) { // the time was that of the dead letter queue
			c.Expiration = 0
		}
	}
	return &c
}

// park removes the expiry of a routed message that an operator sends to a dead letter queue, where it would destroy
// the message. All copies share one header, so park refuses a message that other recipients need with its expiry.
func (dl *deadLetterRouter) park(op string, s *outgoing) error {
	named := !s.msg.Destination.Composite() && dl.master.rules().isDLQ(s.msg.Destination)
	if s.msg.Expiration == 0 || !named && !slices.ContainsFunc(s.boxes, (*mailbox).isDLQ) {
		return nil
	}
	if !named && slices.ContainsFunc(s.boxes, func(b *mailbox) bool { return !b.isDLQ() }) {
		return broker.Errorf(broker.KindInvalidDestination, op, "%s leads to a dead letter queue and to other recipients, but the message must expire only for the others: "+
			"copy it to them, and then name only the dead letter queue", s.msg.Destination)
	}
	s.msg.Expiration = 0
	return nil
}

// forwardTo returns the forwarder of a move. A topic's subscribers at earlier brokers need a new broker path. Between
// queues the path stays, or a static duplex bridge would return the message to a broker without a consumer.
func forwardTo(ms *master, op string, from, to message.Destination) forwarder {
	return func(ctx context.Context, m *message.Message) (*outgoing, error) {
		c := ms.deadLetters.readdressed(ms.identities.asCopy(m), from, to)
		if !local(c, nil) {
			if withoutPath := c.Without(message.BrokerPath); ms.router.reachesTopic(withoutPath) {
				c = withoutPath
			}
		}
		on := &outgoing{msg: c, kind: movedSend}
		if err := ms.router.findTargets(ctx, op, on, ms.scheduler.c); err != nil {
			return on, err
		}
		return on, ms.deadLetters.park(op, on)
	}
}

// SendBack retries the selected dead letters of a queue. It moves each one atomically to its
// original queue, durable subscription or topic, without the dead letter properties and without an
// expiration. Change.Left counts the dead letters that no queue or subscription would store,
// and the selected messages that are not dead letters.
func (b *Broker) SendBack(ctx context.Context, name string, s Selection) (Change, error) {
	const op = "retry"
	ms, box, err := b.lookupQueue(op, name)
	if err != nil {
		return Change{}, err
	}
	wants := func(m *message.Message) bool { // a message that an operator moved here from a dead letter queue must not return to that queue
		if !hasFailed(m) {
			return false
		}
		return box.isDLQ() || ms.rules().isDLQ(m.Destination) || !ms.rules().Policies.IsDLQ(m.Original.Name)
	}
	forced, user := ReviewOf(ctx).Force, scopeOf(ctx)
	z := &bulkOp{box: box, reason: ledger.Retried, filter: wants, to: func(ctx context.Context, m *message.Message) (*outgoing, error) {
		if err := ms.deadLetters.checkFailedHere(op, m); err != nil && !forced {
			return nil, err
		}
		sub := ms.registry.subscriptionNamed(m)
		_, unrouted := m.Property(propUnrouted)
		if !retryable(m) {
			return nil, broker.Errorf(broker.KindInvalidDestination, op, "the original destination is unknown or temporary: move the message instead")
		}
		if user != nil {
			if err := user.mayReturn(m, nil); err != nil {
				return nil, err
			}
		}
		if sub == nil && !unrouted && !ms.deadLetters.canRetry(m) {
			return nil, nil
		}
		back := &outgoing{msg: withoutDeadLetterFields(ms.identities.asCopy(m)), kind: retriedSend}
		if sub != nil {
			if back.boxes = []*mailbox{sub}; sub.subscribesToAny(m.Original) {
				back.msg = withReached(back.msg)
			}
			if sub.hides(back.msg) {
				return nil, broker.Errorf(broker.KindInvalidDestination, op, "the subscription %q skips names with $, such as %s: move the message to one of its other topics", sub.durable.Name, m.Original)
			}
			return back, cmp.Or(checkVerified(op, m, true), ms.durables.checkNotEnding(ctx, op, sub.durable, sub))
		}
		if !unrouted && !m.Original.Kind.IsTopic() && ms.deadLetters.isTarget(m.Original) {
			rt, err := ms.router.plannedRoute(m.Original)
			if err := checkVerified(op, m, err != nil || len(rt.legs) > 1); err != nil {
				return nil, err
			}
			q, err := ms.sessions.originalQueue(ctx, op, m.Original)
			if back.boxes = []*mailbox{q}; err == nil && q.hasOnlyRemoteConsumers() { // they may be at an earlier broker
				back.msg = back.msg.Without(message.BrokerPath)
			}
			return back, err
		}
		if m.Original.Composite() {
			if err := checkTarget(op, m.Original); err != nil {
				return nil, err
			}
		}
		if !unrouted && !m.Original.Kind.IsTopic() { // the queue only forwards now, perhaps to recipients that have had a copy
			back.flagResent()
		}
		if back.retain = unrouted && ms.retained.retains(back.msg); back.retain {
			back.msg = back.msg.Without(broker.PropRetain)
		}
		if err := ms.router.findTargets(ctx, op, back, ms.scheduler.c); err != nil {
			return nil, err
		}
		if back.retain && ReviewOf(ctx).DryRun { // its route has no topics
			target := ms.standIn(back.msg.Destination, nil)
			target.retained = &ms.retained
			back.boxes = append(slices.Clip(back.boxes), target)
		}
		if len(back.boxes) == 0 {
			return nil, nil
		}
		if err := checkKept(op, back); err != nil {
			return nil, err
		}
		ms.durables.keepAll(ctx, back.recipients)
		return back, nil
	}}
	c, err := z.checkAndRun(ctx, op, s)
	review, result := ReviewOf(ctx), &c
	if errors.Is(err, ErrDryRun) {
		result = &review.Expected
	} else if err != nil {
		return c, err
	}
	if s.Most > 0 && result.Done == s.Most {
		return c, err
	}
	others, failed := box.countSelected(ctx, op, s, func(m *message.Message) bool { return !wants(m) })
	review.leave(result, others, "they are not dead letters, and have no original destination: move or remove them instead")
	return c, cmp.Or(failed, err)
}

// countSelected counts the selected messages for which filter returns true. It reads no bodies.
func (b *mailbox) countSelected(ctx context.Context, op string, s Selection, filter func(*message.Message) bool) (n int, err error) {
	s.Most = 0
	err = (&bulkOp{box: b, filter: filter}).eachSelected(ctx, op, &s, true, func(_ context.Context, page []Seen) error {
		n += len(page)
		return nil
	})
	return n, err
}
