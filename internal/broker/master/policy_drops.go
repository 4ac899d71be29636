package master

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// ReloadDrops describes the pending messages that would be dropped if next replaced the policies in
// effect, one line for each mailbox. The sends of prepared XA branches count as pending. hasBin means that
// the bin is on, both now and after the change.
func (b *Broker) ReloadDrops(next policy.Set, hasBin bool) ([]string, error) {
	ms := b.current()
	if ms == nil {
		return nil, broker.NotServing()
	}
	next = next.Indexed()
	var lines []string
	for _, box := range ms.registry.boxes() {
		prepared := box.intake.prepared.Load().orZero() // first, so that a concurrent commit cannot hide them
		lines = appendDrops(lines, box, prepared.plus(box.volume()), box.policy(), &ms.rules().Policies, &next, hasBin && box.id != 0)
	}
	found := make(chan []string, len(ms.shards))
	for _, s := range ms.shards {
		s.inbox.post(event{kind: evFunc, call: func() { found <- s.subscriberDrops(&next) }})
	}
	for range ms.shards {
		select {
		case more := <-found:
			lines = append(lines, more...)
		case <-ms.ctx.Done():
			return nil, broker.NotServing()
		}
	}
	slices.Sort(lines)
	return lines, nil
}

// StoredDrops is ReloadDrops for a slave, which would drop the messages when it becomes master.
func StoredDrops(queues []store.QueueInfo, old, next policy.Set, hasBin bool) (lines []string) {
	old, next = old.Indexed(), next.Indexed()
	for _, q := range queues {
		if isRetainedQueue(&q) || isHandoverQueue(&q) {
			continue
		}
		d := storedDestination(&q)
		lines = appendDrops(lines, &mailbox{dest: d, durable: q.Subscription}, volume{int64(q.Depth), int64(q.Bytes)}, new(old.For(d)), &old, &next, hasBin)
	}
	slices.Sort(lines)
	return lines
}

// appendDrops adds a line if next drops more of v than policy, which is the policy of box under old. It also
// adds one if next can destroy an excess that old has held back, such as for a full dead letter queue.
func appendDrops(lines []string, box *mailbox, v volume, settings *policy.Policy, old, next *policy.Set, hasBin bool) []string {
	dropped := func(p *policy.Policy) volume {
		if p.Overflow != policy.OverflowDropOldest || v.messages == 0 {
			return volume{}
		}
		return v.over(p)
	}
	changed := next.For(box.dest)
	before, after := dropped(settings), dropped(&changed)
	if after == (volume{}) {
		return lines
	}
	fate := overflowFate(next, box)
	if after.messages <= before.messages && after.bytes <= before.bytes {
		if was := overflowFate(old, box); fate == was || fate == overflowKept || was == overflowDestroyed {
			return lines
		}
	}
	if hasBin && dropLimit(&changed) != dropLimit(settings) { // see noteLimit
		fate = describeOverflow(next, box, overflowBinned)
	}
	if after.bytes > 0 { // the number of messages depends on the sizes of the oldest ones
		which := "the oldest"
		if after.messages > 0 {
			which = fmt.Sprint("at least ", after.messages)
		}
		return append(lines, fmt.Sprintf("%s: %s of %d pending messages exceed the new limit by %d of %d bytes, and would be %s", box.dest, which, v.messages, after.bytes, v.bytes, fate))
	}
	return append(lines, fmt.Sprintf("%s: %d of %d pending messages exceed the new limit, and would be %s", box.dest, after.messages, v.messages, fate))
}

// subscriberDrops describes the messages that a lower pending message limit would discard.
func (s *shard) subscriberDrops(next *policy.Set) (lines []string) {
	for box := range s.boxes {
		if !box.isTopicSubscriber() {
			continue
		}
		old, limit := box.maxWaiting(box.policy()), box.maxWaiting(new(next.For(box.dest)))
		if limit < 0 || old >= 0 && limit >= old {
			continue
		}
		st, pending := box.machine.Status(), int(box.pending())
		if n := pending - st.Delivered - st.Held - limit; n > 0 {
			lines = append(lines, fmt.Sprintf("%s: %d of %d pending messages of a subscriber exceed the new limit, and would be destroyed", box.dest, n, pending))
		}
	}
	return lines
}

