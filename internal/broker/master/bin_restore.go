package master

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/broker/trace"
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
	ms.bin.removals.hold(q.ID)
	defer ms.bin.removals.release(q.ID)
	if holdsJobs(&q.QueueInfo) {
		if ms.cfg.NoScheduler {
			return Change{}, broker.Errorf(broker.KindInvalidArgument, op, "entry %d has scheduled messages, which are not delivered while schedulerSupport is false", id)
		}
		c, err := ms.bin.restoreJobs(ctx, op, &q.QueueInfo)
		return c, cmp.Or(err, ms.bin.checkRestored(op, &q.QueueInfo, c))
	}
	if _, ok := binnedTopic(&q.QueueInfo); ok {
		return ms.bin.restoreRetained(ctx, op, &q.QueueInfo)
	}
	box, err := ms.bin.restoreTarget(ctx, op, &q.QueueInfo)
	if err != nil {
		return Change{}, err
	}
	back := newBinRestore(ReviewOf(ctx), q, box)
	back.actor = trace.Restored.By(userOf(ctx))
	defer func() { back.review.Cause = back.cause }()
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
	if err := ms.bin.checkRestored(op, &q.QueueInfo, back.change); err != nil {
		return back.change, err
	}
	if back.review.DryRun {
		back.review.Expected = back.change
		return Change{}, back.review.proceed(int64(back.change.Done), false)
	}
	if q.Binned.How.Collects() {
		return back.change, nil // further messages may enter such a part; recycleBin.expiryLoop deletes it
	}
	var end store.Batch
	end.DeleteIdle(q.ID)
	_, err = ms.proposeAndWait(ctx, op, &end, nil)
	return back.change, err
}

// checkRestored returns an error if an entry was deleted before all its messages were restored.
func (rb *recycleBin) checkRestored(op string, q *store.QueueInfo, c Change) error {
	if _, exists := rb.master.cfg.Store.Discarded(q.ID); !exists && c.Done < int(q.Depth) {
		return broker.Errorf(broker.KindNotFound, op, "entry %d left the bin during the restore: it was deleted, or another restore has completed it", rb.master.queueNumber(q.ID))
	}
	return nil
}

// restoreTarget returns the mailbox into which a bin entry is restored.
func (rb *recycleBin) restoreTarget(ctx context.Context, op string, q *store.QueueInfo) (*mailbox, error) {
	ms := rb.master
	if q.Binned.Kind == store.KindSubscription {
		return rb.restoreDurable(ctx, op, *q.Subscription)
	}
	d := message.Destination{Kind: message.Queue, Name: q.Name}
	_, err := ms.registry.lookupQueue(op, q.Name)
	box, failed := ms.sessions.originalQueue(ctx, op, d)
	if failed != nil || ReviewOf(ctx).DryRun {
		return box, failed
	}
	if failed = ms.retained.selectors.restore(op, q.Binned.Queue, box); failed != nil || err == nil || !q.Paused {
		return box, failed
	}
	return box, box.pause(ctx, op, true)
}

