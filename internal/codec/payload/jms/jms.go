// Package jms converts the bodies and values of AMQP messages to their JMS equivalents.
//
// Most messages are converted on arrival. The conversion is postponed for a large message whose
// original bytes cannot be restored from its JMS form. The store then holds the AMQP sections as
// the body, and [Convert] builds the JMS form for each reader that uses another protocol.
package jms

import (
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
)

// The properties that describe how an AMQP message is stored [ActiveMQ AmqpMessageSupport].
const (
	PropNative   = "JMS_AMQP_NATIVE"            // the body holds all AMQP sections
	PropEncoding = "JMS_AMQP_ORIGINAL_ENCODING" // the section type that the JMS body came from
)

// Packed reports whether the "jms" transformer stored all sections of an AMQP message in the body.
// Clients cannot forge such a message.
func Packed(m *message.Message) bool {
	n := m.Native
	return n != nil && n.Form == message.Around && len(n.Before) == 0 && m.Format == message.Bytes
}

// Postponed reports whether m is a packed message that Convert can convert to a JMS form.
func Postponed(m *message.Message) bool {
	if !Packed(m) {
		return false
	}
	_, ok := m.Property(PropEncoding)
	return ok
}

// Convert returns the JMS form of a postponed message. It returns any other message unchanged.
func Convert(m *message.Message) *message.Message {
	c, _ := ConvertWithin(m, func(int) error { return nil })
	return c
}

// ConvertWithin is like Convert. Before each step, it calls reserve with the additional memory, and
// stops if reserve returns an error.
func ConvertWithin(m *message.Message, reserve func(bytes int) error) (*message.Message, error) {
	if !Postponed(m) {
		return m, nil
	}
	const maxValues, valueBytes = 2 << 20, 32 // the decoder's limit, and the memory of each
	assumed := min(len(m.Body), maxValues) * valueBytes
	if err := reserve(len(m.Body) + assumed); err != nil {
		return nil, err
	}
	w, err := wire.DecodeLeniently(m.Body)
	var body message.Message
	if err != nil || len(m.Body) == 0 { // the body is empty if only the header was loaded
		return m, nil
	}
	size := sizeOf(w.Body)
	if err := reserve(max(0, size.bytes+size.values*valueBytes-assumed)); err != nil {
		return nil, err
	}
	if _, ok := SetBody(&body, w); !ok {
		return m, nil
	}
	c := m.Without(PropNative)
	c.Format, c.Encoding, c.Body = body.Format, body.Encoding, body.Body
	c.Native = &message.Native{ID: m.Native.ID, Form: message.Lost}
	c.Properties = appendOmitted(c.Properties, w.ApplicationProperties)
	return c, nil
}

// interpreted lists the name prefixes of the properties that the broker acts on.
var interpreted = []string{"JMS", "AMQ_", "ActiveMQ.", "quorate-", "duplicate-id"}

// appendOmitted appends the application properties that did not fit into the stored header. It
// skips properties that the broker interprets, because the broker may have removed those
// deliberately.
func appendOmitted(stored []message.Property, sent wire.Map) []message.Property {
	known := make(map[string]bool, len(stored))
	for _, p := range stored {
		known[p.Name] = true
	}
	for _, p := range sent {
		name := Text(p.Key)
		if name == "" || len(name) > LongestField || known[name] || slices.ContainsFunc(interpreted, func(s string) bool { return strings.HasPrefix(name, s) }) {
			continue
		}
		if v, ok := Property(p.Value); ok {
			stored = append(stored, message.Property{Name: name, Value: v})
		}
	}
	return stored
}
