package relaywire

import (
	"hash/crc32"
	"time"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A Delivery is a message for one subscription.
type Delivery struct {
	Origin
	Conn, Sub, ID uint64
	Count         uint32 // failed deliveries
	Size          int64  // bytes that count against the connection's budget
	Destination   message.Destination
	Event         []byte           // the CBOR value of an advisory's event, or nil; Decode does not copy it
	Message       *message.Message // nil with DeliveryEnd
}

// DeliveryFlags describe a Delivery or a Claim.
type DeliveryFlags uint64

// The flags of a delivery.
const (
	DeliveryFirst DeliveryFlags = 1 << iota
	DeliveryRedelivered
	DeliveryInherited
	DeliveryEnd
	DeliveryPinned
	DeliveryVolatile    // the message is not in the store
	DeliveryHoldsCredit // the delivery counts against the prefetch
	_
	DeliveryElsewhere // the destination differs from that of the message, and is in the frame
	DeliveryEvent     // the message is an advisory, and its event is in the frame
	DeliveryCounted   // in a claim: the delivery has the result Retrying
	DeliveryKept      // in a claim: the delivery has the result Kept
	DeliveryWeak      // in a claim: the previous master may have requeued the message
	DeliveryGrouped   // the consumer owns the message's group, until a message closes it
	DeliveryExclusive // the consumer is the active exclusive consumer of the queue
	DeliveryAsSent    // the client sees the destination of the message instead of the queue
)

// An Origin is the location of a delivered message on the master.
type Origin struct {
	Flags    DeliveryFlags
	Queue    uint64 // ID of the queue or durable subscription; 0 if the mailbox is not in the store
	Place    queue.Place
	Delay    time.Duration // see Delivery.RedeliveryDelay
	Identity uint32        // for a volatile message; see IdentityOf
	Lost     bool          // a later master has reported that the message no longer exists
}

// Has reports whether one of the flags is set.
func (o *Origin) Has(f DeliveryFlags) bool { return o.Flags&f != 0 }

// IdentityOf returns a checksum of a message's ID. A later master may use the place of a lost
// volatile message for another message, so a claim names both.
func IdentityOf(m *message.Message) uint32 { return crc32.ChecksumIEEE([]byte(m.ID)) }

// Number implements Delivery.Number, or Delivery.VolatileNumber if volatile is set.
func (o *Origin) Number(volatile bool) (queue, number uint64) {
	switch {
	case o.Queue == 0 || o.Has(DeliveryVolatile) != volatile:
		return 0, 0
	case volatile:
		return o.Queue, o.Place.Sub
	}
	return o.Queue, o.Place.Seq
}

// AppendFields appends the frame's payload, up to the body of the message.
func (d *Delivery) AppendFields(b []byte) []byte {
	o := d.Origin
	if !o.Has(DeliveryEnd) && d.Destination != d.Message.Destination {
		o.Flags |= DeliveryElsewhere
	}
	if d.Event != nil {
		o.Flags |= DeliveryEvent
	}
	b = AppendNumbers(b, d.Conn, d.Sub, d.ID, uint64(o.Flags), uint64(d.Count), uint64(d.Size), uint64(o.Delay), o.Queue, uint64(o.Place.Lane), o.Place.Seq, o.Place.Sub)
	if o.Has(DeliveryEnd) {
		return b
	}
	if o.Has(DeliveryElsewhere) {
		b = appendText(AppendNumbers(b, uint64(d.Destination.Kind)), d.Destination.Name)
	}
	if o.Has(DeliveryEvent) {
		b = appendText(b, d.Event)
	}
	return appendHeader(b, d.Message)
}

// Decode reads the payload of a frame. keep makes a part of the payload permanent.
func (d *Delivery) Decode(payload []byte, keep func([]byte) []byte) (err error) {
	r := &varint.Reader{B: payload}
	d.Conn, d.Sub, d.ID = r.Uvarint(), r.Uvarint(), r.Uvarint()
	d.Flags, d.Count, d.Size, d.Delay, d.Queue = DeliveryFlags(r.Uvarint()), uint32(r.Uvarint()), int64(r.Uvarint()), time.Duration(r.Uvarint()), r.Uvarint()
	d.Place = queue.Place{Lane: uint8(r.Uvarint()), Seq: r.Uvarint(), Sub: r.Uvarint()}
	if d.Has(DeliveryElsewhere) {
		d.Destination = message.Destination{Kind: message.Kind(r.Uvarint()), Name: string(r.Bytes())}
	}
	if d.Has(DeliveryEvent) {
		d.Event = r.Bytes()
	}
	switch {
	case r.Bad:
		return ErrBadFrame
	case d.Has(DeliveryEnd):
		return nil
	}
	if d.Message, err = readMessage(r, keep); err != nil {
		return err
	}
	if !d.Has(DeliveryElsewhere) {
		d.Destination = d.Message.Destination
	}
	if d.Has(DeliveryVolatile) {
		d.Identity = IdentityOf(d.Message)
	}
	return nil
}

// AppendDelivery appends the fields of a delivery frame. The body of the message follows them. size is
// the number of bytes that count against the connection's budget.
func AppendDelivery(b []byte, conn, sub uint64, d *broker.Delivery, size int64, o Origin) []byte {
	o.Delay = d.RedeliveryDelay
	o.Flags |= FlagIf(d.First, DeliveryFirst) | FlagIf(d.Redelivered, DeliveryRedelivered) | FlagIf(d.Inherited, DeliveryInherited) |
		FlagIf(d.End, DeliveryEnd) | FlagIf(d.Pinned, DeliveryPinned) | FlagIf(d.AsSent, DeliveryAsSent)
	w := Delivery{Origin: o, Conn: conn, Sub: sub, ID: d.ID, Count: d.Count, Size: size, Destination: d.Destination, Message: d.Message}
	if !d.End {
		if event, _ := d.Message.Attached.(*broker.Advisory); event != nil {
			w.Event = encodeEvent(event, d.Message.Body)
		}
	}
	return w.AppendFields(b)
}

// DecodeDelivery reads a delivery frame into d, and returns the frame for its other fields. keep makes a part
// of the payload permanent.
func DecodeDelivery(d *broker.Delivery, payload []byte, keep func([]byte) []byte) (w Delivery, err error) {
	if err := w.Decode(payload, keep); err != nil {
		return w, err
	}
	d.ID, d.Count, d.Destination, d.Message, d.RedeliveryDelay = w.ID, w.Count, w.Destination, w.Message, w.Delay
	d.First, d.Redelivered, d.Inherited = w.Has(DeliveryFirst), w.Has(DeliveryRedelivered), w.Has(DeliveryInherited)
	d.End, d.Pinned, d.AsSent = w.Has(DeliveryEnd), w.Has(DeliveryPinned), w.Has(DeliveryAsSent)
	if !d.End && w.Has(DeliveryEvent) {
		d.Message.Attached, err = decodeEvent(w.Event, d.Message.Body)
	}
	return w, err
}
