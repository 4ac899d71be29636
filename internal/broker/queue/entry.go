// Package queue implements the dispatch rules of a queue as a state machine without a clock,
// goroutines or I/O. The caller passes in events and the current time, and the machine returns
// effects for the caller to perform.
//
//	arrivals, consumers, credit, acks, returns, loaded pages, time
//	     │
//	     ▼
//	  Machine ── Effects: Deliver, Load, Spill, DeadLetter, Count, Discard, Mark
//
// The machine keeps a window of the queue in memory, ordered by Place. Messages outside the window
// are in the store if they are persistent ("stored"), or in the spill if they are non-persistent
// ("volatile"). The machine requests them with Load when the window runs low.
//
// Consumers with the same selector share a view, and the views share scans beyond the window. A
// message that is in the window only because a view selected it is called an island. A non-durable
// topic subscription is a queue of volatile messages with a single consumer.
//
// The caller performs all effects and reports the results. An Entry that is Held (acknowledged,
// dead-lettered or expired) stays in the window until Settle, so that a page read in the meantime
// cannot reintroduce the message.
package queue

import (
	"cmp"
	"fmt"
	"math"
)

// A Place is the position of a message in a queue. Messages are ordered by Lane (0 is served
// first), then Seq, then Sub. A stored message has the Seq assigned by the store and Sub 0. A
// volatile (non-persistent) message has the Seq of the last stored message that arrived before it,
// and a counter in Sub. It therefore stays behind the persistent messages that its producer sent
// earlier.
type Place struct {
	Lane uint8
	Seq  uint64
	Sub  uint64
}

// Compare returns -1, 0 or 1 if p is before, equal to or after o.
func (p Place) Compare(o Place) int {
	if p.Lane != o.Lane {
		return cmp.Compare(p.Lane, o.Lane)
	}
	if p.Seq != o.Seq {
		return cmp.Compare(p.Seq, o.Seq)
	}
	return cmp.Compare(p.Sub, o.Sub)
}

// Less reports whether p comes before o.
func (p Place) Less(o Place) bool { return p.Compare(o) < 0 }

// Before returns the greatest place below p.
func (p Place) Before() Place {
	switch {
	case p.Sub > 0:
		p.Sub--
	case p.Seq > 0:
		p.Seq, p.Sub = p.Seq-1, math.MaxUint64
	case p.Lane > 0:
		p.Lane, p.Seq, p.Sub = p.Lane-1, math.MaxUint64, math.MaxUint64
	}
	return p
}

// String formats p as "seq" or "seq.sub", prefixed with "lane/" if the lane is not 0.
func (p Place) String() string {
	s := fmt.Sprint(p.Seq)
	switch p.Sub {
	case 0:
	case math.MaxUint64:
		s += ".max"
	default:
		s += fmt.Sprintf(".%d", p.Sub)
	}
	if p.Lane > 0 {
		s = fmt.Sprintf("%d/%s", p.Lane, s)
	}
	return s
}

// A State is the life cycle state of a message in the window.
type State uint8

// Values of State. A consumed message passes through Ready, Delivered, Held and Gone. Return moves
// a Delivered or Held message back to Ready, through Delayed if there is a redelivery delay.
const (
	Ready     State = iota // waiting for a consumer
	Parked                 // skipped; waiting for the owner of its message group
	Delayed                // waiting for its redelivery time (see Entry.Due), or set aside for a probe
	Delivered              // delivered to a consumer and not acknowledged
	Held                   // acknowledged, dead-lettered or expired, and not yet settled
	Gone                   // settled
)

// String returns the name of the state in lower case.
func (s State) String() string {
	return [...]string{"ready", "parked", "delayed", "delivered", "held", "gone"}[s]
}

// waiting reports whether a message in state s is waiting to be delivered.
func (s State) waiting() bool { return s == Ready || s == Parked || s == Delayed }

// An Entry is a message in the window. The caller initializes it before passing it to the machine.
// After that, the caller may modify only Value and the fields marked as the caller's.
type Entry struct {
	Place
	Volatile    bool // non-persistent, so the message is not in the store
	Redelivered bool // may have been delivered before
	Inherited   bool // marked as redelivered only because an earlier master or another broker may have delivered it; no delivery has been returned or has failed since
	Bare        bool // Value lacks the body; see Query.Header
	Pinned      bool // Expires was cleared; for the caller's use
	Hidden      bool // the history must omit the delivered message; for the caller's use
	// FirstInGroup reports that this delivery is the first of its group to this consumer
	// (JMSXGroupFirstForConsumer). The machine sets it.
	FirstInGroup bool

	state          State
	counted        bool // Size is included in the machine's totals
	trimmed        bool // dead-lettered because the queue was full
	joined         bool // counted as outstanding in its group
	purged         bool // the queue was purged while a consumer held the message
	tried          bool // Delivered: the consumer has failed once, and that failure is not counted yet
	holdsCredit    bool // Delivered: the delivery holds one credit until it is settled
	creditReturned bool // Held: the acknowledgement returned the delivery's credit to the consumer

	offloaded bool // volatile, and has a copy in the source Offloaded
	blocking  bool // unreadable when a view reached it, and not reloaded since; see view.blockAt
	marked    bool // an application may have received it from this machine, so every renewal of the marks covers it

	aside       bool // Delayed: only for a probe
	groupPasses bool // Delayed: the probe may belong to its group

	Count    uint32 // failed deliveries; a delayed redelivery sets it to Attempts
	Attempts uint32 // delayed redeliveries by the queue, excluding retries by clients
	GroupSeq int32  // JMSXGroupSeq; -1 ends the group
	deferred bool   // not Delayed now, but must not be delivered before e.when
	diverted bool   // Held: dead-lettered with the cause AfterPurge
	suspect  uint8  // repeated losses of the consumers that held it; see Loss
	Size     int    // bytes in memory while Value is set
	Missing  int    // size of the missing body in bytes, if Bare
	Stored   int    // bytes in the store, which stay known without Value; for the caller's use
	Expires  int64  // milliseconds since 1970; 0 means never
	Group    string // JMSXGroupID, or ""; one consumer receives all messages of a group, in order
	// Value is the message. The caller may clear it for a delivered entry that is not volatile. The
	// machine reloads it for a redelivery.
	Value any
	Trace uint64 // identifies an offloaded message; for the caller's use
	Note  string // the consumer's reason for rejecting the message; for the caller's use

	consumer  *Consumer
	lost      *lossRecord // nil if it had no loss
	view      *view       // for an island, the view that selected it
	when      int64       // Delayed: due time in milliseconds since 1970; Gone: reads.started when the entry left; Ready: see askTrial
	heapIndex int32       // 1-based position in the delay heap, or 0
}

// A placed is an Entry in a list that is ordered by Place.
type placed struct{ *Entry }

func (p placed) Compare(o placed) int { return p.Place.Compare(o.Place) }

// State returns the state of the entry.
func (e *Entry) State() State { return e.state }

// Purged reports whether the queue was purged while the message was delivered or held.
func (e *Entry) Purged() bool { return e.purged }
