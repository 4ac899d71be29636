package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// Purge removes all pending messages of a queue. RestoreFromBin can restore them; see Review.
// Unacknowledged deliveries stay with their consumers, but are not redelivered.
func (b *Broker) Purge(ctx context.Context, name string) error {
	ms, box, err := b.lookupQueue("purge", name)
	if err != nil {
		return err
	}
	if err := ms.handover.beginRemoval("purge"); err != nil {
		return err
	}
	defer ms.handover.endRemoval()
	return ms.bin.discardAll(ctx, "purge", exit{box: box, reason: ledger.Purged}, func(x *exit) error {
		if x.onlyEmpty {
			out, err := store.Outcome{}, ms.syncLog(ctx) // proves that this node is still the master
			if _, exists := ms.cfg.Store.Queue(box.id); !exists {
				out.Code = store.NoQueue
			}
			return queueOpError("purge", box, out, err)
		}
		box.intake.purging.Add(1)
		out, err := ms.proposeAndWait(ctx, "purge", x.batch(), func(out store.Outcome, err error) {
			defer box.intake.purging.Add(-1)
			if err == nil {
				x.applied(&out)
				info, _ := ms.cfg.Store.Queue(box.id)
				box.intake.purged.Store(uint64(info.Last))
				box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.purge(x) }})
			}
		})
		ReviewOf(ctx).took(ms, out.Messages, out.Bin)
		return queueOpError("purge", box, out, err)
	})
}

// purge removes the messages of a logged purge from the mailbox's queue.Machine. A purge with the bin
// drops no non-persistent message; see binVolatile. The mailbox's shard calls it.
func (b *mailbox) purge(x *exit) {
	defer b.gate.open()
	b.shard.releaseHeld(b)
	b.shard.master.retained.state.clear(b.id, delayPrefix)
	b.forgetPurgedPins()
	if b.machine == nil {
		return
	}
	b.markSeen(append(b.machine.Outstanding(), b.machine.Returned()...))
	if x.toBin {
		b.purgeBin = cmp.Or(x.bin, b.purgeBin)
		b.machine.PurgeStored(x.mark)
		return
	}
	b.shard.perform(b) // write the pending spills before the spill is cleared
	b.shard.clearSpill(b)
	x.countVolatile(b.stats.volatile.Load() - int64(b.machine.Purge()))
}

// Delete deletes a queue with its messages. RestoreFromBin can restore them. A queue with consumers is
// refused.
func (b *Broker) Delete(ctx context.Context, name string) error {
	const op = "delete"
	ms, box, err := b.lookupQueue(op, name)
	if err != nil {
		return err
	}
	return ms.bin.discardQueue(ctx, op, exit{box: box, reason: ledger.Deleted})
}

// checkUnused returns an error if a queue has consumers or prepared transactions.
func (b *mailbox) checkUnused(op string) error {
	if b.stats.consumers.Load() > 0 {
		return hasConsumersError(b.dest)
	}
	if b.intake.prepared.Load().orZero().messages > 0 || len(b.holding()) > 0 {
		return queueOpError(op, b, store.Outcome{Code: store.Locked}, nil)
	}
	return nil
}

// discardQueue deletes a queue that is not in use.
func (rb *recycleBin) discardQueue(ctx context.Context, op string, x exit) error {
	box := x.box
	if rb.master.cfg.Bin.Keep > 0 { // a new consumer must not get messages that go to the bin
		box.discarding.Add(1)
		defer box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.discarding.Add(-1) }})
	}
	if err := box.checkUnused(op); err != nil {
		return err
	}
	return rb.discardAll(ctx, op, x, func(x *exit) error {
		out, err := rb.master.registry.deleteQueue(ctx, op, x)
		ReviewOf(ctx).took(rb.master, out.Messages, out.Bin)
		return queueOpError(op, box, out, err)
	})
}

func (c *localConn) Delete(d message.Destination, done func(error)) {
	const op = "delete"
	d = c.master.dotted(d)
	asked := d
	if d.Kind != message.Topic {
		asked.Kind = message.Queue // the name is looked up among the queues
	}
	err := c.auth().mayAll(access.Delete, asked)
	if err != nil {
	} else if d.Kind == message.Topic {
		_, err = c.master.bin.discardTopic(c.reviewed(false), op, d)
	} else if box, none := c.master.registry.lookupQueue(op, d.Name); none == nil {
		err = c.deleteQueue(op, box)
	}
	c.submit(failedOp(op, done, err))
}

