package master

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// eventFor returns the shard event for the outcome of a message in box.
func eventFor(o broker.Outcome, box *mailbox) (eventKind, queue.Reason) {
	switch o.Result {
	case broker.Received, broker.Kept:
		return evExtend, 0
	case broker.Retrying:
		return evRetry, 0
	case broker.Unread:
		return evReturn, queue.Unread
	case broker.Returned:
		return evReturn, queue.Seen
	case broker.Failed:
		return evReturn, queue.Failed
	case broker.Tried:
		return evReturn, queue.Tried
	case broker.Rejected:
		// ActiveMQ's redelivery plug-in also intercepts messages that would be dead-lettered.
		if box.policy().RedeliveryDelay > 0 {
			return evReturn, queue.Failed
		}
		return evReject, 0
	case broker.Poisoned:
		return evReject, 0
	case broker.Expired:
		return evExpire, 0
	}
	return evAck, 0
}

func (s *subscription) Settle(first, last uint64, how broker.Outcome, tx broker.Tx, done func(error)) {
	if how.Note != "" {
		s.conn.consumeWithNote(s, broker.Span{First: first, Last: last}, how.Note, done)
		return
	}
	o := newAckOp("settle", done)
	if s.browser == nil && how.Result.Open() { // a browser's deliveries need no later settlement
		s.notifyShards(first, last, how)
		s.conn.submit(o)
		return
	}
	s.settle(o, broker.Span{First: first, Last: last}, how, transactionOf(tx), nil)
}

func (s *subscription) Ack(d *broker.Delivery, cumulative bool, tx broker.Tx, done func(error)) {
	const op = "ack"
	if d == nil || d.Sub != s {
		s.conn.submit(failedOp(op, done, s.spec.NotOutstanding(op)))
		return
	}
	s.settle(newAckOp(op, done), broker.AckSpan(d, cumulative), broker.Outcome{}, transactionOf(tx), d)
}

// notifyShards posts an outcome that leaves the deliveries outstanding.
func (s *subscription) notifyShards(first, last uint64, how broker.Outcome) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	var a ackSet
	for _, d := range s.Between(first, last) {
		if own := deliveryOf(d); !d.Taken() && own.source != nil {
			a.add(own)
			s.Mark(d, how.Result)
		}
	}
	a.notifyShards(how)
}

// settle settles a range and submits o. If d is not nil, it must be outstanding.
func (s *subscription) settle(o *op, sel broker.Span, how broker.Outcome, tx *transaction, d *broker.Delivery) {
	a := o.ack
	if tx != nil {
		a = new(ackSet) // the transaction keeps the set
	}
	a.outcome = how
	n, err := s.take(o.name, a, sel, tx, d)
	switch {
	case err != nil:
		o.err = err
		s.conn.submit(o)
	case tx != nil && n == 0 && s.browser == nil:
		tx.Fail(s.spec.NotOutstanding(o.name))
		s.conn.submit(o)
	case a.source == nil:
		s.conn.submit(o)
	case tx != nil:
		tx.settle(o, a)
	case how.Result != broker.Consumed:
		s.conn.submitReturn(o)
	default:
		s.consume(o)
	}
}

// maxBatchOps limits a batch whose operations need not be atomic. The deliveries of a consumer and the entries of the bin
// can outnumber store.Options.MaxTransactionOps. Only a test changes it.
var maxBatchOps = 50_000

// consume logs the removal of the acknowledged messages.
func (s *subscription) consume(o *op) {
	if o.ack.size() > maxBatchOps {
		s.consumeInParts(o.ack, o.ack.outcome)
	}
	o.applied, o.undo = ackApplied, undoAck
	b := new(store.Batch)
	if o.ack.remove(b) == 0 {
		o.local = func() { o.ack.settled(o.ack.outcome, nil) }
		s.conn.submit(o)
		return
	}
	s.conn.propose(o, b)
}

// consumeInParts moves the messages of a into requests of their own. The pipeline completes a later request after them, and
// passes it a failure of the log.
func (s *subscription) consumeInParts(a *ackSet, how broker.Outcome) {
	for entries := range slices.Chunk(a.entries, maxBatchOps) {
		part := newAckOp("settle", nil)
		*part.ack = ackSet{source: a.source, entries: entries, outcome: how}
		s.consume(part)
	}
	for i := range a.more {
		s.consumeInParts(&a.more[i], how)
	}
	a.entries, a.more = nil, nil
}

