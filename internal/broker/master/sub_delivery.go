package master

import (
	"iter"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A delivery is a Delivery at the master.
type delivery struct {
	broker.Delivery
	source     *source // nil for a browser
	entry      *queue.Entry
	topic      *counters  // see topicCounters; may be nil
	large      *largeTurn // has the memory of a large body; may be nil
	size       int64      // bytes that count against the connection's budget for unwritten deliveries
	queueBytes int64      // the share of the message in maxQueueBytes; 0 if its queue had no such limit at the dispatch
	kilobytes  uint32     // size of a message that stays in memory for an advisory; see cost

	suspended bool // see Suspend; only the Outlet uses it
	exclusive bool // the consumer was exclusive at the dispatch
	credited  bool // the dispatch took a credit of the prefetch
	searched  bool // its queue was searching for a poison message at the dispatch
	probed    bool // see queue.Machine.Probed
}

// newDelivery returns a delivery to the subscription with the given fields.
func (s *subscription) newDelivery(fields broker.Delivery) *delivery {
	d := &delivery{Delivery: fields}
	d.Sub, d.Dispatch = s, d
	return d
}

// deliveryFor returns the delivery of an entry to the consumer. The caller sets its message and destination.
func (l *source) deliveryFor(e *queue.Entry, now int64) *delivery {
	d := l.sub.newDelivery(broker.Delivery{Redelivered: e.Redelivered, Inherited: e.Inherited, Count: e.ReportedCount(), Pinned: e.Pinned, At: now})
	d.source, d.entry = l, e
	if m := l.box.machine; m != nil && m.Searching() {
		d.searched, d.probed = true, m.Probed(e)
	}
	if e.Attempts > 0 {
		d.RedeliveryDelay = time.Duration(l.box.policy().DelayBefore(e.Attempts)) * time.Millisecond
	}
	return d
}

func deliveryOf(d *broker.Delivery) *delivery { return d.Dispatch.(*delivery) }

func (d *delivery) sub() *subscription { return d.Sub.(*subscription) }

// hasEntry reports whether the delivery has taken an entry of a mailbox, unlike that of a browser.
func (d *delivery) hasEntry() bool { return d.source != nil && d.entry != nil }

// outstanding returns the deliveries that are not taken, in the order of their IDs. Mu is held.
func (s *subscription) outstanding() iter.Seq[*delivery] {
	return func(yield func(*delivery) bool) {
		for _, d := range s.All() {
			if !d.Taken() && !yield(deliveryOf(d)) {
				return
			}
		}
	}
}

// delivery returns an outstanding delivery, or nil.
func (s *subscription) delivery(id uint64) *delivery {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if d := s.Find(id); d != nil {
		return deliveryOf(d)
	}
	return nil
}

// unsettled is like Outstanding, but includes the deliveries that open transactions have acknowledged.
func (s *subscription) unsettled() int {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Counts().Unsettled
}

func (d *delivery) Number() (queue, number uint64) {
	if !d.hasEntry() || d.entry.Volatile {
		return 0, 0
	}
	return uint64(d.source.box.id), d.entry.Seq
}

func (d *delivery) Written() {
	n := d.size
	d.size = 0
	defer d.large.end()
	switch {
	case n == 0:
	case d.suspended:
		d.sub().room.Release(n)
	default:
		d.sub().conn.room.Empty(n)
	}
}

// address gives d.Message the headers of its copy. Migrations route by these headers, so they
// always see the queue.
func (d *delivery) address(ms *master) {
	stored := d.Message
	d.Message = withoutRecordedTopics(stored)
	if d.Destination.Kind == message.Topic && d.sub().conn.negotiated {
		if record := textProperty(stored, message.FedProperty); record != "" {
			d.Message = ms.withFedQueues(d.Message, record)
		}
	}
	if d.sub().conn.negotiated && d.Destination.Kind == message.Queue && d.hasEntry() {
		d.Message = withLosses(d.Message, d.entry)
	}
	if d.Destination != d.Message.Destination {
		d.Message, d.AsSent = ms.router.addressed(d.Destination, d.Message, !d.sub().conn.isTool())
	}
}

// destination returns the destination that a delivery of m reports. For a queue, that is the queue
// itself, wherever the message was sent.
func (b *mailbox) destination(m *message.Message) message.Destination {
	if !b.dest.Kind.IsTopic() {
		return b.dest
	}
	if b.durable == nil {
		return m.Destination
	}
	return b.subscribedTopic(m)
}

func (d *delivery) VolatileNumber() (queue, number uint64) {
	if !d.hasEntry() || !d.entry.Volatile || d.source.box.id == 0 {
		return 0, 0
	}
	return uint64(d.source.box.id), d.entry.Sub
}

func (s *subscription) Prefetched() (queue, first, last uint64, err error) {
	box := s.storedMailbox()
	if box == nil {
		return 0, 0, 0, &broker.Error{Kind: broker.KindNotMaster, Op: "read a subscription", Detail: "the subscription is closed"}
	}
	w := box.walk()
	for left := s.spec.Prefetch; left > 0; {
		list, err := w.page(left, 1<<20)
		if err != nil {
			return 0, 0, 0, storeError("read a subscription", err)
		}
		if len(list) == 0 {
			break
		}
		for i := range list {
			seq := uint64(list[i].Pos.Seq)
			if last = max(last, seq); first == 0 || seq < first {
				first = seq
			}
		}
		left -= len(list)
	}
	if first != 0 && box.hasPriorityLanes() {
		for head, err := range w.laneHeads(w.after.Lane + 1) {
			if err != nil {
				return 0, 0, 0, storeError("read a subscription", err)
			}
			first = min(first, uint64(head.Seq))
		}
	}
	return uint64(box.id), first, last, nil
}

// maxSuspended is the number of suspended bytes at which dispatch to a subscription pauses.
const maxSuspended = 64 << 10

func (d *delivery) Suspend() {
	if d.size != 0 && !d.suspended {
		d.large.suspend()
		d.suspended = d.sub().room.Suspend(d.size)
	}
}

func (s *subscription) Withdraw(id uint64) {
	var tx *transaction
	s.Mu.Lock()
	if list := s.Between(id, id); len(list) > 0 {
		tx = transactionOf(list[0].Tx())
	}
	s.Mu.Unlock()
	if tx == nil {
		return
	}
	var found *ackSet
	tx.mu.Lock()
	for i, a := range slices.Backward(tx.acks) {
		if len(a.held) == 1 && a.held[0].sub() == s && a.held[0].ID == id {
			found, tx.acks = a, slices.Delete(tx.acks, i, i+1)
			break
		}
	}
	tx.mu.Unlock()
	if found != nil {
		found.undo(queue.Seen)
	}
}
