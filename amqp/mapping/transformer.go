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
	return t.MessageFor(payload, format, now, func() bool { return false })
}

// MessageFor is Message for a cluster that may have nodes of an earlier version. Such a node cannot build the
// JMS form on delivery. If that would be necessary and older reports true, the JMS form is stored instead.
func (t Transformer) MessageFor(payload []byte, format uint32, now time.Time, older func() bool) *message.Message {
	m := t.transform(payload, now, older)
	if format != 0 {
		m.Properties = append(m.Properties, message.Property{Name: propFormat, Value: int64(format)})
		if m.Native != nil {
			m.Native.Properties++
		}
	}
	return m
}

// transform chooses the stored form. A payload without well-formed sections is stored as bytes.
func (t Transformer) transform(payload []byte, now time.Time, older func() bool) *message.Message {
	if t == Raw && wire.HasSections(payload) {
		return packed(payload, now)
	}
	w, err := wire.DecodeLeniently(payload)
	if err != nil {
		i := incoming{m: packed(payload, now)}
		i.pack()
		return i.m
	}
	if i := (incoming{&message.Message{}, w, now.UnixMilli()}); t == JMS && i.body() {
		if i.fields(); !i.keep(payload) && !(older() && i.approximate(payload)) {
			i.postpone(payload)
		}
		return i.m
	}
	i := incoming{packed(payload, now), w, now.UnixMilli()}
	i.fields()
	if i.pack(); t == Native {
		i.m.Native.Form = message.Lost // the broker's additions stay out of the sections
	}
	return i.m
}

// packed returns a bytes message with all sections. It is persistent, as nobody knows what the header says.
func packed(payload []byte, now time.Time) *message.Message {
	return &message.Message{Format: message.Bytes, Body: payload, Persistent: true, Priority: defaultPriority, Timestamp: now.UnixMilli(),
		Properties: []message.Property{{Name: propNative, Value: true}}}
}
