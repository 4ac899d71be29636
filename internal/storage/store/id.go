package store

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A QueueID identifies one incarnation of a queue. It is assigned when the queue is created and is
// never reused, so an operation meant for a deleted queue cannot affect a new queue with the same
// name. The zero value means no queue.
type QueueID uint64

// A Lane is a priority level within a queue. Messages are ordered by lane and then by sequence
// number, and lane 0 is read first. A queue without priorities uses only lane 0.
type Lane uint8

// Lanes is the number of lanes a queue has.
const Lanes = 10

// A Seq is a message's number within its queue, from 1, assigned when the
// enqueue is applied.
type Seq uint64

// A Pos is a position in a queue. Positions are ordered by Lane, then Seq. The zero value precedes
// every message.
type Pos struct {
	Lane Lane
	Seq  Seq
}

// Less reports whether p is read before o.
func (p Pos) Less(o Pos) bool {
	return p.Lane < o.Lane || p.Lane == o.Lane && p.Seq < o.Seq
}

func (p Pos) String() string { return fmt.Sprintf("%d/%d", p.Lane, p.Seq) }

// Kind distinguishes a queue from a durable topic subscription, which is stored as a queue that
// receives the topic's messages.
type Kind uint8

// Kinds of queues. The values are part of the stored format.
const (
	KindQueue Kind = iota + 1
	KindSubscription
	KindBinned // purged, deleted or removed messages; see Binned
)

func (k Kind) String() string {
	switch k {
	case KindQueue:
		return "queue"
	case KindSubscription:
		return "subscription"
	case KindBinned:
		return "binned"
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// A Subscription holds the parameters of a durable topic subscription.
type Subscription struct {
	Client   string // client id
	Name     string // name of the subscription, unique for the client
	Topic    string
	Selector string
	NoLocal  bool
}

// IsInternal reports whether the broker keeps its own records in the subscription, which may be nil.
func (s *Subscription) IsInternal() bool {
	return s != nil && (s.Client == "" || strings.ContainsRune(s.Client, 0))
}

// A Target is a queue and lane to which a message is added.
type Target struct {
	Queue QueueID
	Lane  Lane
}

// QueueInfo describes a queue at one moment.
type QueueInfo struct {
	ID           QueueID
	Kind         Kind
	Name         string
	Subscription *Subscription // nil for a queue; read-only
	Depth        uint64        // exact number of pending messages
	Bytes        uint64        // exact size of their headers and bodies
	Last         Seq           // sequence number of the last enqueued message, or 0
	Paused       bool          // set by Batch.Pause
	Binned       *Binned       // nil unless the queue is in the bin; read-only
}

// A bodyID addresses a body that is shared or not yet in the index. It consists of the log entry
// that carried the body and the offset of the body in the entry's data.
type bodyID struct {
	index  wal.Index
	offset uint32
}

func (id bodyID) compare(o bodyID) int {
	return cmp.Or(cmp.Compare(id.index, o.index), cmp.Compare(id.offset, o.offset))
}

// An opaqueID identifies an upload or a staged transaction by the term in which it began and a
// counter of the master.
type opaqueID struct {
	term, counter uint64
}

func (id opaqueID) String() string { return fmt.Sprintf("%d.%d", id.term, id.counter) }
