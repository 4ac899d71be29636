package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// An Activity describes a queue, or the whole broker, at one call of SampleActivity.
type Activity struct {
	Queue     string // empty for the whole broker
	Pending   uint64
	Consumers int
	Enqueued  uint64   // messages that have arrived since the previous sample
	Left      uint64   // messages that have left since the previous sample
	Exits     []uint64 // messages that have left since this node became master, indexed by Reason
}

// A sampleMark holds the value of a counter at the previous sample.
type sampleMark struct{ atomic.Uint64 }

// advance returns the growth of the counter. A counter that was reset has grown from 0.
func (m *sampleMark) advance(now uint64) uint64 {
	before := m.Load()
	if now == before {
		return 0
	}
	m.Store(now)
	if now < before {
		return now
	}
	return now - before
}

// SampleActivity calls fn for each queue, in no particular order, and returns the activity of the
// whole broker, including topics and temporary destinations. The argument of fn is valid only
// until fn returns. The result is false if this node is not the master.
//
// Each call starts the next interval, so a broker can have only one caller. SampleActivity reads
// only counters and never waits for the store or a shard.
func (b *Broker) SampleActivity(fn func(*Activity)) (Activity, bool) {
	r := b.current()
	if r == nil {
		return Activity{}, false
	}
	total, a := Activity{Exits: make([]uint64, reasonLimit)}, Activity{Exits: make([]uint64, reasonLimit)}
	r.totals.sample(&total)
	for _, box := range r.registry.boxes() {
		box.ledger.sample(&a)
		a.Queue, a.Consumers = box.dest.Name, int(box.stats.consumers.Load())
		total.Pending += a.Pending
		total.Consumers += a.Consumers
		if box.durable == nil { // the topic counts the messages of a durable subscription
			total.Enqueued += a.Enqueued
		}
		if box.dest.Kind == message.Queue {
			fn(&a)
		}
	}
	for _, t := range r.registry.allTopics() {
		total.Enqueued += t.ledger.sampledEnqueued.advance(t.stats.enqueued.Load())
		total.Consumers += int(t.stats.consumers.Load())
	}
	return total, true
}

// sample sets the counts of a. It derives Pending from the balance, which avoids the store's lock.
func (l *ledger) sample(a *Activity) {
	clear(a.Exits)
	left := l.acknowledged.Load()
	a.Exits[ReasonAcknowledged] = left
	if others := l.others.Load(); others != nil {
		for r := ReasonAcknowledged + 1; r < reasonLimit; r++ {
			if n := others[r].Load(); n > 0 && r.IsExit() {
				a.Exits[r] = n
				left += n
			}
		}
	}
	enqueued := l.enqueued.Load()
	entered := enqueued + l.recovered.Load()
	a.Pending, a.Enqueued, a.Left = entered-min(left, entered), l.sampledEnqueued.advance(enqueued), l.sampledLeft.advance(left)
}

// An OldestMessage is the result of Broker.OldestMessage.
type OldestMessage struct {
	Sent        time.Time // zero if the queue is empty or the message has no timestamp
	DeadLetters bool      // the queue is a dead letter queue
}

// OldestMessage returns the send time of the oldest pending message of a queue. It compares the
// first stored message of each priority. It involves the queue's shard only if the queue has
// non-persistent messages.
func (b *Broker) OldestMessage(ctx context.Context, queue string) (OldestMessage, error) {
	const op = "find the oldest message"
	r, box, err := b.lookupQueue(op, queue)
	if err != nil {
		return OldestMessage{}, err
	}
	oldest := OldestMessage{DeadLetters: box.isDLQ()}
	consider := func(m *message.Message) {
		if sent := time.UnixMilli(m.Timestamp); m.Timestamp > 0 && (oldest.Sent.IsZero() || sent.Before(oldest.Sent)) {
			oldest.Sent = sent
		}
	}
	for lane := store.Lane(0); lane <= topPriority; lane++ {
		first, err := r.cfg.Store.Load(box.id, store.Pos{Lane: lane}, 1, 1)
		if err != nil {
			return oldest, &Error{Kind: KindInternal, Op: op, Err: err}
		}
		if len(first) == 0 {
			break
		}
		m, err := message.DecodeHeader(first[0].Header)
		if err != nil {
			return oldest, &Error{Kind: KindInternal, Op: op, Err: err}
		}
		consider(m)
		if lane = first[0].Lane; !box.hasPriorityLanes() {
			break
		}
	}
	if box.stats.volatile.Load() > 0 {
		page, err := r.browse(ctx, op, box, Question{Most: 1, Bare: true})
		if err != nil {
			return oldest, err
		}
		for _, seen := range page.Messages {
			consider(seen.Message)
		}
	}
	return oldest, nil
}
