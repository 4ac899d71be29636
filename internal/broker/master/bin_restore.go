package master

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// RestoreFromBin restores a bin entry. It appends the messages to their original queue or durable
// subscription, which it creates again if necessary. Each message is restored once, even with
// concurrent requests or a failover.
//
// A message that a consumer received before the purge and still holds stays in the bin until the
// consumer acknowledges or returns it. Change.Busy counts such messages. Change.Left counts those
// that stay because the queue or the store is full, or because their expiry would destroy them.
func (b *Broker) RestoreFromBin(ctx context.Context, id uint64) (Change, error) {
	const op = "restore from the bin"
	ms, q, err := b.lookupBinEntry(op, id)
	if err != nil {
		return Change{}, err
	}
	ms.removalBins.hold(q.ID)
	defer ms.removalBins.release(q.ID)
	if q.Name == removedJobs && q.Subscription == nil {
		if ms.cfg.NoScheduler {
			return Change{}, broker.Errorf(broker.KindInvalidArgument, op, "entry %d has scheduled messages, which are not delivered while schedulerSupport is false", id)
		}
		c, err := ms.restoreJobs(ctx, op, q)
		return c, cmp.Or(err, ms.checkRestored(op, q, c))
	}
	box, err := ms.restoreTarget(ctx, op, q)
	if err != nil {
		return Change{}, err
	}
	back := binRestore{master: ms, from: q, to: box, review: ReviewOf(ctx), space: storeClaim{keepFree: binMinFreeSpace}}
	if info, ok := ms.cfg.Store.Queue(box.id); ok && box.durable != nil && box.id != q.Binned.Queue {
		back.mayRepeat = info.Last > 0
	}
	if !back.review.DryRun {
		box.baseLane()
		if err := box.awaitCounts(ctx); err != nil {
			return Change{}, &broker.Error{Kind: broker.KindOf(err), Op: op, Err: errors.Unwrap(err)}
		}
	}
	for more := true; more; {
		if more, err = back.step(ctx, op); err != nil {
			return back.change, err
		}
	}
	if err := ms.checkRestored(op, q, back.change); err != nil {
		return back.change, err
	}
	if back.review.DryRun {
		back.review.Expected = back.change
		return Change{}, back.review.proceed(back.planned.messages, false)
	}
	if q.Binned.How == store.HowRemoved {
		return back.change, nil // further removals may use the entry; binExpiryLoop deletes it
	}
	var end store.Batch
	end.DeleteIdle(q.ID)
	_, err = ms.proposeAndWait(ctx, op, &end, nil)
	return back.change, err
}

// checkRestored returns an error if an entry was deleted before all its messages were restored.
func (ms *master) checkRestored(op string, q *store.QueueInfo, c Change) error {
	if _, exists := ms.cfg.Store.Discarded(q.ID); !exists && c.Done < int(q.Depth) {
		return broker.Errorf(broker.KindNotFound, op, "entry %d left the bin during the restore: it was deleted, or another restore has completed it", ms.queueNumber(q.ID))
	}
	return nil
}

// restoreTarget returns the mailbox into which a bin entry is restored.
func (ms *master) restoreTarget(ctx context.Context, op string, q *store.QueueInfo) (*mailbox, error) {
	if q.Binned.Kind == store.KindSubscription {
		return ms.restoreDurable(ctx, op, *q.Subscription)
	}
	d := message.Destination{Kind: message.Queue, Name: q.Name}
	_, err := ms.lookupQueue(op, q.Name)
	box, failed := ms.originalQueue(ctx, op, d)
	if failed != nil || ReviewOf(ctx).DryRun {
		return box, failed
	}
	if failed = ms.retained.selectors.restore(op, q.Binned.Queue, box); failed != nil || err == nil || !q.Paused {
		return box, failed
	}
	return box, ms.pause(ctx, op, box, true)
}

