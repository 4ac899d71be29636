package master

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// binVolatile writes the non-persistent messages of a mailbox to the bin, and then calls propose for
// the stored ones. That last step destroys no non-persistent message, even if more have arrived:
//
//   - A purge leaves them in the mailbox; see queue.Machine.PurgeStored.
//   - A deletion is proposed only while the mailbox has none and withholds new ones, unless the
//     request is forced or a subscription owner's.
func (rb *recycleBin) binVolatile(ctx context.Context, op string, x *exit, propose func(*exit) error) error {
	defer rb.reportOneEntry(ReviewOf(ctx), x)
	if x.reason != ledger.Purged {
		x.box.emptying.Add(1)
		defer x.box.emptying.Add(-1)
	}
	if err := rb.moveVolatile(ctx, op, x, false); err != nil {
		return err
	}
	if x.reason == ledger.Purged {
		return propose(x)
	}
	return x.box.withholding(op, func() error {
		const passes = 100
		review := ReviewOf(ctx)
		for range passes { // a move or a dead letter can fail and return its message
			if err := rb.moveVolatile(ctx, op, x, true); err != nil {
				return err
			}
			if x.box.stats.volatile.Load() <= 0 || review.mayDestroy() {
				return propose(x)
			}
			time.Sleep(deletionTimeout / passes)
		}
		return broker.Errorf(broker.KindInUse, op, "%d non-persistent messages are still being moved or acknowledged, and the others are in the bin: try again%s",
			x.box.stats.volatile.Load(), review.forceHint("destroys them"))
	})
}

// reportOneEntry removes the further parts of the exit's entry from Review.Bin.
func (rb *recycleBin) reportOneEntry(review *Review, x *exit) {
	if len(review.Bin) < 2 {
		return
	}
	if entry, ok := rb.entryWith(x.bin); ok {
		for _, part := range entry.parts[1:] {
			review.Bin = slices.DeleteFunc(review.Bin, func(id uint64) bool { return id == rb.master.queueNumber(part.ID) })
		}
	}
}

// moveVolatile moves the waiting non-persistent messages to the bin. If the mailbox has any, it
// sets x.bin and x.mark.
func (rb *recycleBin) moveVolatile(ctx context.Context, op string, x *exit, urgent bool) (err error) {
	if x.box.stats.volatile.Load() <= 0 {
		return nil
	}
	if x.bin, err = rb.findVolatile(ctx, x); err != nil {
		return err
	}
	defer rb.removals.release(x.bin)
	z := &bulkOp{box: x.box, reason: x.reason, memory: true, urgent: urgent, bin: x.bin, forced: ReviewOf(ctx).mayDestroy()}
	c, err := z.run(ctx, op, Selection{})
	ReviewOf(ctx).took(rb.master, uint64(c.Done), x.bin)
	if err != nil {
		return err
	}
	if x.mark = z.mark; c.Left > 0 && !z.forced {
		return broker.Errorf(broker.KindResourceLimit, op, "%d non-persistent messages cannot go to the bin: %s", c.Left, z.cause)
	}
	return nil
}

// withholding calls f, and withholds non-persistent arrivals until the log has applied the proposals of f.
func (b *mailbox) withholding(op string, f func() error) error {
	ms := b.shard.master
	if err := ms.handover.beginRemoval(op); err != nil {
		return err
	}
	end := func() {
		b.shard.inbox.post(event{kind: evFunc, call: func() {
			b.releaseWithheld()
			ms.handover.endRemoval()
		}})
	}
	if b.shard.runAndWait(ms.ctx, func() { b.withheld.requests++ }) != nil {
		end()
		return broker.NotServing()
	}
	err := f()
	if broker.KindOf(err) == broker.KindUnknown { // the caller has stopped waiting for a proposal
		ms.cfg.Store.Propose(new(store.Batch), func(store.Result, error) { end() })
	} else {
		end()
	}
	return err
}

// withheldMessages are the non-persistent messages that arrive at the end of a deletion. They
// count as in flight and as reserved, which bounds them. Only the shard uses them.
type withheldMessages struct {
	requests int
	arrivals []event
}

func (b *mailbox) withhold(m *message.Message, from *localConn) {
	b.shard.master.admission.take(int64(m.Size()))
	b.intake.reserved.add(volume{1, int64(m.Size())})
	b.intake.withheld.Store(true)
	b.withheld.arrivals = append(b.withheld.arrivals, event{msg: m, from: from})
}

// releaseWithheld ends one request. After the last one, the messages enter the mailbox or its successor.
func (b *mailbox) releaseWithheld() {
	if b.withheld.requests--; b.withheld.requests > 0 {
		return
	}
	var all volume
	for _, ev := range b.withheld.arrivals {
		all = all.plus(volume{1, int64(ev.msg.Size())})
		b.shard.volatile(b, ev.msg, ev.from, failures{})
	}
	b.withheld.arrivals = nil
	b.intake.withheld.Store(false)
	reservation{b: all}.release()
	b.shard.master.admission.release(all.bytes)
}

// recreatedBy reports whether a send of m would create the deleted mailbox again. A send creates no
// subscription, no temporary queue, and no consumer queue of a virtual topic.
func (b *mailbox) recreatedBy(m *message.Message) bool {
	if b.dest.Kind != message.Queue {
		return false
	}
	rt, err := b.shard.master.router.plannedRoute(m.Destination)
	return err != nil || m.Destination == b.dest || slices.ContainsFunc(rt.legs, func(l leg) bool { return l.to == b.dest })
}
