package relaywire

import (
	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A SavedConn is the state that an edge sends to a new master for one connection.
type SavedConn struct {
	Number       uint64
	Login        Login
	Weak         bool // the previous master may have closed the connection at the edge's request
	Departing    bool // see Conn.PrepareDisconnect
	Uninformed   bool `cbor:",omitempty"` // the edge may have missed an earlier master's report of lost backlogs
	LastDelivery uint64
	LastSub      uint64
	Unwritten    int64 // bytes of deliveries that count against the connection's budget
	Temps        []message.Destination
	Producers    map[string]message.Destination // nil if the protocol has announced none
	Subs         []SavedSub
	Will         *Will // nil if the client has none
}

// A SavedSub is the state of one subscription.
type SavedSub struct {
	Number    uint64
	Line      uint64
	Rank      uint64 // orders the subscriptions of all edges by age, for exclusive consumers
	Spec      SavedSpec
	Weak      bool  // the previous master may have closed the subscription at the edge's request
	NoLocal   *bool // the argument of the last SetNoLocal
	Suspended int64
	Claims    []byte // see Claim.Append

	Assignments []Assignment `cbor:",omitempty"`
}

// A SavedSpec is a Spec with the current prefetch.
type SavedSpec struct {
	broker.Spec
	InitialPrefetch *int `cbor:",omitempty"` // the subscription's own Spec.Prefetch, if it differs
}

// A QueueRef identifies a stored queue by its ID, or a temporary queue by its name.
type QueueRef struct {
	ID   uint64 `cbor:",omitempty"`
	Temp string `cbor:",omitempty"`
}

// NewQueueRef identifies the queue with the given ID, or the temporary queue dest if id is 0.
func NewQueueRef(id uint64, dest message.Destination) QueueRef {
	if id != 0 {
		return QueueRef{ID: id}
	}
	return QueueRef{Temp: dest.Name}
}

// An Assignment is what one queue has decided about one consumer.
type Assignment struct {
	Queue     QueueRef
	Started   bool                 // see NoticeQueueStarted
	Exclusive bool                 // see DeliveryExclusive
	Groups    map[string][2]uint64 // the owned message groups, with Seq and Sub of the latest delivery
}

// A Claim is an unacknowledged delivery that an edge reports to a new master.
type Claim struct {
	Origin
	ID    uint64
	Count uint32
	Dest  message.Destination // set if the mailbox is not in the store
}

// Append adds the claim to an encoded list.
func (c *Claim) Append(b []byte) []byte {
	b = AppendNumbers(b, c.ID, uint64(c.Flags), uint64(c.Count), c.Queue, uint64(c.Place.Lane), c.Place.Seq, c.Place.Sub, uint64(c.Identity))
	if c.Queue == 0 {
		b = appendText(AppendNumbers(b, uint64(c.Dest.Kind)), c.Dest.Name)
	}
	return b
}

// DecodeClaims reads the results of Claim.Append.
func DecodeClaims(b []byte) (all []Claim, err error) {
	for r := (&varint.Reader{B: b}); len(r.B) > 0; {
		var c Claim
		c.ID, c.Flags, c.Count, c.Queue = r.Uvarint(), DeliveryFlags(r.Uvarint()), uint32(r.Uvarint()), r.Uvarint()
		c.Place = queue.Place{Lane: uint8(r.Uvarint()), Seq: r.Uvarint(), Sub: r.Uvarint()}
		if c.Identity = uint32(r.Uvarint()); c.Queue == 0 {
			c.Dest = message.Destination{Kind: message.Kind(r.Uvarint()), Name: string(r.Bytes())}
		}
		if r.Bad {
			return nil, ErrBadFrame
		}
		if all == nil { // the claims have about the same length
			all = make([]Claim, 0, len(b)/(len(b)-len(r.B))+1)
		}
		all = append(all, c)
	}
	return all, nil
}
