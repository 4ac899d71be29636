package master

import (
	"cmp"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// An exit describes the removal of messages from a queue or a subscription. It is carried out by
// two methods:
//
//  1. log adds the removal to a batch. No other code may add a removal; TestOneExit checks that.
//  2. count updates the balance, the trace and the server log after the messages have left.
//
// A non-persistent message needs no removal from the store. The shard counts it in shard.settle.
type exit struct {
	box    *mailbox
	reason ledger.Reason
	entry  *queue.Entry     // nil: all messages of the mailbox
	msg    *message.Message // the message of entry; nil if it is not in memory
	actor  *trace.Label     // the consumer or operator that caused the exit; may be nil
	cause  string           // for the trace; may be empty
	erases bool             // the history of the messages ends; see master.checkErasable

	// These fields are set if the message moves to other queues or to the bin. header and body are
	// its contents there.
	targets []store.Target
	bin     store.QueueID
	header  []byte
	body    []byte
	fromBin bool // box stands in for a bin entry, and the only target keeps the count of entry

	// These fields apply to an exit of all messages.
	toBin     bool
	mark      queue.Place // a purge moves the non-persistent messages before this mark to bin
	user      string      // recorded in the bin
	wall      int64       // recorded in the bin; 0: the current time
	onlyEmpty bool        // the store refuses the deletion if a message is pending
	at        int64       // the time for the trace, if the caller has read the clock
}

// log adds the operations of the exit to a batch, and reports whether the message leaves its
// mailbox. The last operation that it adds removes the stored messages. If the reason requires a
// move but there is no target, log adds nothing, so that the message is not lost.
func (x *exit) log(b *store.Batch) bool {
	box, e := x.box, x.entry
	x.note(b)
	switch {
	case e == nil:
		x.logAll(b)
		return true
	case x.reason.IsMove() && len(x.targets) == 0:
		return false
	case e.Volatile && x.bin != 0:
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: x.bin}}, Header: x.header, Body: x.body})
	case x.bin != 0:
		b.Shift(box.id, box.pos(e), x.bin, 0, countInBin(e), x.header)
	case x.fromBin:
		b.Shift(box.id, box.pos(e), x.targets[0].Queue, x.targets[0].Lane, e.Count, x.header)
	case len(x.targets) == 1 && !e.Volatile:
		b.Move(box.id, box.pos(e), x.targets[0].Queue, x.targets[0].Lane, x.header)
	default:
		if len(x.targets) > 0 {
			b.Enqueue(store.Enqueue{Targets: x.targets, Header: x.header, Body: x.body})
		}
		if !e.Volatile {
			b.Remove(box.id, box.pos(e))
		}
	}
	return true
}

// note tells the history who causes the next operations of a batch, and why.
func (x *exit) note(b *store.Batch) {
	x.at = x.box.shard.master.note(b, x.actor, store.Note{At: x.at, Reason: uint8(x.reason), Hidden: x.hidden(), Erases: x.erases, Cause: x.cause})
}

// hidden is master.hides for the messages of the exit.
func (x *exit) hidden() bool {
	switch {
	case !x.fromBin && x.box.policy().NoHistory:
		return true
	case x.msg != nil:
		return x.box.shard.master.arrivedHidden(x.box.dest, x.msg)
	}
	return x.entry != nil && x.entry.Hidden
}

// logAll adds a purge, or the deletion of the mailbox, to a batch.
func (x *exit) logAll(b *store.Batch) {
	id, purge := x.box.id, x.reason == ledger.Purged
	switch {
	case x.onlyEmpty:
		b.DeleteIdle(id)
	case x.toBin && purge:
		b.Bin(id, store.HowPurged, x.user, cmp.Or(x.wall, x.box.shard.master.now()))
	case x.toBin:
		b.Bin(id, store.HowDeleted, x.user, cmp.Or(x.wall, x.box.shard.master.now()))
	case purge:
		b.PurgeQueue(id)
	default:
		b.DeleteQueue(id)
	}
}

// batch returns a new batch with the exit as its only operation.
func (x *exit) batch() *store.Batch {
	b := new(store.Batch)
	x.log(b)
	return b
}

// applied counts the stored messages that the removal took from the mailbox. It is
// called in log order.
func (x *exit) applied(out *store.Outcome) {
	switch {
	case x.entry == nil:
		x.count(out.Messages, true)
		if out.Bin != 0 && x.reason != ledger.Purged {
			x.box.binned.Store(true)
		}
	case removed(out):
		x.count(1, true)
	}
}

// removed reports whether an operation took one message from its queue. It reports false if the
// operation found the message in the bin, because an earlier purge had already taken it from the
// queue.
func removed(out *store.Outcome) bool { return out.Code == store.Done && out.Bin == 0 }

// count records that n messages have left the mailbox. stored is false for non-persistent messages.
func (x *exit) count(n uint64, stored bool) {
	if n == 0 {
		return
	}
	box, ms := x.box, x.box.shard.master
	if box.durable == nil && box.stats.consumers.Load() == 0 { // a consumer records its use when it closes
		box.lastUse.use(ms.now())
	}
	box.ledger.Add(x.reason, n)
	box.stats.left.Add(n)
	if box.topicLedger != nil {
		box.topicLedger.Add(x.reason, n)
	}
	ms.accounts.totals.Add(x.reason, n)
	if !stored && !x.hidden() { // the history has the stored ones
		ms.trace.exit(x)
	}
	ms.accounts.log.Note(ledger.Subject{Destination: box.dest, Durable: box.durable, Reason: x.reason, InBin: x.bin != 0}, n, x.msg)
}

// countVolatile records that n non-persistent messages have left.
func (x *exit) countVolatile(n int64) {
	bytes := &x.box.stats.volatileBytes
	switch left := x.box.stats.volatile.Add(-n); {
	case left <= 0:
		bytes.Store(0)
	case x.entry != nil:
		bytes.Add(-int64(x.entry.Size))
	case n > 0: // the sizes of spilled messages are unknown
		bytes.Add(-bytes.Load() / (left + n) * n)
	}
	x.count(uint64(max(n, 0)), false)
}