// restoreDurable returns the mailbox of a durable subscription, and creates the subscription again
// if it was deleted.
func (rb *recycleBin) restoreDurable(ctx context.Context, op string, want store.Subscription) (*mailbox, error) {
	ms := rb.master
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
	if box == nil && ms.durables.conflicting(&want) != nil {
		return nil, broker.Errorf(broker.KindInUse, op, "a shared and an unshared subscription cannot both have the name %q: delete the other one first", want.Name)
	}
	if err := ms.durables.checkNotEnding(ctx, op, &want, box); err != nil {
		return nil, err
	}
	if box == nil && ReviewOf(ctx).DryRun {
		return ms.standIn(message.Topics(want.Topic), &want), nil
	}
	if box == nil {
		var b store.Batch
		b.CreateQueue(store.KindSubscription, subscriptionName(key), &want)
		if _, err := ms.proposeAndWait(ctx, op, &b, func(out store.Outcome, err error) { ms.durables.created(out, err, want, charge{}, nil) }); err != nil {
			return nil, err
		}
		if strings.HasPrefix(want.Name, bridgePrefix) {
			ms.cfg.Logger.Warn("A bridge's subscription was restored from the bin: if its messages are not forwarded, reconnect that bridge", "client", broker.Clip(want.Client), "subscription", broker.Clip(want.Name))
		}
		box, backfilling = find()
		created := box != nil && *box.durable == want
		// A consumer whose topics are rewritten would replace the subscription.
		if created && !broker.IsShared(&want) && withSingleTail(box.dest) == box.dest {
			_ = ms.admin.openDurable(ctx, want) // announces it to the bridges; if that fails, its subscriber has done so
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

// A binRestore is the bulkOp that moves the messages of a bin entry to a mailbox, one batch at a time.
// Unlike the moves of a queue, it ends at the first message that does not fit.
type binRestore struct {
	bulkOp
	master *master
	review *Review
	from   *binEntry
	boxes  []*mailbox // they stand in for the parts of from
	target *mailbox
	walk   *binWalk
	passed int // messages that were restored or skipped

	mayRepeat bool // the target is a recreated subscription, which may have begun with other copies of the messages
}

func newBinRestore(review *Review, from *binEntry, target *mailbox) *binRestore {
	r := &binRestore{master: target.shard.master, review: review, from: from, target: target}
	for _, part := range from.parts {
		r.boxes = append(r.boxes, &mailbox{id: part.ID, shard: target.shard})
	}
	r.box, r.reason, r.walk = r.boxes[0], ledger.Moved, from.walk(r.master.cfg.Store)
	r.space.keepsBin = true
	if target.durable != nil && target.id != from.Binned.Queue {
		info, ok := r.master.cfg.Store.Queue(target.id)
		r.mayRepeat = ok && info.Last > 0
	}
	return r
}

// step restores the next batch of messages.
func (r *binRestore) step(ctx context.Context, op string) (more bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, &broker.Error{Kind: broker.KindInternal, Op: op, Detail: "interrupted before all messages were restored", Err: err}
	}
	list, err := r.walk.peek(moveBatchMessages, moveBatchBytes)
	if len(list) == 0 {
		return false, err
	}
	taken, err := r.inUse(ctx, list)
	if err != nil {
		return false, err
	}
	clear(r.full) // no message was left behind yet
	var batch store.Batch
	var moves []*dlqMove
	for bodies := 0; len(list) > 0 && bodies < moveBatchBodyBytes; list = list[1:] {
		st := &list[0]
		if st.Locked || st.part == 0 && taken[st.Pos] {
			r.pass(st)
			r.change.Busy++
			continue
		}
		m, err := message.DecodeHeader(st.Header)
		if err != nil {
			return false, errors.Join(err, r.propose(ctx, op, &batch, moves))
		}
		if !r.review.Force && r.target.discardsAsExpired(m) {
			r.pass(st)
			r.leave("the message has expired, and the policy would discard it" + r.review.forceHint("restores it all the same"))
			continue
		}
		move := r.moveOf(st, m)
		if full := r.findRoom(ctx, move, len(moves) == 0); full != nil && len(moves) > 0 {
			break // the next step decides, when this batch is applied
		} else if full != nil {
			r.leaveRest(full.explain())
			return false, nil
		}
		if err := r.space.take(ctx, r.master, len(move.header)+st.BodySize, 1, r.target); err != nil {
			move.room.release()
			r.leaveRest(err.Error())
			return false, r.propose(ctx, op, &batch, moves)
		}
		if r.pass(st); r.review.DryRun {
			r.change.Done++
			continue
		}
		size, _ := move.log(&batch) // the move has a stored target
		moves, bodies = append(moves, move), bodies+size
	}
	return true, r.propose(ctx, op, &batch, moves)
}

// pass makes the next step begin after st.
func (r *binRestore) pass(st *binned) {
	r.walk.pass(st)
	r.passed++
}

// leaveRest counts the remaining messages without reading them.
func (r *binRestore) leaveRest(cause string) {
	r.change.Left += max(int(r.from.Depth)-r.passed, 1)
	r.cause = cause
}

// moveOf returns the move that restores st. m is its decoded header.
func (r *binRestore) moveOf(st *binned, m *message.Message) *dlqMove {
	e := &queue.Entry{Place: storedPlace(st.Pos), Count: st.Count, Bare: st.BodySize > 0, Missing: st.BodySize}
	if r.mayRepeat || st.Index < r.master.cfg.Store.TermIndex() || st.Seq > r.from.parts[st.part].Last {
		e.Count = max(e.Count, 1) // a consumer may have seen the message or a copy, or its count is still on its way
	}
	move := &dlqMove{box: r.boxes[st.part], fromBin: true, entry: e, msg: m, reason: r.reason, actor: r.actor, bulk: &r.bulkOp, to: dlqTarget{boxes: []*mailbox{r.target}}}
	move.letter, move.header = r.master.identities.storedAsCopy(m, st.Header, r.target)
	return move
}

// findRoom reserves or plans the space for a move. Only the first move of a batch may wait for
// messages in flight, because a later one would wait for the batch itself.
func (r *binRestore) findRoom(ctx context.Context, move *dlqMove, first bool) *queueFull {
	if r.review.DryRun {
		move.needRoom()
		full := r.planRoom(move.room)
		move.room = nil // nothing was taken
		return full
	}
	full := move.reserve()
	if full != nil && full.undecided && first {
		return move.room.takeSettled(ctx)
	}
	return full
}

// discardsAsExpired reports whether a stored message would expire in the mailbox at once, and leave no dead letter.
func (b *mailbox) discardsAsExpired(m *message.Message) bool {
	if !m.Expired(b.shard.master.now()) {
		return false
	}
	fate := b.fateOf(new(queue.Entry), m, queue.Expired)
	return fate.discarded || fate.to.IsZero()
}

// propose logs a batch of moves, and waits until they have arrived.
func (r *binRestore) propose(ctx context.Context, op string, batch *store.Batch, moves []*dlqMove) error {
	if len(moves) == 0 {
		return nil
	}
	release := func() {
		for _, move := range moves {
			move.room.release()
		}
	}
	if r.target.durable != nil && !r.target.admitRetry() {
		release()
		return broker.Errorf(broker.KindInUse, op, "a bridge is deleting the subscription %q: try again", r.target.durable.Name)
	}
	var applied Change // apart from r.change, because the callback can outlast the request
	err := r.master.proposeThen(ctx, op, batch, func(res store.Result, _ error) {
		defer release()
		for i := range res.Ops {
			switch out := &res.Ops[i]; out.Code {
			case store.Done:
				applied.Done++
				moves[i].arrive(out)
			case store.Locked:
				applied.Busy++
			}
		}
	})
	if err != nil {
		return err
	}
	r.change.Done += applied.Done
	r.change.Busy += applied.Busy
	if r.target.removed.Load() {
		return broker.Errorf(broker.KindInvalidDestination, op, "%s was deleted", r.target.dest)
	}
	return nil
}

// inUse returns the messages of the first part that a consumer has held since before the purge, or that an
// open transaction has acknowledged.
func (r *binRestore) inUse(ctx context.Context, all []binned) (map[store.Pos]bool, error) {
	var list []store.Stored
	for i := range all {
		if all[i].part == 0 {
			list = append(list, all[i].Stored)
		}
	}
	if r.from.Binned.How != store.HowPurged || r.from.Binned.Queue != r.target.id {
		return r.master.orphanAcks.among(r.from.Binned.Queue, list), nil
	}
	found := make(chan map[store.Pos]bool, 1)
	r.target.shard.inbox.post(event{kind: evFunc, box: r.target, call: func() {
		taken := map[store.Pos]bool{}
		for i := range list {
			p := list[i].Pos
			if m := r.target.machine; m != nil && m.Find(storedPlace(p)) != nil {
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
	case <-r.master.ctx.Done():
		return nil, &broker.Error{Kind: broker.KindNotMaster, Detail: "the broker is stopping"}
	}
}
