package ledger

import "iter"

// A Balance accounts for the messages of a destination since this node became master:
//
//	Enqueued = Pending + the sum of all exits
//
// An exit is a message that has left the destination for any Reason. Pending is read from the store
// and the queue, and is not derived from the counters. The values are not read at one instant, so
// the equation is exact only while no message moves.
//
// The balance of a topic is the sum of the balances of the subscriptions that name only this topic,
// so each subscription's copy of a message counts separately. A subscription with a wildcard or
// several topics is part of no topic's balance.
type Balance struct {
	Enqueued  uint64 // includes Recovered
	Recovered uint64 // messages that were pending when this node became master
	Pending   uint64
	counts    [ReasonLimit]uint64
}

// Count returns the number of messages that were counted under reason r.
func (b Balance) Count(r Reason) uint64 {
	if r >= ReasonLimit {
		return 0
	}
	return b.counts[r]
}

// Exits returns the exit reasons that have occurred, with their numbers of messages.
func (b Balance) Exits() iter.Seq2[Reason, uint64] { return b.occurred(true) }

// NotEnqueued returns the reasons for which confirmed messages were not enqueued, with their
// numbers of messages. Reasons that have not occurred are omitted.
func (b Balance) NotEnqueued() iter.Seq2[Reason, uint64] { return b.occurred(false) }

func (b Balance) occurred(exits bool) iter.Seq2[Reason, uint64] {
	return func(yield func(Reason, uint64) bool) {
		for r := range Reasons() {
			if n := b.counts[r]; n > 0 && r.IsExit() == exits && !yield(r, n) {
				return
			}
		}
	}
}

// Unaccounted returns Enqueued minus Pending and all exits. It is 0 while no message moves.
func (b Balance) Unaccounted() int64 {
	n := int64(b.Enqueued) - int64(b.Pending)
	for r := range ReasonLimit { // Exits would allocate, and the audit visits every mailbox
		if b.counts[r] > 0 && r.IsExit() {
			n -= int64(b.counts[r])
		}
	}
	return n
}
