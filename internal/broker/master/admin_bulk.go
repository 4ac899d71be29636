package master

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A bulkOp is an operator's removal, move, retry, copy or restore of many messages. Each message that
// leaves is a dlqMove, for which the bulkOp reserves space and counts the result.
//
// The messages of a queue come from its machine, in steps during which only the shard uses the bulkOp.
// A bin entry has no machine, so a binRestore reads its messages and proposes their moves itself.
type bulkOp struct {
	box    *mailbox // the source
	reason ledger.Reason
	actor  *trace.Label
	to     forwarder                   // nil: the messages are removed or restored
	bin    store.QueueID               // bin entry for removed messages; 0: they are destroyed
	filter func(*message.Message) bool // nil: all messages
	memory bool                        // select only non-persistent messages
	forced bool                        // a non-persistent message that the bin cannot keep is destroyed
	urgent bool                        // senders or withheld messages wait for the removal, so it waits for no turn
	copies bool                        // the messages stay in box
	erases bool                        // the history of the messages ends

	// An erasure sets these functions, which the shard calls.
	revoked func(*queue.Entry)                   // see queue.Seizure
	removed func(*queue.Entry, *message.Message) // the message is destroyed

	space   storeClaim               // send uses it, for one step at a time
	full    map[*mailbox]*queueFull  // see reserve
	planned map[plannedTarget]volume // see planRoom
	gap     Gap
	change  Change
	cause   string // see Review.Cause; constant once done has a value

	bulkSteps
}

// bulkSteps is the state of a bulkOp that takes its messages from a machine.
type bulkSteps struct {
	queue.Seizure
	left      int         // number of messages that may still be taken
	mark      queue.Place // messages that arrived after this place are excluded
	open      int         // messages that are taken and not yet moved or put back
	unspilled int         // non-persistent messages that were put back; see maxUnspilled
	more      bool
	cancelled bool          // the caller has stopped waiting
	sealed    bool          // a planned transfer has ended the operation; constant once done has a value
	loaded    chan int      // the bytes that the current step has taken
	stepped   chan struct{} // a step has ended, and another one is needed
	done      chan Change
}

// bulkStepSize is the number of messages that a bulkOp takes in one step.
const bulkStepSize = 500

// A Change is the result of an operation on messages.
type Change struct {
	Done int // messages processed
	Busy int // selected messages that were skipped because consumers, transactions or other moves hold them
	Left int // selected messages that were skipped because a target is full or missing
}

// A forwarder routes a message that is being moved. It returns nil if the message stays in its
// queue. It may block.
type forwarder func(context.Context, *message.Message) (*outgoing, error)

// reserve takes the room for one move. It gives up a full target for good, so that no message
// overtakes one that was left behind.
func (z *bulkOp) reserve(room reservation) *queueFull {
	for box := range room {
		if full := z.full[box]; full != nil {
			return full
		}
	}
	full := room.take()
	if full != nil && !full.undecided {
		put(&z.full, full.box, full)
	}
	return full
}

// planRoom is reserve for a dry run, in which the earlier messages have not reached their targets.
func (z *bulkOp) planRoom(room reservation) *queueFull {
	for box, need := range room {
		to := plannedTarget{box.id, box.name}
		put(&z.planned, to, z.planned[to].plus(need))
		if full := box.full(volume{}, z.planned[to]); full != nil {
			return full
		}
	}
	return nil
}

// claimSpace claims space for the routed copies of a message. stored is true if the original is in the store.
func (z *bulkOp) claimSpace(ctx context.Context, on *outgoing, body int, stored bool) error {
	added := 0
	for _, box := range on.boxes {
		if box.id != 0 {
			added++
		}
	}
	if added == 0 {
		return nil
	}
	if stored && !z.copies {
		added--
	}
	return z.space.take(ctx, z.box.shard.master, storedSize(on.msg, body), added, on.boxes...)
}

