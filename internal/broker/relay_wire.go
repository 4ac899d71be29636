package broker

import (
	"bytes"
	"errors"

	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
)

// This file converts between the broker's types and those of package relaywire.

type (
	savedConn = relaywire.SavedConn[savedSpec]
	savedSub  = relaywire.SavedSub[savedSpec]
)

// A savedSpec is a Spec with the current prefetch.
type savedSpec struct {
	Spec
	InitialPrefetch *int `cbor:",omitempty"` // the subscription's own Spec.Prefetch, if it differs
}

// flagIf returns flag if on is set, and 0 otherwise.
func flagIf[T ~uint64](on bool, flag T) T {
	if on {
		return flag
	}
	return 0
}

// originOf describes a delivery of the master. A delivery that has waited for its turn is not on its
// shard, so originOf reads only the constant fields of the entry.
func originOf(d *Delivery) relaywire.Origin {
	o := relaywire.Origin{Flags: flagIf(d.First, relaywire.DeliveryFirst) | flagIf(d.Redelivered, relaywire.DeliveryRedelivered) | flagIf(d.Inherited, relaywire.DeliveryInherited) |
		flagIf(d.End, relaywire.DeliveryEnd) | flagIf(d.pinned, relaywire.DeliveryPinned)}
	if d.source == nil {
		o.Flags |= relaywire.DeliveryVolatile | relaywire.DeliveryHoldsCredit
		return o
	}
	o.Queue, o.Place, o.Delay = uint64(d.source.box.id), d.entry.Place, d.RedeliveryDelay()
	o.Flags |= flagIf(d.entry.Volatile, relaywire.DeliveryVolatile) | flagIf(d.credited, relaywire.DeliveryHoldsCredit) | flagIf(d.Retained() > 0, relaywire.DeliveryRetained)
	if !d.source.box.dest.Kind.IsTopic() {
		o.Flags |= flagIf(d.entry.Group != "", relaywire.DeliveryGrouped) | flagIf(d.exclusive, relaywire.DeliveryExclusive)
	}
	return o
}

// A wireEvent has the parts of an advisory's Event that protocols read.
type wireEvent struct {
	Destination message.Destination
	Consumer    *Spec              `cbor:",omitempty"`
	Message     *relaywire.Message `cbor:",omitempty"`
	SameBody    bool               `cbor:",omitempty"` // Message omits its body, which is that of the advisory
}

// encodeEvent encodes the event of an advisory with the given body.
func encodeEvent(e *Event, body []byte) []byte {
	w := wireEvent{Destination: e.Destination}
	if e.Consumer != nil {
		spec := e.Consumer.Spec()
		spec.Value, w.Consumer = nil, &spec
	}
	if e.Message != nil {
		w.Message = relaywire.NewMessage(e.Message)
		if len(body) > 0 && bytes.Equal(e.Message.Body, body) {
			w.Message.Body, w.SameBody = nil, true
		}
	}
	return relaywire.Encode(w)
}

func decodeEvent(b, body []byte) (*Event, error) {
	w, err := relaywire.Decode[wireEvent](b)
	e := &Event{Destination: w.Destination}
	if w.Consumer != nil {
		e.Consumer = newLocalSub(&Subscription{spec: *w.Consumer})
	}
	if w.Message != nil && err == nil {
		if w.SameBody {
			w.Message.Body = body
		}
		e.Message, err = w.Message.Decode()
	}
	return e, err
}

// appendDelivery appends the fields of a delivery frame. The body of the message follows them.
func appendDelivery(b []byte, conn, sub uint64, d *Delivery, o relaywire.Origin) []byte {
	o.Flags |= flagIf(d.asSent, relaywire.DeliveryAsSent)
	w := relaywire.Delivery{Origin: o, Conn: conn, Sub: sub, ID: d.ID, Count: d.Count, Size: d.size, Destination: d.Destination, Message: d.Message}
	if !d.End {
		if event, _ := d.Message.Attached.(*Event); event != nil {
			w.Event = encodeEvent(event, d.Message.Body)
		}
	}
	return w.AppendFields(b)
}

// decodeDelivery reads a delivery frame. keep makes a part of the payload permanent.
func decodeDelivery(payload []byte, keep func([]byte) []byte) (conn, sub uint64, _ *Delivery, err error) {
	var w relaywire.Delivery
	if err := w.Decode(payload, keep); err != nil {
		return 0, 0, nil, err
	}
	both := &pair[Delivery, relaywire.Origin]{B: w.Origin} // one allocation
	d := &both.A
	d.ID, d.Count, d.size, d.Destination, d.Message, d.remote = w.ID, w.Count, w.Size, w.Destination, w.Message, &both.B
	d.First, d.Redelivered, d.Inherited = w.Has(relaywire.DeliveryFirst), w.Has(relaywire.DeliveryRedelivered), w.Has(relaywire.DeliveryInherited)
	d.asSent = w.Has(relaywire.DeliveryAsSent)
	if d.End, d.pinned = w.Has(relaywire.DeliveryEnd), w.Has(relaywire.DeliveryPinned); !d.End {
		if d.priority = d.Message.Priority; w.Has(relaywire.DeliveryEvent) {
			d.Message.Attached, err = decodeEvent(w.Event, d.Message.Body)
		}
	}
	return w.Conn, w.Sub, d, err
}

func appendClaim(b []byte, d *Delivery, weak bool) []byte {
	c := relaywire.Claim{Origin: *d.remote, ID: d.ID, Count: d.Count, Dest: d.Destination}
	c.Flags |= flagIf(d.counted, relaywire.DeliveryCounted) | flagIf(d.kept, relaywire.DeliveryKept) | flagIf(weak, relaywire.DeliveryWeak)
	return c.Append(b)
}

// sentinels has the errors that keep their identity on a relay stream.
var sentinels = map[string]error{
	"no branch": ErrNoBranch, "not prepared": ErrNotPrepared, "prepared": ErrPrepared, "forced": ErrForced,
	"forced back": ErrForcedBack, "branch finished": ErrBranchFinished, "torn": ErrTorn, "token expired": ErrTokenExpired,
	"topic removed": session.ErrTopicRemoved,
}

func toWireError(err error) *relaywire.Error {
	if err == nil {
		return nil
	}
	w := &relaywire.Error{Kind: uint8(KindOf(err)), Detail: err.Error()}
	if e, ok := err.(*Error); ok {
		if w.Op, w.Detail = e.Op, e.Detail; e.Err != nil {
			w.Cause = e.Err.Error()
		}
	}
	for name, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			w.Sentinel = name
		}
	}
	return w
}

// fromWireError returns the error that w describes. w may be nil.
func fromWireError(w *relaywire.Error) error {
	if w == nil {
		return nil
	}
	e := &Error{Kind: Kind(w.Kind), Op: w.Op, Detail: w.Detail}
	if w.Cause != "" || w.Sentinel != "" {
		e.Err = &remoteCause{w.Cause, sentinels[w.Sentinel]}
	}
	return e
}

// A remoteCause is the cause of an error that occurred at the other end of a relay stream.
type remoteCause struct {
	text     string
	sentinel error
}

func (c *remoteCause) Error() string { return c.text }
func (c *remoteCause) Unwrap() error { return c.sentinel }