// deleteQueue deletes a queue for a client. The messages may be meant for other clients, so the
// request is refused if the bin cannot keep them. A queue with a name such as
// Consumer.CLIENT:QOS.VirtualTopic.X is the subscription of a stored session, which its own client
// can always end.
func (c *localConn) deleteQueue(op string, box *mailbox) error {
	own := usesSessions(c.Info()) && session.IsQueue(box.name)
	return c.master.bin.discardQueue(c.reviewed(own), op, exit{box: box, reason: ledger.Deleted, actor: c.label})
}

// checkNoSubscribers returns an error if a topic has subscribers or durable subscriptions.
func (reg *registry) checkNoSubscribers(op string, d message.Destination) error {
	reg.mu.RLock()
	t := reg.topics[d.Name]
	subscribed := t.hasSubscribersLocked()
	reg.mu.RUnlock()
	if subscribed {
		return hasConsumersError(d)
	}
	if len(reg.durablesOf(d.Name)) > 0 {
		return broker.Errorf(broker.KindInUse, op, "%s has durable subscriptions", d)
	}
	return nil
}

func hasConsumersError(d message.Destination) error {
	return broker.ActiveMQError(broker.KindInUse, "Destination still has an active subscription: %s", d)
}

func (c *localConn) DeleteUnused(queue string, done func(error)) {
	const op = "delete"
	c.submit(failedOp(op, done, c.deleteUnused(op, queue)))
}

func (c *localConn) deleteUnused(op, queue string) error {
	if err := c.auth().mayAll(access.Delete, message.Destination{Kind: message.Queue, Name: queue}); err != nil {
		return err
	}
	ms := c.master
	box, err := ms.registry.lookupQueue(op, queue)
	if err != nil {
		return err
	}
	if !box.unused() {
		return broker.Errorf(broker.KindInUse, op, "%s has consumers or messages", box.dest)
	}
	x := exit{box: box, reason: ledger.Deleted}
	err = x.proposeIfEmpty(op, func(x *exit) error {
		out, err := ms.registry.deleteQueue(c.Ctx, op, x)
		return queueOpError(op, box, out, err)
	})
	if errors.Is(err, errNotEmpty) {
		return broker.Errorf(broker.KindInUse, op, "%s has messages", box.dest)
	}
	return err
}

// unregister updates the master's state after the log has applied the deletion of a queue.
func (b *mailbox) unregister(name string) {
	ms := b.shard.master
	ms.registry.mu.Lock()
	if ms.registry.queues[name] == b {
		ms.registry.dropQueue(b)
	}
	ms.registry.mu.Unlock()
	ms.registry.resources.release(&b.charge)
	b.end(ledger.Deleted)
	ms.observe(Event{Kind: DestinationRemoved, Destination: b.dest})
}