// A storeClaim applies the store limit to a move or a restore. After one refusal it refuses
// every message, so that none overtakes a message that was left behind.
type storeClaim struct {
	keepsBin bool  // a restore must leave disk space, or the rest of the bin would be deleted
	added    int64 // bytes of the earlier messages, which the targets may not count yet
	planned  int64 // bytes that a dry run would have added
	refusal  error
}

// take claims space for writing a message of size bytes, which adds the given number of pending
// messages to the targets. A move that adds none needs only disk space: operators must be able to
// rearrange a full store.
func (c *storeClaim) take(ctx context.Context, ms *master, size, added int, targets ...*mailbox) error {
	s, n := &ms.usage.store, int64(size)
	grows, keepFree := n*int64(max(added, 0)), int64(0)
	if c.keepsBin {
		keepFree = ms.bin.minFreeSpace()
	}
	atLimit := func() bool {
		if s.refuses(n) || s.left.Load() <= c.planned {
			return true
		}
		b := backlogOf(slices.Values(targets), (*mailbox).heldInStore)
		b.bytes += c.added
		return !s.margins(c.planned).admit(n, b)
	}
	switch {
	case c.refusal != nil:
	case s.disk.Load()-c.planned < n+keepFree, grows > 0 && atLimit():
		c.refusal = broker.Errorf(broker.KindResourceLimit, "", "the store has no space within its limit of %d bytes: consume messages, free disk space or raise storeUsage", ms.usage.storeLimit().max)
	case ReviewOf(ctx).DryRun:
		c.planned += grows
	default:
		ms.usage.take(n)
		s.left.Add(-grows) // until the next refresh
	}
	c.added += grows
	return c.refusal
}

// leave counts a selected message that stays in the source. The first cause is reported.
func (z *bulkOp) leave(cause string) {
	z.cause = cmp.Or(z.cause, cause)
	z.change.Left++
}

// checkAndRun is run for a request that needs no other checks than those of check.
func (z *bulkOp) checkAndRun(ctx context.Context, op string, s Selection) (Change, error) {
	if err := z.check(ctx, op, &s); err != nil {
		return Change{}, err
	}
	return z.run(ctx, op, s)
}

// run processes the selected messages of a queue, and waits for the result.
func (z *bulkOp) run(ctx context.Context, op string, s Selection) (_ Change, err error) {
	ms := z.box.shard.master
	box := z.box
	match, after, last, err := s.matcher(op, z.box)
	if err != nil || s.Places != nil && len(s.Places) == 0 {
		return Change{}, err
	}
	mark, err := s.UpTo.parse(op)
	if err != nil {
		return Change{}, err
	}
	defer box.keepPlaces()()
	z.Seizure = queue.Seizure{Text: s.headerText(), After: after, UpTo: last, Header: z.to == nil && s.Text == "", Memory: z.memory, Taken: z.taken, Lost: z.gap.add, Revoked: z.revoked,
		Match: func(e *queue.Entry) bool { return z.selects(e, z.mark, match) }}
	ctx, turn := ms.admin.takeTurns(ctx, op)
	defer turn.end(&err)
	if err := z.awaitTurn(turn); err != nil {
		return Change{}, err
	}
	if err := ms.handover.beginRemoval(op); err != nil {
		return Change{}, err
	}
	defer ms.handover.endRemoval()
	z.actor = operatorLabel(userOf(ctx))
	z.left, z.mark, z.stepped, z.done = s.Most, mark, make(chan struct{}, 1), make(chan Change, 1)
	if s.Most <= 0 {
		z.left = math.MaxInt
	}
	var stops int32
	defer box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.discarding.Add(-stops) }})
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		if now := box.shard.now(); slices.ContainsFunc(box.held.entries, func(e *queue.Entry) bool { return e.Volatile || e.Expires != 0 && e.Expires <= now }) {
			stops = 1 // a dispatch would deliver or dead-letter the released messages again before a step can take them
			box.discarding.Add(stops)
		}
		box.shard.releaseHeld(box)
		if s.UpTo == "" { // exclude messages that the operation itself sends to this queue
			z.mark = box.mark()
		}
		z.step()
	}})
	c, err := z.await(ctx, op, turn)
	if err != nil || z.memory || z.urgent || z.left == 0 {
		return c, err
	}
	if s.ID == "" && s.Places == nil {
		err = storeError(op, z.gap.addHeadless(box))
	}
	ReviewOf(ctx).leave(&c, z.gap.Len(), z.gap.String())
	return c, err
}

