package broker

import (
	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/varint"
)

// A wireLogin describes a client that an edge has authenticated.
type wireLogin struct {
	ID, Protocol, ClientID, User, Remote, Via string
	Record                                    string // see access.Identity.Record; empty if the edge has no access control
	Steal, Resumes                            bool
	StopsAtLimit                              bool
	Drainer                                   bool // the Outlet is a Drainer
	Aborter                                   bool // the Outlet is an Aborter
	MaxConsumers, MaxProducers                int
}

// stopsAt reports whether the refusal of a send ends the connection.
func (l *wireLogin) stopsAt(err error) bool {
	return l.StopsAtLimit && KindOf(err) == KindResourceLimit
}

// A savedConn is the state that an edge sends to a new master for one connection.
type savedConn struct {
	Number       uint64
	Login        wireLogin
	Weak         bool // the previous master may have closed the connection at the edge's request
	Departing    bool // see Conn.PrepareDisconnect
	LastDelivery uint64
	LastSub      uint64
	Unwritten    int64 // bytes of deliveries that count against the connection's budget
	Temps        []message.Destination
	Producers    map[string]message.Destination // nil if the protocol has announced none
	Subs         []savedSub
	Will         *wireWill // nil if the client has none
}

// A savedSub is the state of one subscription.
type savedSub struct {
	Number    uint64
	Line      uint64
	Rank      uint64 // orders the subscriptions of all edges by age, for exclusive consumers
	Spec      Spec   // with the current prefetch
	Weak      bool   // the previous master may have closed the subscription at the edge's request
	NoLocal   *bool  // the argument of the last SetNoLocal
	Suspended int64
	Claims    []byte // see appendClaim
}

// A claim is an unacknowledged delivery that an edge reports to a new master.
type claim struct {
	origin
	id    uint64
	count uint32
	dest  message.Destination // set if the mailbox is not in the store
}

func appendClaim(b []byte, d *Delivery, weak bool) []byte {
	o := d.remote
	flags := o.flags | flagIf(d.counted, deliveryCounted) | flagIf(d.kept, deliveryKept) | flagIf(weak, deliveryWeak)
	b = appendNumbers(b, d.ID, uint64(flags), uint64(d.Count), o.queue, uint64(o.place.Lane), o.place.Seq, o.place.Sub, uint64(o.identity))
	if o.queue == 0 {
		b = appendText(appendNumbers(b, uint64(d.Destination.Kind)), d.Destination.Name)
	}
	return b
}

func decodeClaims(b []byte) (all []claim, err error) {
	for r := (&varint.Reader{B: b}); len(r.B) > 0; {
		var c claim
		c.id, c.flags, c.count, c.queue = r.Uvarint(), deliveryFlags(r.Uvarint()), uint32(r.Uvarint()), r.Uvarint()
		c.place = queue.Place{Lane: uint8(r.Uvarint()), Seq: r.Uvarint(), Sub: r.Uvarint()}
		if c.identity = uint32(r.Uvarint()); c.queue == 0 {
			c.dest = message.Destination{Kind: message.Kind(r.Uvarint()), Name: string(r.Bytes())}
		}
		if r.Bad {
			return nil, errBadFrame
		}
		if all == nil { // the claims have about the same length
			all = make([]claim, 0, len(b)/(len(b)-len(r.B))+1)
		}
		all = append(all, c)
	}
	return all, nil
}
