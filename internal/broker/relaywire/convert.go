package relaywire

import (
	"bytes"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// FlagIf returns flag if on is set, and 0 otherwise.
func FlagIf[T ~uint64](on bool, flag T) T {
	if on {
		return flag
	}
	return 0
}

// A wireEvent is the encoding of an Advisory.
type wireEvent struct {
	Destination message.Destination
	Consumer    *broker.Spec `cbor:",omitempty"`
	Message     *Message     `cbor:",omitempty"`
	SameBody    bool         `cbor:",omitempty"` // Message omits its body, which is that of the advisory
}

// encodeEvent encodes the event of an advisory with the given body.
func encodeEvent(e *broker.Advisory, body []byte) []byte {
	w := wireEvent{Destination: e.Destination}
	if e.Consumer != nil {
		spec := *e.Consumer
		spec.Value, w.Consumer = nil, &spec
	}
	if e.Message != nil {
		w.Message = NewMessage(e.Message)
		if len(body) > 0 && bytes.Equal(e.Message.Body, body) {
			w.Message.Body, w.SameBody = nil, true
		}
	}
	return Encode(w)
}

func decodeEvent(b, body []byte) (*broker.Advisory, error) {
	w, err := Decode[wireEvent](b)
	e := &broker.Advisory{Destination: w.Destination, Consumer: w.Consumer}
	if w.Message != nil && err == nil {
		if w.SameBody {
			w.Message.Body = body
		}
		e.Message, err = w.Message.Decode()
	}
	return e, err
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

// FromWill returns nil if w is nil.
func FromWill(w *Will) (*broker.Will, error) {
	if w == nil {
		return nil, nil
	}
	m, err := w.Message.Decode()
	return &broker.Will{m, w.Delay}, err
}

// NewQueueRef identifies the queue with the given ID, or the temporary queue dest if id is 0.
func NewQueueRef(id uint64, dest message.Destination) QueueRef {
	if id != 0 {
		return QueueRef{ID: id}
	}
	return QueueRef{Temp: dest.Name}
}

// StopsAt reports whether the refusal of a send ends the connection.
func StopsAt(l *Login, err error) bool {
	return l.StopsAtLimit && broker.KindOf(err) == broker.KindResourceLimit
}

// A SavedSpec is a Spec with the current prefetch.
type SavedSpec struct {
	broker.Spec
	InitialPrefetch *int `cbor:",omitempty"` // the subscription's own Spec.Prefetch, if it differs
}