// awaitTurn waits for the memory of the next step. A step without bodies still reads those in the spill.
func (z *bulkOp) awaitTurn(turn *turns) error {
	z.loaded = make(chan int, 1) // the size of the previous step may still be unread
	return turn.next(!z.Header || z.box.stats.spilled.Load() > 0 && !z.urgent)
}

// await starts the further steps of the operation, and returns its result.
func (z *bulkOp) await(ctx context.Context, op string, turn *turns) (_ Change, err error) {
	box, ms := z.box, z.box.shard.master
	for {
		select {
		case bytes := <-z.loaded:
			turn.keep(bytes)
		case <-z.stepped:
			if z.awaitTurn(turn) == nil { // otherwise ctx has ended
				box.shard.inbox.post(event{kind: evFunc, box: box, call: z.step})
			}
		case c := <-z.done:
			switch ReviewOf(ctx).Cause = z.cause; {
			case z.sealed:
				return c, transferError(op)
			case z.more && box.deleted.Load():
				return c, broker.Errorf(broker.KindInvalidDestination, op, "%s was deleted", box.dest)
			case z.left == 0 && c.Left == 0: // as many messages as requested
				c.Busy = 0
			case !z.memory:
				var locked int
				locked, err = box.countLocked(z.Match, !z.Header)
				c.Busy += locked
			}
			return c, err
		case <-ctx.Done():
			c, detail := z.interrupt()
			return c, &broker.Error{Kind: broker.KindInternal, Op: op, Detail: detail, Err: context.Cause(ctx)}
		case <-ms.ctx.Done():
			return Change{}, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "the broker is stopping"}
		}
	}
}

// mark returns a marker for the messages that are in the queue now; see queue.Place.Since. It
// includes stored messages whose arrival event has not reached the shard, because statistics,
// browsers and consumers can already see them. Only the shard calls it.
func (b *mailbox) mark() queue.Place {
	mark := b.open().Mark()
	if info, ok := b.shard.master.cfg.Store.Queue(b.id); ok {
		mark.Seq = max(mark.Seq, uint64(info.Last))
	}
	return mark
}

// lastStepWait limits the wait for the running step of an interrupted operation, which may have stalled.
const lastStepWait = 2 * time.Second

// interrupt cancels the operation, and returns its progress and the text of its error.
func (z *bulkOp) interrupt() (Change, string) {
	const text = "interrupted before all messages were processed"
	ms, sofar := z.box.shard.master, make(chan Change, 1)
	z.box.shard.inbox.post(event{kind: evFunc, box: z.box, call: func() {
		z.cancelled = true
		sofar <- z.change
		if _, waiting := z.box.waitingOps[z]; !waiting && z.open == 0 {
			z.finish()
		}
	}})
	var c Change
	select {
	case c = <-sofar:
	case <-ms.ctx.Done():
	}
	select {
	case c = <-z.done:
		return c, text
	case <-time.After(lastStepWait):
	case <-ms.ctx.Done():
	}
	return c, fmt.Sprintf("%s; the count omits a running step of up to %d messages", text, bulkStepSize)
}

// step asks the queue's machine for the next batch of selected messages.
func (z *bulkOp) step() {
	if z.sealed = z.box.shard.master.handover.sealed.Load(); z.sealed || z.cancelled || z.box.deleted.Load() {
		z.finish()
		return
	}
	put(&z.box.waitingOps, z, struct{}{})
	z.box.open().Seize(&z.Seizure, min(z.left, bulkStepSize))
}