// A settlement returns its credit at once and is never blocked, so consumers could outrun the log without
// limit. The unlogged work consists of the settled messages and the delivery counts that wait for the log.
// Above maxUnlogged of them, dispatch pauses in each mailbox that has more than freeUnlogged.
const (
	maxUnlogged  = 16384
	freeUnlogged = 32
)

func (g *txWork) countUnlogged(sign int64) {
	for _, a := range g.acks {
		a.countUnlogged(sign)
	}
}

func (a *ackSet) countUnlogged(sign int64) {
	if a.source == nil {
		return
	}
	a.source.box.addUnlogged(sign * int64(len(a.entries)))
	for i := range a.more {
		a.more[i].countUnlogged(sign)
	}
}

func (b *mailbox) addUnlogged(n int64) {
	b.unlogged.Add(n)
	b.shard.master.unlogged.Add(n)
}

// awaitsLog reports whether the unlogged work pauses the dispatch.
func (b *mailbox) awaitsLog() bool {
	return b.unlogged.Load() > freeUnlogged && b.shard.master.unlogged.Load() > maxUnlogged
}

func ackApplied(o *op, res store.Result) error {
	o.ack.settled(o.ack.outcome, res.Ops)
	return nil
}

// undoAck requeues the messages of an acknowledgement that failed.
func undoAck(o *op) { o.ack.post(evReturn, queue.Lost) }

// take collects the deliveries of a span in a, and notifies their shards. Both happen under the
// subscription's lock, so that the shards get the outcome before they get the end of the subscription.
// take returns the result of Window.Take, or an error if d is not nil and cannot be settled.
func (s *subscription) take(op string, a *ackSet, span broker.Span, tx *transaction, d *broker.Delivery) (int, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if d != nil {
		if err := s.CheckTake(op, &s.spec, d, tx.public()); err != nil {
			return 0, err
		}
	}
	if s.browser != nil {
		tx = nil // a browser consumes nothing
	}
	n := s.Take(span, tx.public(), func(taken *broker.Delivery) {
		d := deliveryOf(taken)
		if tx != nil {
			a.held = append(a.held, d)
		} else {
			s.countUnacked(-d.cost())
		}
		if d.source != nil {
			a.add(d)
		}
	})
	switch {
	case s.browser != nil:
		s.browser.post(func() { s.browser.grant(n) })
	case tx != nil:
		a.post(evAck, 0)
	default:
		a.notifyShards(a.outcome)
	}
	return n, nil
}

// release detaches deliveries from a transaction that has ended. If settled is true, they are no
// longer outstanding.
func (s *subscription) release(a *ackSet, settled bool) {
	s.reportReleased(a.held, settled)
	s.Mu.Lock()
	closed := s.Closed()
	for _, d := range a.held {
		if s.Unstage(&d.Delivery, settled); settled && !closed {
			s.countUnacked(-d.cost())
		}
	}
	s.Mu.Unlock()
	if closed {
		s.conn.master.orphanAcks.remove(a.held)
	}
}

// An ackSet holds deliveries of one subscription that are settled together, grouped by source.
type ackSet struct {
	source  *source // nil if the set is empty
	entries []*queue.Entry
	one     [1]*queue.Entry
	more    []ackSet     // deliveries from other sources
	topics  []*counters  // Delivery.topic of the deliveries from all sources
	topic   [1]*counters // saves an allocation, like one
	outcome broker.Outcome
	held    []*delivery // deliveries that a transaction holds until it ends
}

// add adds one message to the set.
func (a *ackSet) add(d *delivery) {
	l, e := d.source, d.entry
	if d.topic != nil {
		if a.topics == nil {
			a.topics = a.topic[:0]
		}
		a.topics = append(a.topics, d.topic)
	}
	if a.source == nil {
		a.source, a.entries = l, a.one[:0]
	}
	if a.source == l {
		a.entries = append(a.entries, e)
		return
	}
	for i := range a.more {
		if m := &a.more[i]; m.source == l {
			m.entries = append(m.entries, e)
			return
		}
	}
	a.more = append(a.more, ackSet{source: l, entries: []*queue.Entry{e}})
}

// size returns the number of messages from all sources.
func (a *ackSet) size() int {
	n := len(a.entries)
	for i := range a.more {
		n += len(a.more[i].entries)
	}
	return n
}

// remove adds the removal of the stored messages to a batch, and returns their number.
func (a *ackSet) remove(b *store.Batch) int {
	n := 0
	for _, e := range a.entries {
		if !e.Volatile {
			x := a.exit(a.outcome, e)
			x.log(b)
			n++
		}
	}
	for i := range a.more {
		n += a.more[i].remove(b)
	}
	return n
}

