package mapping

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// WithUser returns the sections of a message with the user-id set to user and the application
// property JMSXUserID removed. An empty user removes the user-id. WithUser returns an error if it
// cannot decode the payload, because a consumer's decoder might still find a forged user-id in that
// payload.
func WithUser(payload []byte, user string) ([]byte, error) {
	w, err := wire.DecodeAnyText(payload)
	if err != nil {
		return nil, err
	}
	claims := func(p wire.Pair) bool { return keyText(p.Key) == "JMSXUserID" }
	if slices.ContainsFunc(w.ApplicationProperties, claims) {
		payload = wire.Splice(payload, w.Sections, wire.TypeApplicationProperties, func(all [][]byte) (others [][]byte) {
			for i, p := range w.ApplicationProperties {
				if !claims(p) {
					others = append(others, all[2*i], all[2*i+1])
				}
			}
			return others
		})
	}
	switch {
	case w.Properties == nil && user == "", w.Properties != nil && string(w.Properties.UserID) == user:
		return payload, nil
	case user == "":
		return withField(payload, w, fieldUserID, nil), nil
	}
	return withField(payload, w, fieldUserID, []byte(user)), nil
}

// AppendWithUser is like Append, for a broker that guarantees the user-id. A client of any protocol
// can send a bytes message that is marked as AMQP sections. The user-id in such a message is
// replaced by the authenticated sender's name. If its body cannot be decoded, the body is delivered
// as a data section.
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
