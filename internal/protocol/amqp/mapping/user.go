package mapping

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// WithUser returns the sections of a message with the user-id set to user and the application
// property JMSXUserID removed. An empty user removes the user-id. WithUser returns an error if
// a consumer's decoder might still find a forged user-id in a part that it cannot decode.
func WithUser(payload []byte, user string) ([]byte, error) {
	if staysAnonymous(payload, user) {
		return payload, nil
	}
	w, err := wire.DecodeAnyText(payload)
	if err != nil {
		if cleaned, ok := anonymized(payload); ok && user == "" {
			return cleaned, nil
		}
		return nil, err
	}
	payload = withoutUserProperty(payload, w)
	switch {
	case w.Properties == nil && user == "", w.Properties != nil && string(w.Properties.UserID) == user:
		return payload, nil
	case user == "":
		return withField(payload, w, fieldUserID, nil), nil
	}
	return withField(payload, w, fieldUserID, []byte(user)), nil
}

// anonymized removes the sender from a message with invalid values, such as a user-id that is a string.
// It reports whether no claim is left.
func anonymized(payload []byte) ([]byte, bool) {
	w, err := wire.DecodeLeniently(payload)
	if err != nil {
		return nil, false
	}
	if payload = withoutUserProperty(payload, w); w.Properties != nil {
		payload = withField(payload, w, fieldUserID, nil)
	}
	return payload, staysAnonymous(payload, "")
}

// withoutUserProperty removes the application property JMSXUserID. w is the decoded form of sections.
func withoutUserProperty(sections []byte, w *wire.Message) []byte {
	claims := func(p wire.Pair) bool { return keyText(p.Key) == broker.PropUserID }
	if !slices.ContainsFunc(w.ApplicationProperties, claims) {
		return sections
	}
	return wire.Splice(sections, w.Sections, wire.TypeApplicationProperties, func(all [][]byte) (others [][]byte) {
		for i, p := range w.ApplicationProperties {
			if !claims(p) {
				others = append(others, all[2*i], all[2*i+1])
			}
		}
		return others
	})
}

// staysAnonymous reports, without decoding or allocating, that a payload names no user and needs none.
func staysAnonymous(payload []byte, user string) bool {
	return user == "" && !wire.MayHaveUserID(payload) && !bytes.Contains(payload, []byte(broker.PropUserID))
}

// appendPackedWithUser is appendPacked with the sender that the broker has assigned, because a client of
// any protocol can send a bytes message that is marked as AMQP sections. A body whose user-id cannot be
// replaced is delivered as a data section, which has the message-format 0.
func (o outgoing) appendPackedWithUser(b []byte, format uint32) ([]byte, uint32) {
	if staysAnonymous(o.m.Body, o.m.UserID) {
		return o.appendPacked(b), format
	}
	m := *o.m
	var err error
	if m.Body, err = WithUser(m.Body, m.UserID); err != nil {
		return wire.AppendMessage(b, o.translate()), 0
	}
	o.m = &m
	return o.appendPacked(b), format
}