// exit returns the exit of one of the consumed messages.
func (a *ackSet) exit(how broker.Outcome, e *queue.Entry) exit {
	x := exit{box: a.source.box, reason: ledger.Acknowledged, entry: e, actor: a.source.sub.conn.label}
	if how.Skipped {
		x.reason, x.cause = ledger.Skipped, how.Cause
	}
	return x
}

// settled counts the consumed messages and notifies their shards. outs begins with the outcomes of
// the operations that remove added. settled returns the remaining outcomes.
func (a *ackSet) settled(how broker.Outcome, outs []store.Outcome) []store.Outcome {
	x := a.exit(how, nil)
	x.at = a.source.box.shard.master.now()
	for _, e := range a.entries {
		if !e.Volatile && len(outs) > 0 {
			x.entry = e
			x.applied(&outs[0])
			outs = outs[1:]
		}
	}
	n := uint64(len(a.entries))
	l := a.source
	l.box.stats.dequeued.Add(n)
	l.sub.conn.stats.dequeued.Add(n)
	l.sub.dequeued.Add(n)
	if l.sub.spec.Via != "" {
		l.box.stats.forwarded.Add(n)
	}
	l.sub.lastAck.Store(x.at)
	for _, c := range a.topics {
		c.dequeued.Add(1)
		c.left.Add(1)
		if l.sub.spec.Via != "" {
			c.forwarded.Add(1)
		}
	}
	l.box.shard.inbox.post(event{kind: evSettle, box: l.box, entries: a.entries, reason: x.reason, note: x.cause, from: l.sub.conn})
	for i := range a.more {
		outs = a.more[i].settled(how, outs)
	}
	return outs
}

// notifyShards posts the outcome of the messages to their shards.
func (a *ackSet) notifyShards(how broker.Outcome) {
	if a.source == nil {
		return
	}
	kind, why := eventFor(how, a.source.box)
	a.source.box.shard.inbox.post(event{kind: kind, box: a.source.box, consumer: a.source.consumer, entries: a.entries, why: why, note: how.Cause})
	for i := range a.more {
		a.more[i].notifyShards(how)
	}
}

// post posts one event for the messages of each source.
func (a *ackSet) post(kind eventKind, why queue.Reason) {
	if a.source == nil {
		return
	}
	a.source.box.shard.inbox.post(event{kind: kind, box: a.source.box, consumer: a.source.consumer, entries: a.entries, why: why})
	for i := range a.more {
		a.more[i].post(kind, why)
	}
}

// delayPrefix starts the key of a redelivery delay record.
//
// A message that waits for a delayed redelivery stays pending at its position in its queue. Its
// number of attempts and the end of the delay are a record of the queueState, with the key
// "m<lane>/<seq>" and the value "<attempts>/<milliseconds since 1970>". The record exists from the
// first delay until the message leaves the queue.
const delayPrefix = "m"

func delayKey(p queue.Place) string {
	return delayPrefix + strconv.Itoa(int(p.Lane)) + "/" + strconv.FormatUint(p.Seq, 10)
}

// parsePair decodes "<a>/<b>".
func parsePair(s string, firstBits int) (a, b uint64, ok bool) {
	first, second, _ := strings.Cut(s, "/")
	a, errA := strconv.ParseUint(first, 10, firstBits)
	b, errB := strconv.ParseUint(second, 10, 63)
	return a, b, errA == nil && errB == nil
}

// recordDelays stores the redelivery delays that the machine's current effects request. It logs the
// delivery counts first, because the client's confirmation waits only for the delay record, and
// restoreDelay ignores the record of a message that has no count.
func (s *shard) recordDelays(box *mailbox) {
	s.flushCounts()
	for i := range s.effects {
		if f := &s.effects[i]; f.Action == queue.Delay {
			s.master.retained.state.set(box.id, delayKey(f.Entry.Place), fmt.Sprintf("%d/%d", f.Entry.Attempts, s.master.now()+int64(f.N)))
		}
	}
}

// forgetDelay deletes the record of a message that has left its queue.
func (b *mailbox) forgetDelay(e *queue.Entry) {
	if (e.Attempts > 0 || e.Count > 0) && !e.Volatile { // without a delay in the policy, restoreDelay sets no attempts
		b.shard.master.retained.state.set(b.id, delayKey(e.Place), "")
	}
}

