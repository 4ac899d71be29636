package mapping

import (
	"strings"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/internal/payload/jms"
	"github.com/quorate/quorate/message"
)

// The positions of fields in the properties section [AMQP 3.2.4].
const (
	fieldUserID = 1
	fieldExpiry = 8
)

// changed reports whether the broker has changed the expiration or the properties of a message from an AMQP client.
func (o outgoing) changed() bool {
	n := o.m.Native
	_, fired := o.m.Property("scheduledJobId") // it replaces the scheduling properties, so the number may be the same
	return fired || n.Expiration != o.m.Expiration || n.Properties != len(o.m.Properties)
}

// update adds the broker's properties, such as the failure cause of a dead-lettered message, to the
// encoded sections, and sets the current expiration. All other values keep their encoding.
func (o outgoing) update(sections []byte) []byte {
	w, err := wire.DecodeLeniently(sections)
	if err != nil {
		return sections
	}
	if added := o.added(w.ApplicationProperties); added != nil {
		sections = wire.Splice(sections, w.Sections, wire.TypeApplicationProperties, func(all [][]byte) [][]byte { return append(all, added...) })
	}
	if p := w.Properties; p == nil || !p.AbsoluteExpiryTime.Set || int64(p.AbsoluteExpiryTime.Value) == o.m.Expiration {
		return sections
	}
	if o.m.Expiration == 0 {
		return withField(sections, w, fieldExpiry, nil)
	}
	return withField(sections, w, fieldExpiry, wire.Timestamp(o.m.Expiration))
}

// added returns the encoded keys and values of the properties that the sender did not send.
func (o outgoing) added(sent wire.Map) (elements [][]byte) {
	known := make(map[string]bool, len(sent))
	for _, p := range sent {
		known[jms.Text(p.Key)] = true
	}
	for _, p := range o.m.Properties {
		if known[p.Name] || strings.HasPrefix(p.Name, prefix) || strings.HasPrefix(p.Name, prefixScheduled) || p.Name == message.BrokerPath {
			continue
		}
		known[p.Name] = true
		elements = append(elements, wire.AppendValue(nil, validUTF8(p.Name)), wire.AppendValue(nil, toAMQP(p.Value)))
	}
	return elements
}

// withField returns sections with one field of the properties section set to v. w is the decoded
// form of sections.
func withField(sections []byte, w *wire.Message, field int, v any) []byte {
	return wire.Splice(sections, w.Sections, wire.TypeProperties, func(all [][]byte) [][]byte {
		for len(all) <= field {
			all = append(all, wire.AppendValue(nil, nil))
		}
		all[field] = wire.AppendValue(nil, v)
		return all
	})
}