// restoreDurable returns the mailbox of a durable subscription, and creates the subscription again
// if it was deleted.
func (ms *master) restoreDurable(ctx context.Context, op string, want store.Subscription) (*mailbox, error) {
	key := subscriber{want.Client, want.Name}
	reg := &ms.registry
	find := func() (box *mailbox, backfilling bool) {
		reg.mu.RLock()
		defer reg.mu.RUnlock()
		return reg.subs[key], slices.Contains(reg.backfilling, reg.subs[key])
	}
	box, backfilling := find()
	if other := session.OtherQoS(want.Name); box == nil && session.IsSubscription(want.Name) { // a second subscription would double the messages
		key.name = other
		if box, backfilling = find(); box != nil && box.durable.Topic == want.Topic {
			want = *box.durable
		} else {
			key.name, box, backfilling = want.Name, nil, false
		}
	}
	if box == nil && ms.conflictingDurable(&want) != nil {
		return nil, broker.Errorf(broker.KindInUse, op, "a shared and an unshared subscription cannot both have the name %q: delete the other one first", want.Name)
	}
	if err := ms.checkNotEnding(ctx, op, &want, box); err != nil {
		return nil, err
	}
	if box == nil && ReviewOf(ctx).DryRun {
		return ms.standIn(message.Topics(want.Topic), &want), nil
	}
	if box == nil {
		var b store.Batch
		b.CreateQueue(store.KindSubscription, subscriptionName(key), &want)
		if _, err := ms.proposeAndWait(ctx, op, &b, func(out store.Outcome, err error) { ms.createdDurable(out, err, want, charge{}, nil) }); err != nil {
			return nil, err
		}
		if strings.HasPrefix(want.Name, bridgePrefix) {
			ms.cfg.Logger.Warn("A bridge's subscription was restored from the bin: if its messages are not forwarded, reconnect that bridge", "client", broker.Clip(want.Client), "subscription", broker.Clip(want.Name))
		}
		// A consumer whose topics are rewritten would replace the subscription.
		if box, backfilling = find(); box != nil && *box.durable == want && !broker.IsShared(&want) && withSingleTail(box.dest) == box.dest {
			_ = ms.openDurable(ctx, want) // announces it to the bridges; if that fails, its subscriber has done so
		}
	}
	if box == nil || *box.durable != want {
		return nil, broker.Errorf(broker.KindInUse, op, "client %q now has a different subscription named %q: delete that subscription first", want.Client, want.Name)
	}
	if backfilling { // a failed backfill deletes the subscription with its messages
		return nil, broker.Errorf(broker.KindInUse, op, "client %q is still creating the subscription %q: try again later", want.Client, want.Name)
	}
	return box, nil
}

// A binRestore moves the messages of a bin entry to a mailbox, one batch at a time.
type binRestore struct {
	master *master
	from   *store.QueueInfo
	to     *mailbox
	after  store.Pos
	change Change

	mayRepeat bool // the target is a recreated subscription, which may have begun with other copies of the messages

	review  *Review
	space   storeClaim
	passed  int    // messages up to after
	planned volume // the messages of a dry run
}

// A restoredMessage is a message in a proposed restore batch.
type restoredMessage struct {
	msg     *message.Message
	missing int // the length of the body
	failed  uint32
	room    reservation
}

func (b *binRestore) step(ctx context.Context, op string) (more bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, &broker.Error{Kind: broker.KindInternal, Op: op, Detail: "interrupted before all messages were restored", Err: err}
	}
	list, err := walkQueue(b.master.cfg.Store, b.from.ID).seek(b.after).page(moveBatchMessages, moveBatchBytes)
	if err != nil || len(list) == 0 {
		return false, err
	}
	taken, err := b.inUse(ctx, list)
	if err != nil {
		return false, err
	}
	var batch store.Batch
	var on []restoredMessage
	for bodies := 0; len(list) > 0 && (bodies < moveBatchBodyBytes || len(on) == 0); list = list[1:] {
		st := &list[0]
		if st.Locked || taken[st.Pos] {
			b.after, b.passed = st.Pos, b.passed+1
			b.change.Busy++
			continue
		}
		m, err := message.DecodeHeader(st.Header)
		if err != nil {
			return false, errors.Join(err, b.log(ctx, op, &batch, on))
		}
		if !b.review.Force && b.to.discardsAsExpired(m) {
			b.after, b.passed = st.Pos, b.passed+1
			b.change.Left++
			b.review.Cause = "the message has expired, and the policy would discard it" + b.review.forceHint("restores it all the same")
			continue
		}
		failed := st.Count
		if b.mayRepeat || st.Index < b.master.cfg.Store.TermIndex() || st.Pos.Seq > b.from.Last {
			failed = max(failed, 1) // a consumer may have seen the message or a copy, or its count is still on its way
		}
		m, header := b.master.storedAsCopy(m, st.Header, b.to)
		room, full := b.reserve(ctx, len(header)+st.BodySize, len(on) == 0)
		if full != nil && len(on) > 0 {
			break // the next step decides, when this batch is applied
		} else if full != nil {
			b.leaveRest(full.explain())
			return false, nil
		}
		if err := b.space.take(ctx, b.master, len(header)+st.BodySize, 1); err != nil {
			room.release()
			b.leaveRest(err.Error())
			return false, b.log(ctx, op, &batch, on)
		}
		if b.after, b.passed = st.Pos, b.passed+1; b.review.DryRun {
			continue
		}
		batch.Shift(b.from.ID, st.Pos, b.to.id, store.Lane(b.to.lane(m)), failed, header)
		on = append(on, restoredMessage{m, int(st.BodySize), failed, room})
		if st.BodySize <= store.PartSize {
			bodies += st.BodySize
		}
	}
	return true, b.log(ctx, op, &batch, on)
}

