package master

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/ledger"
)

// A transfer or a drain refuses to discard the backlog of an unstored mailbox, and reports the backlog that it has discarded.
// A busy mailbox is never empty, so both mark its messages and give the consumer time to acknowledge them. The mailbox has a
// backlog only if a marked message remains. Its later messages are like those that arrive while its client is disconnected.

const (
	// catchUpTime is how long a planned disconnect waits for marked messages. It exceeds the wait of the check before it.
	catchUpTime = 1500 * time.Millisecond
	catchUpPoll = 2 * time.Millisecond
	// inFlightAge is the age up to which a delivery is no backlog for a check that cannot wait.
	inFlightAge = time.Second
)

// waitingVolatile returns the number of messages of an unstored mailbox, without those that a consumer has received since
// a time in milliseconds.
func (b *mailbox) waitingVolatile(since int64) int64 {
	n := b.stats.volatile.Load()
	for _, l := range b.allSources() {
		if l.hasWrittenAll() && !l.sub.conn.Info().Polls {
			n -= l.countUnsettled(func(d *delivery) bool { return d.At >= since })
		}
	}
	return n
}

// hasWrittenAll reports whether no delivery of the subscription still waits to be written to its connection.
func (l *source) hasWrittenAll() bool {
	c := l.sub.conn
	if c.room == nil {
		return true
	}
	return l.sub.room.Used() == 0 && (c.room.Used() == 0 || c.relayed())
}

// countUnsettled returns the number of outstanding deliveries from the source's mailbox that pass a test.
func (l *source) countUnsettled(test func(*delivery) bool) (n int64) {
	s := l.sub
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for d := range s.outstanding() {
		if d.source == l && test(d) {
			n++
		}
	}
	return n
}

// A backlogMark identifies the messages that an unstored mailbox had at some time.
type backlogMark struct {
	dequeued uint64 // the mailbox's count after as many messages have left
	last     uint64 // see queue.Machine.LastVolatile
}

func (b *mailbox) markBacklog() backlogMark {
	marks := make(chan backlogMark, 1)
	if b.shard.runAndWait(b.shard.master.ctx, func() {
		mark := backlogMark{dequeued: b.stats.dequeued.Load() + uint64(max(b.stats.volatile.Load(), 0))}
		if b.machine != nil {
			mark.last = b.machine.LastVolatile()
		}
		marks <- mark
	}) != nil {
		return backlogMark{} // the term has ended
	}
	return <-marks
}

// hasPassed reports whether consumers have acknowledged the marked messages. The count alone does not show that, because selectors,
// priorities and delays let later messages overtake them.
func (b *mailbox) hasPassed(mark backlogMark) bool {
	if b.stats.dequeued.Load() < mark.dequeued {
		return false
	}
	var waits bool
	err := b.shard.runAndWait(b.shard.master.ctx, func() { waits = b.machine != nil && b.machine.VolatileWaits(mark.last) })
	isMarked := func(d *delivery) bool { return d.hasEntry() && d.entry.Sub <= mark.last }
	holdsMarked := func(l *source) bool { return l.countUnsettled(isMarked) > 0 }
	return err == nil && !waits && !slices.ContainsFunc(b.allSources(), holdsMarked)
}

// markForDisconnect marks the messages of a mailbox that a planned disconnect is about to delete.
func (b *mailbox) markForDisconnect() {
	if b.stats.volatile.Load() > 0 {
		b.behind.Store(new(b.markBacklog()))
	}
}

// catchesUp reports whether the mailbox is done with the messages of markForDisconnect, and records that.
func (b *mailbox) catchesUp() bool {
	if mark := b.behind.Load(); mark != nil && (b.deleted.Load() || b.hasPassed(*mark)) {
		b.behind.Store(nil)
	}
	return b.behind.Load() == nil
}

// awaitCatchUp waits until all mailboxes have caught up, or until ctx ends or giveUp reports true.
func awaitCatchUp(ctx context.Context, all []*mailbox, giveUp func() bool) {
	for {
		all = slices.DeleteFunc(all, (*mailbox).catchesUp)
		if len(all) == 0 || giveUp() || timing.Sleep(ctx, catchUpPoll) != nil {
			return
		}
	}
}

// reasonAtTransfer returns why the messages of an unstored mailbox leave it if a transfer cannot pass the mailbox on.
// The shard calls it, or the export of a sealed master.
func (b *mailbox) reasonAtTransfer() ledger.Reason {
	if b.behind.Load() != nil {
		return ledger.NotHandedOver
	}
	b.shard.master.handover.missed.Add(max(b.stats.volatile.Load(), 0))
	if b.isTopicSubscriber() {
		return ledger.SubscriberClosed
	}
	return ledger.TemporaryDeleted
}

// endAtTransfer deletes the messages of a mailbox whose client a transfer has disconnected.
func (b *mailbox) endAtTransfer() {
	b.shard.inbox.post(event{kind: evFunc, call: func() { b.shard.forget(b, b.reasonAtTransfer()) }})
}
