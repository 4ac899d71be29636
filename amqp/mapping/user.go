package mapping

import (
	"slices"
	"time"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

// SetUser is WithUser without the error: it returns a payload that cannot be decoded unchanged.
func SetUser(payload []byte, user string) []byte {
	if changed, err := WithUser(payload, user); err == nil {
		return changed
	}
	return payload
}

// WithUser returns the sections of a message with the given user-id, and without an application property
// JMSXUserID. An empty user removes the user-id. A payload that cannot be decoded is an error, because
// the consumer's decoder might find another user-id in it.
func WithUser(payload []byte, user string) ([]byte, error) {
	w, err := wire.DecodeMessage(payload)
	if err != nil {
		return nil, err
	}
	if w.Properties == nil {
		w.Properties = &wire.Properties{}
	}
	before := len(w.ApplicationProperties)
	w.ApplicationProperties = slices.DeleteFunc(w.ApplicationProperties, func(p wire.Pair) bool { return keyText(p.Key) == "JMSXUserID" })
	if string(w.Properties.UserID) == user && len(w.ApplicationProperties) == before {
		return payload, nil
	}
	if w.Properties.UserID = nil; user != "" {
		w.Properties.UserID = []byte(user)
	}
	return wire.AppendMessage(nil, w), nil
}

// AppendWithUser is Append for a broker that guarantees the user-id. A client of any protocol can send
// a bytes message that is marked as AMQP sections. Its user-id is replaced by the sender's name, and a
// body that cannot be decoded is delivered as a data section.
func AppendWithUser(b []byte, d *broker.Delivery, now time.Time) (sections []byte, format uint32) {
	o, format := newOutgoing(d, now)
	if !o.packed() {
		return o.append(b), format
	}
	m := *o.m
	var err error
	if m.Body, err = WithUser(m.Body, m.UserID); err != nil {
		return wire.AppendMessage(b, o.translate()), 0
	}
	o.m = &m
	return o.appendPacked(b), format
}