// taken removes or moves the messages that the machine has taken out of the queue in one step.
func (z *bulkOp) taken(list []*queue.Entry, busy int, next bool) {
	delete(z.box.waitingOps, z)
	z.change.Busy += busy
	z.left -= len(list)
	z.open += len(list)
	z.box.pendingMoves += len(list)
	z.more = next && z.left > 0
	if len(list) > 0 {
		bytes := 0
		for _, e := range list {
			bytes += e.Value.(*message.Message).Size()
		}
		z.loaded <- bytes
	}
	switch {
	case len(list) == 0:
		z.advance()
	case z.to != nil:
		z.box.shard.master.wg.Go(func() { z.send(list) })
	default:
		for _, e := range list {
			m := e.Value.(*message.Message)
			z.box.shard.moves.add(z.box.shard, dlqMove{box: z.box, entry: e, msg: m, reason: z.reason, actor: z.actor, bin: z.bin, bulk: z, then: func() {
				if z.box.stats.dequeued.Add(1); z.removed != nil {
					z.removed(e, m)
				}
				z.moved()
			}})
		}
	}
}

// send routes the messages, and posts their moves to the shard.
func (z *bulkOp) send(list []*queue.Entry) {
	s := z.box.shard
	for _, e := range list {
		m := e.Value.(*message.Message)
		on, err := z.to(s.master.ctx, m)
		if err != nil && s.master.host.ShouldLog("failed move") {
			s.master.logFailure(err, "Cannot move a message; it stays in its queue", "from", z.box.dest.String(), "id", m.ID)
		} else if err == nil && on != nil {
			err = z.claimSpace(s.master.ctx, on, len(m.Body), !e.Volatile)
		}
		s.inbox.post(event{kind: evFunc, box: z.box, call: func() {
			if err != nil {
				z.putBack(e, err.Error())
				return
			} else if on == nil {
				z.putBack(e, noTarget)
				return
			}
			to := dlqTarget{boxes: on.boxes, epoch: on.epoch}
			for _, t := range on.topics {
				to.forwarded = append(to.forwarded, t.topic)
			}
			s.moves.add(s, dlqMove{box: z.box, entry: e, msg: m, reason: z.reason, actor: z.actor, letter: on.msg, to: to, bulk: z, then: z.moved})
		}})
	}
}

func (z *bulkOp) moved() {
	z.change.Done++
	z.closed()
}

// missed records a message that a concurrent purge or deletion has taken.
func (z *bulkOp) missed() { z.skip("the queue was purged or deleted meanwhile") }

// putBack returns a message that cannot be moved to its queue.
func (z *bulkOp) putBack(e *queue.Entry, cause string) {
	if machine := z.box.machine; machine != nil {
		machine.Release(e)
		if m, ok := e.Value.(*message.Message); ok && e.State() != queue.Gone && machine.ShouldOffload(e) { // it may come from the spill
			z.box.shard.offload(z.box, e, m)
		}
	}
	z.box.shard.releaseMove(z.box)
	if e.Volatile {
		z.unspilled++
	}
	z.skip(cause)
}

func (z *bulkOp) skip(cause string) {
	z.leave(cause)
	z.closed()
}

func (z *bulkOp) closed() {
	if z.open--; z.open == 0 {
		z.advance()
	}
}

// maxUnspilled ends an operation that has put back this many non-persistent messages. Their entries cannot return
// to the spill, so they stay in memory.
const maxUnspilled = 20 * bulkStepSize

func (z *bulkOp) advance() {
	if z.more && z.unspilled >= maxUnspilled {
		z.cause, z.more = z.cause+"; the later messages were not examined", false
	}
	if z.more && !z.cancelled {
		z.stepped <- struct{}{}
		return
	}
	z.finish()
}

func (z *bulkOp) finish() {
	select {
	case z.done <- z.change:
	default:
	}
}