func (b *binRestore) leaveRest(cause string) {
	b.change.Left += max(int(b.from.Depth)-b.passed, 1)
	b.review.Cause = cause
}

// discardsAsExpired reports whether a stored message would expire in the mailbox at once, and leave no dead letter.
func (b *mailbox) discardsAsExpired(m *message.Message) bool {
	if !m.Expired(b.shard.master.now()) {
		return false
	}
	fate := b.fateOf(new(queue.Entry), m, queue.Expired)
	return fate.discarded || fate.to.IsZero()
}

// reserve takes space for one message. It may wait only for the first message of a batch.
func (b *binRestore) reserve(ctx context.Context, size int, first bool) (room reservation, full *queueFull) {
	room.need([]*mailbox{b.to}, true, func() int { return size })
	switch next := b.planned.plus(volume{1, int64(size)}); {
	case b.review.DryRun:
		if room != nil {
			full = b.to.full(volume{}, next)
		}
		if full == nil {
			b.planned = next
		}
		return nil, full
	case first:
		return room, room.takeSettled(ctx)
	}
	return room, room.take()
}

// log proposes a batch, waits for the result, and posts the restored messages to the queue's shard.
func (b *binRestore) log(ctx context.Context, op string, batch *store.Batch, on []restoredMessage) error {
	if len(on) == 0 {
		return nil
	}
	if b.to.durable != nil && !b.to.admitRetry() {
		for _, m := range on {
			m.room.release()
		}
		return broker.Errorf(broker.KindInUse, op, "a bridge is deleting the subscription %q: try again", b.to.durable.Name)
	}
	type result struct {
		done, left int
		err        error
	}
	ended := make(chan result, 1)
	b.master.propose(batch, func(res store.Result, err error) {
		r := result{err: storeError(op, err)}
		for i := range res.Ops {
			switch out := &res.Ops[i]; out.Code {
			case store.Done:
				r.done++
				m := on[i]
				b.to.enqueued(m.msg, m.missing > 0, out.Seqs[0], nil, 0)
				b.to.shard.inbox.post(event{kind: evArrive, box: b.to, msg: m.msg, missing: m.missing, lane: b.to.lane(m.msg), seq: uint64(out.Seqs[0]), failed: m.failed})
			case store.Locked:
				r.left++
			}
		}
		for _, m := range on {
			m.room.release()
		}
		ended <- r
	})
	select {
	case r := <-ended:
		b.change.Done += r.done
		b.change.Busy += r.left
		if r.err == nil && b.to.removed.Load() {
			r.err = broker.Errorf(broker.KindInvalidDestination, op, "%s was deleted", b.to.dest)
		}
		return r.err
	case <-ctx.Done():
		return &broker.Error{Kind: broker.KindUnknown, Op: op, Err: ctx.Err()}
	}
}

// inUse returns the messages of list that a consumer has held since before the purge, or that an
// open transaction has acknowledged.
func (b *binRestore) inUse(ctx context.Context, list []store.Stored) (map[store.Pos]bool, error) {
	if b.from.Binned.How != store.HowPurged || b.from.Binned.Queue != b.to.id {
		return b.master.orphanAcks.among(b.from.Binned.Queue, list), nil
	}
	found := make(chan map[store.Pos]bool, 1)
	b.to.shard.inbox.post(event{kind: evFunc, box: b.to, call: func() {
		taken := map[store.Pos]bool{}
		for i := range list {
			p := list[i].Pos
			if m := b.to.machine; m != nil && m.Find(storedPlace(p)) != nil {
				taken[p] = true
			}
		}
		found <- taken
	}})
	select {
	case taken := <-found:
		return taken, nil
	case <-ctx.Done():
		return nil, &broker.Error{Kind: broker.KindInternal, Err: ctx.Err()}
	case <-b.master.ctx.Done():
		return nil, &broker.Error{Kind: broker.KindNotMaster, Detail: "the broker is stopping"}
	}
}
