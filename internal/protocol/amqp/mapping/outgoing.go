package mapping

import (
	"math"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// Append appends the encoded sections of a delivery to b. It also returns the message-format for
// the Transfer.
func Append(b []byte, d *broker.Delivery, now time.Time) (sections []byte, format uint32) {
	o, format := newOutgoing(d, now)
	if o.packed() {
		return o.appendPackedWithUser(b, format)
	}
	return o.append(b), format
}

func newOutgoing(d *broker.Delivery, now time.Time) (o outgoing, format uint32) {
	o = outgoing{d: d, m: d.Message, now: now.UnixMilli(), failed: d.Count}
	if !jms.Packed(o.m) {
		o.m = withCommand(payload.Portable(o.m))
	}
	if d.Redelivered {
		o.failed = max(o.failed, 1)
	}
	if v, ok := o.m.Property(propFormat); ok && (o.m.Native != nil || o.packed()) {
		n, _ := asInt(v)
		format = uint32(n)
	}
	return o, format
}

// packed reports whether the body holds a complete encoded AMQP message. The body is validated,
// because a client of any protocol can set propNative, and invalid bytes would stop an AMQP
// consumer.
func (o outgoing) packed() bool {
	marked, _ := o.m.Property(propNative)
	return marked == true && o.m.Format == message.Bytes && (jms.Packed(o.m) || wire.HasSections(o.m.Body))
}

// append appends a message that is not packed.
func (o outgoing) append(b []byte) []byte {
	if o.m.Native != nil && o.m.Native.Form != message.Lost {
		return o.appendNative(b)
	}
	return wire.AppendMessage(b, o.translate())
}

// An outgoing encodes a broker message for an AMQP client.
type outgoing struct {
	d      *broker.Delivery
	m      *message.Message
	now    int64  // milliseconds since 1970
	failed uint32 // earlier failed deliveries

	mistyped bool // see typeFitsBody
}

// ttl returns the remaining time to live in milliseconds. It is absent if the message never
// expires.
func (o outgoing) ttl() wire.Opt[uint32] {
	if o.m.Expiration == 0 {
		return wire.Opt[uint32]{}
	}
	return wire.Some(uint32(max(1, min(o.m.Expiration-o.now, math.MaxUint32))))
}

// header returns the AMQP header section, or nil if all its fields have their defaults.
func (o outgoing) header() *wire.Header {
	h := wire.Header{TTL: o.ttl(), DeliveryCount: o.failed}
	if o.m.Persistent {
		h.Durable = wire.Some(true)
	}
	if o.m.Priority != defaultPriority {
		h.Priority = wire.Some(o.m.Priority)
	}
	if v, _ := o.m.Property(propFirstAcquirer); v == true {
		h.FirstAcquirer = o.failed == 0
	}
	if h == (wire.Header{}) {
		return nil
	}
	return &h
}

// appendNative appends the message in its sender's encoding, updated with any changes that the
// broker has made.
func (o outgoing) appendNative(b []byte) []byte {
	if h := o.header(); h != nil {
		b = wire.AppendComposite(b, h)
	}
	if o.needsUpdate() {
		return append(b, o.update(o.appendKept(nil))...)
	}
	return o.appendKept(b)
}

func (o outgoing) appendKept(b []byte) []byte {
	n := o.m.Native
	b = append(b, n.Before...)
	switch n.Form {
	case message.Whole:
		return b
	case message.Parted:
		b = o.appendBody(b)
	case message.Around:
		if jms.Packed(o.m) {
			return append(b, wire.WithoutHeader(o.m.Body)...)
		}
		b = append(b, o.m.Body...)
	}
	return append(b, n.After...)
}

// rebuilt reports whether a packed message is encoded by appendNative.
func (o outgoing) rebuilt() bool { return jms.Postponed(o.m) || jms.Packed(o.m) && o.needsUpdate() }

// appendPacked appends a message whose body holds all sections. Unless the broker has changed the
// message, only the header section is rewritten, and only for a redelivery or a message that
// expires.
func (o outgoing) appendPacked(b []byte) []byte {
	if o.rebuilt() {
		return o.appendNative(b)
	}
	if o.m.Native != nil && o.fired() { // the native transformer omits other changes
		m := *o.m
		m.Body = o.update(m.Body)
		o.m = &m
	}
	if o.failed == 0 && o.m.Expiration == 0 {
		return append(b, o.m.Body...)
	}
	w, err := wire.DecodeLeniently(o.m.Body)
	if err != nil {
		return append(b, o.m.Body...)
	}
	h, rest := wire.Header{}, o.m.Body
	if w.Header != nil {
		h = *w.Header
	}
	if len(w.Sections) > 0 && w.Sections[0].Type == wire.TypeHeader {
		rest = rest[w.Sections[0].End:]
	}
	if h.DeliveryCount = o.failed; o.m.Expiration != 0 {
		h.TTL = o.ttl()
	}
	return append(wire.AppendComposite(b, &h), rest...)
}