// HoldsDeadLetters reports whether a dead letter waits in its source, for example for space in its dead letter queue.
func (b *Broker) HoldsDeadLetters() bool {
	ms := b.current()
	if ms == nil {
		return false
	}
	var holds atomic.Bool
	for _, s := range ms.shards {
		_ = s.runAndWait(ms.ctx, func() { // a master that has stopped holds nothing
			for box := range s.boxes {
				if len(box.held.entries) > 0 {
					holds.Store(true)
				}
			}
		})
	}
	return holds.Load()
}

// HasFull reports whether one of the queues may lack the space for a message of another, or has an
// excess that it could not drop yet.
func HasFull(ps *policy.Set, queues []store.QueueInfo) bool {
	ps = new(ps.Indexed())
	waiting := volume{messages: 1}
	for i := range queues {
		waiting.bytes = max(waiting.bytes, int64(queues[i].Bytes)) // no message is larger than its backlog
	}
	return slices.ContainsFunc(queues, func(q store.QueueInfo) bool {
		p, v := ps.For(storedDestination(&q)), volume{int64(q.Depth), int64(q.Bytes)}
		if p.Overflow != policy.OverflowDropOldest {
			v = v.plus(waiting)
		}
		return !v.fits(&p)
	})
}

// DiscardsAs reports whether other has the dead letter strategies and dropOldest limits of ps, and accepts
// messages as large. It compares the queues and the patterns of both.
func DiscardsAs(ps, other *policy.Set, queues []store.QueueInfo) bool {
	ps, other = new(ps.Indexed()), new(other.Indexed())
	all := []message.Destination{{Kind: message.Queue}, {Kind: message.Topic}} // for the default entries
	for _, e := range slices.Concat(ps.Entries, other.Entries) {
		all = append(all, message.Destination{Kind: cmp.Or(e.Kind, message.Queue), Name: e.Pattern})
	}
	for i := range queues {
		all = append(all, storedDestination(&queues[i]))
	}
	return !slices.ContainsFunc(all, func(d message.Destination) bool {
		was, will := ps.For(d), other.For(d)
		sameLimit := was.DropsOldest() && was.QueueMessages == will.QueueMessages && was.QueueBytes == will.QueueBytes
		smaller := will.QueueBytes > 0 && (was.QueueBytes <= 0 || will.QueueBytes < was.QueueBytes)
		newDropLimit := will.DropsOldest() && !sameLimit
		return was.DeadLetter != will.DeadLetter || newDropLimit || smaller
	})
}

func storedDestination(q *store.QueueInfo) message.Destination {
	if q.Subscription != nil {
		return message.Topics(q.Subscription.Topic)
	}
	return message.Destination{Kind: message.Queue, Name: q.Name}
}

// The results of describeOverflow that have no condition, from the best to the worst.
const (
	overflowKept      = "dead-lettered"
	overflowBinned    = "moved to the bin"
	overflowDestroyed = "destroyed"
)

// overflowFate describes the worst that can happen to the messages that OverflowDropOldest drops from box.
func overflowFate(ps *policy.Set, box *mailbox) string {
	return describeOverflow(ps, box, overflowDestroyed)
}

// describeOverflow is like overflowFate. discarded is the fate of a message that no queue keeps.
func describeOverflow(ps *policy.Set, box *mailbox, discarded string) string {
	d, p := box.dest, ps.For(box.dest)
	isIndividualDLQ := p.DeadLetter.Kind == policy.DeadLetterIndividual && d.Kind == message.Queue && ps.IsDLQ(d.Name)
	if p.DestroysOverflow(d) || isIndividualDLQ {
		return discarded
	}
	fate, to := overflowKept, box.deadLetterDestination(&p.DeadLetter, d.Name)
	hasVolatile, keepsVolatile := box.stats.volatile.Load() > 0, p.DeadLetter.ProcessNonPersistent == policy.KeepAll
	if to.Kind.IsTopic() {
		if hasVolatile && keepsVolatile { // see dlqMove.needsBin
			discarded = overflowDestroyed
		}
		fate += fmt.Sprintf(" to %s, and %s unless a subscription keeps them", to, discarded)
	} else if new(ps.For(to)).DropsOldest() {
		fate += fmt.Sprintf(" to %s, where as many messages can exceed its own limit and be %s", to, discarded)
	}
	if hasVolatile && !keepsVolatile {
		fate += "; non-persistent messages would be " + discarded
	}
	return fate
}
