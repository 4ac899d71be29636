package mapping

import (
	"strings"
	"time"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/message"
)

// A Transformer says what clients of other protocols see of an AMQP message.
type Transformer uint8

// The transformers.
const (
	JMS    Transformer = iota // a message of JMS with the same body, if JMS has such one, else Native
	Native                    // a bytes message with all sections, whose fields and properties are mapped
	Raw                       // a bytes message with all sections
)

// ParseTransformer reads the value of transport.transformer, in any case. It reports false for another word, with which
// ActiveMQ goes on as if it were native.
func ParseTransformer(s string) (Transformer, bool) {
	switch strings.ToLower(s) {
	case "jms":
		return JMS, true
	case "native":
		return Native, true
	case "raw":
		return Raw, true
	}
	return Native, false
}

// Message returns what the broker stores of a message with the given format. Destination is the
// address in its properties, and zero if there is none. ID and UserID are empty: what the client says of them proves
// nothing.
// payload belongs to the message from then on.
func (t Transformer) Message(payload []byte, format uint32, now time.Time) *message.Message {
	m := t.transform(payload, now)
	if format != 0 {
		m.Properties = append(m.Properties, message.Property{Name: propFormat, Value: int64(format)})
		if m.Native != nil {
			m.Native.Properties++
		}
	}
	return m
}

// transform tries one way after the other. What cannot even be decoded is bytes. A message with a value that
// has no JMS type is also bytes if its header is too large to keep that value for AMQP consumers.
func (t Transformer) transform(payload []byte, now time.Time) *message.Message {
	if t == Raw {
		return packed(payload, now)
	}
	w, err := wire.DecodeMessage(payload)
	if err != nil {
		return packed(payload, now)
	}
	if i := (incoming{&message.Message{}, w, now.UnixMilli()}); t == JMS && i.body() {
		complete := i.fields()
		if kept := i.keep(payload); complete || kept && i.fits() {
			return i.m
		}
	}
	if i := (incoming{packed(payload, now), w, now.UnixMilli()}); i.fields() || i.fits() {
		return i.m
	}
	return packed(payload, now)
}

// packed returns a bytes message with all sections. It is persistent, as nobody knows what the header says.
func packed(payload []byte, now time.Time) *message.Message {
	return &message.Message{Format: message.Bytes, Body: payload, Persistent: true, Priority: defaultPriority, Timestamp: now.UnixMilli(),
		Properties: []message.Property{{Name: propNative, Value: true}}}
}
