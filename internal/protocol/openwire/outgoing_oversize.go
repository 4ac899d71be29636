package openwire

import (
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Other protocols allow longer strings than OpenWire fields can hold. An OpenWire consumer receives
// the message without such values. The functions in this file run only after encoding has failed.

// omitLongFields removes the header fields that the encoding cannot hold, and reports whether there were any.
func omitLongFields(m *wire.Message, tight bool) (omitted bool) {
	if m == nil {
		return false
	}
	for _, field := range []*string{&m.CorrelationID, &m.JMSType, &m.GroupID, &m.MessageID.TextView} {
		if !wire.FitsField(*field, tight) {
			*field, omitted = "", true
		}
	}
	if m.ReplyTo != nil && !wire.FitsField(m.ReplyTo.Name, tight) {
		m.ReplyTo, omitted = nil, true
	}
	return omitted
}

// encodable removes the properties that cannot be encoded because their name, or a name in a nested
// map, is too long.
func encodable(all []wire.Property) []wire.Property {
	var scratch []byte
	return slices.DeleteFunc(all, func(p wire.Property) bool {
		var err error
		scratch, err = wire.AppendMap(scratch[:0], []wire.Property{p})
		return err != nil
	})
}