// DeleteTopic deletes a topic that has no subscriptions. RestoreFromBin can restore its retained message; see Review.
func (b *Broker) DeleteTopic(ctx context.Context, name string) error {
	const op = "delete"
	ms, d := b.current(), message.Destination{Kind: message.Topic, Name: name}
	if ms == nil {
		return &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	existed, err := ms.bin.discardTopic(ctx, op, d)
	if !existed {
		return broker.Errorf(broker.KindInvalidDestination, op, "%s does not exist", d)
	}
	return err
}

// DeleteDurable deletes a durable subscription with its pending messages. RestoreFromBin can restore
// them. An active subscription is refused. So is one to which a prepared XA branch sends, unless the
// request is forced.
func (b *Broker) DeleteDurable(ctx context.Context, client, name string) error {
	ms, box, err := b.lookupDurable("unsubscribe", client, name)
	if err != nil {
		return err
	}
	return ms.durables.drop(ctx, "unsubscribe", exit{box: box, reason: ledger.Deleted})
}

// discardVia is the path of every request whose messages belong in the bin. It refuses the request
// if the bin cannot keep them. Otherwise it calls remove. toBin is false only if the bin is disabled,
// or the request is forced or an owner's. remove writes up to copied bytes of v to the disk.
func (rb *recycleBin) discardVia(ctx context.Context, op string, v volume, copied int64, remove func(toBin bool) error) error {
	review, toBin := ReviewOf(ctx), rb.master.cfg.Bin.Keep > 0
	others := rb.arriving.Add(v.bytes) - v.bytes
	defer rb.arriving.Add(-v.bytes)
	if toBin && review.routine {
		toBin = rb.fitsInHalf(others + v.bytes)
	}
	if toBin {
		err := rb.checkSpace(v.bytes, copied, others)
		if toBin = err == nil; !toBin && review.owner {
			rb.master.cfg.Logger.Warn("A client deletes messages that the bin cannot keep", "request", op, "user", userOf(ctx), "messages", v.messages, "err", err)
		} else if !toBin && !review.Force {
			return broker.Errorf(broker.KindResourceLimit, op, "nothing was changed, because "+wording.BinRefuses+" the %d messages: %v%s", v.messages, err, review.forceHint("destroys them"))
		} else if !toBin && review.DryRun {
			review.Loss = fmt.Sprintf("the bin cannot keep the %d messages: %v", v.messages, err)
		}
	}
	if err := review.proceed(v.messages, !toBin); err != nil {
		return err
	}
	return remove(toBin)
}

// discardAll takes all messages out of a mailbox, by a purge or a deletion. propose logs the exit.
//
// An empty mailbox does not need the bin, and leaves no entry there. Its exit has onlyEmpty
// set, and is repeated with the bin if propose returns errNotEmpty.
func (rb *recycleBin) discardAll(ctx context.Context, op string, x exit, propose func(*exit) error) error {
	ms := rb.master
	box, review := x.box, ReviewOf(ctx)
	if err := review.checkInternal(op, box); err != nil {
		return err
	}
	if x.user = userOf(ctx); x.actor == nil {
		x.actor = operatorLabel(x.user)
	}
	if !x.reason.GoesToBin() {
		return propose(&x)
	}
	if err := ms.admin.checkDamageStays(op, review); err != nil {
		return err
	}
	var prepared, held int64 // messages that the bin cannot keep
	if box.durable != nil {
		prepared = box.intake.prepared.Load().orZero().messages
	}
	if x.reason != ledger.Purged {
		held = ms.orphanAcks.countVolatile(box)
	}
	switch hasBin := ms.cfg.Bin.Keep > 0; {
	case review.mayDestroy():
	case prepared > 0 && (hasBin || !review.client):
		return broker.Errorf(broker.KindInUse, op, "a prepared XA transaction sends messages to the subscription, which "+wording.BinRefuses+": end the transaction first%s", review.forceHint("destroys them"))
	case held > 0 && hasBin:
		return broker.Errorf(broker.KindInUse, op, "%s has non-persistent messages in an open transaction, which "+wording.BinRefuses+": end the transaction first%s", box.dest, review.forceHint("destroys them"))
	}
	defer review.destroys(prepared, held)
	if box.shard.runAndWait(ms.ctx, func() {}) != nil { // the shard counts the confirmed non-persistent messages
		return broker.NotServing()
	}
	v := box.volume()
	if v.messages == 0 {
		if err := review.proceed(0, false); err != nil {
			return err
		}
		if err := x.proposeIfEmpty(op, propose); !errors.Is(err, errNotEmpty) {
			return err
		}
		v = box.volume()
	}
	return rb.discardVia(ctx, op, v, box.stats.volatileBytes.Load(), func(toBin bool) error {
		if x.toBin = toBin; toBin {
			return rb.binVolatile(ctx, op, &x, propose)
		}
		volatile := max(box.stats.volatile.Load(), 0)
		if err := propose(&x); err != nil {
			return err
		}
		review.took(ms, uint64(volatile), 0)
		return nil
	})
}

// proposeIfEmpty proposes an exit that takes no message, or returns errNotEmpty.
func (x exit) proposeIfEmpty(op string, propose func(*exit) error) error {
	x.onlyEmpty = true
	return x.box.withholding(op, func() error {
		if x.box.stats.volatile.Load() > 0 {
			return errNotEmpty
		}
		return propose(&x)
	})
}

// errNotEmpty means that a message has arrived before an exit with onlyEmpty.
var errNotEmpty = errors.New("a message has arrived")