// restoreDelay applies the stored record to a message that was read from the store. The loader calls it.
func (b *mailbox) restoreDelay(e *queue.Entry) {
	ms := b.shard.master
	if e.Count == 0 || b.policy().RedeliveryDelay <= 0 {
		return
	}
	attempts, due, ok := parsePair(ms.retained.state.get(b.id, delayKey(e.Place)), 32)
	if !ok {
		return
	}
	e.Attempts = uint32(attempts)
	// Cap the remaining delay, because the clock of the previous master may have been ahead, or the
	// policy may have changed.
	now := ms.now()
	if until := min(int64(due), now+b.policy().DelayBefore(e.Attempts)); until > now {
		e.DelayUntil(until)
	}
}

// pruneDelays deletes the delay, pin and rejection records of messages that are no longer in their queue. A
// store from below store.FormatLevel can have such records.
func (ms *master) pruneDelays() {
	if !ms.retained.state.awaitLoaded() {
		return
	}
	list := ms.retained.state.list
	for _, rec := range slices.Concat(list(delayPrefix), list(pinPrefix), list(rejectedPrefix)) {
		if ms.ctx.Err() != nil {
			return
		}
		lane, seq, ok := parsePair(rec.key[1:], 8)
		if !ok || seq == 0 {
			continue
		}
		at := queue.Place{Lane: uint8(lane), Seq: seq}
		list, err := ms.cfg.Store.Load(rec.queue, posBefore(at), 1, 1)
		if err == nil && (len(list) == 0 || list[0].Pos != storePos(at)) {
			ms.retained.state.set(rec.queue, rec.key, "")
		}
	}
}

// deadLetterTimeout limits how long a confirmation waits for a dead letter queue that cannot be
// created, because the later requests of the connection wait too.
const deadLetterTimeout = 5 * time.Second

// submitReturn submits a request that has returned messages to their queues. The client's
// confirmation waits until the resulting dead letters and redelivery delays are in the log. The
// confirmation of Unread follows the deliveries that the queues have made before the return.
func (c *localConn) submitReturn(o *op) {
	if result := o.ack.outcome.Result; result == broker.Returned || result == broker.Tried {
		c.submit(o)
		return
	}
	sets, ms := append([]ackSet{*o.ack}, o.ack.more...), c.master
	o.c, o.applied = c, ignoreOutcome
	c.pipe.add(o)
	ms.handover.removals.Add(1) // the export must include the non-persistent sends that wait behind o
	moving, moved := context.WithTimeout(ms.ctx, deadLetterTimeout)
	var left atomic.Int32
	left.Store(int32(len(sets)))
	step := func() {
		if left.Add(-1) == 0 {
			moved()
		}
	}
	delays := false
	for _, a := range sets {
		box := a.source.box
		delays = delays || o.ack.outcome.Result != broker.Unread && box.id != 0 && box.policy().RedeliveryDelay > 0
		box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
			defer step()
			if box.machine == nil {
				return
			}
			box.shard.perform(box)
			for _, e := range a.entries {
				if then, ok := box.dying[e]; ok && then == nil {
					left.Add(1)
					box.dying[e] = step
				}
			}
		}})
	}
	finish := func(err error) {
		o.outcome(store.Result{}, err)
		ms.handover.endRemoval()
	}
	context.AfterFunc(moving, func() {
		switch {
		case ms.ctx.Err() != nil:
			finish(store.ErrUnknown)
		case delays:
			ms.retained.state.whenLogged(finish)
		default:
			finish(nil)
		}
	})
}

// moveEnded records that a dead letter has left the mailbox, or stays there. The shard calls it.
func (b *mailbox) moveEnded(e *queue.Entry) {
	if !e.Volatile {
		b.shard.master.retained.state.set(b.id, rejectedKey(e.Place), "")
	}
	b.endRead(e)
	then, dying := b.dying[e]
	if dying && e.Volatile {
		b.dyingBytes -= e.Size
	}
	if delete(b.dying, e); len(b.dying) == 0 {
		b.dying, b.dyingBytes = nil, 0
	}
	if then != nil {
		then()
	}
}

// withDelay returns m with the properties that ActiveMQ's redelivery plugin sets, if e was delayed.
func (b *mailbox) withDelay(m *message.Message, e *queue.Entry) *message.Message {
	if e.Attempts == 0 {
		return m
	}
	return m.With("redeliveryDelay", b.policy().DelayBefore(e.Attempts)).With(propJob, m.JMSMessageID())
}
