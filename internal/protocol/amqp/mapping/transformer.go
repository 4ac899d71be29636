package mapping

import (
	"strings"
	"time"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
)

// A Transformer determines how an AMQP message appears to clients of other protocols.
type Transformer uint8

// The transformers.
const (
	JMS    Transformer = iota // a JMS message with an equivalent body; falls back to Native if there is none
	Native                    // a bytes message with all sections, whose fields and properties are mapped
	Raw                       // a bytes message with all sections
)

// ParseTransformer parses the value of transport.transformer, ignoring case. For an unknown value
// it returns Native, which ActiveMQ also falls back to, and false.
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

// Accept converts an AMQP payload with the given message-format to a broker message. Destination
// is the address in the properties section, or zero if there is none. ID and UserID are left empty,
// because the client's values cannot be trusted. The message takes ownership of payload.
//
// Beside the message, Accept returns an error if the message has too many properties for selectors,
// or more than headerLimit bytes of them.
func (t Transformer) Accept(payload []byte, format uint32, now time.Time, headerLimit int64) (*message.Message, error) {
	m, omitted := t.transform(payload, now, headerLimit)
	if format != 0 {
		m.Properties = append(m.Properties, message.Property{Name: propFormat, Value: int64(format)})
		if m.Native != nil {
			m.Native.Properties++
		}
	}
	return m, omitted.check(headerLimit)
}

// maxDropped limits the bytes of the header and delivery annotations that stay in memory. The message shares the memory
// of its payload, but no limit counts those sections.
const maxDropped = 256

// transform chooses the stored form. A payload without well-formed sections is stored as bytes.
func (t Transformer) transform(payload []byte, now time.Time, headerLimit int64) (_ *message.Message, o omission) {
	if t == Raw && wire.HasSections(payload) {
		return packed(payload, now), o
	}
	w, err := wire.DecodeLeniently(payload)
	if err != nil {
		i := incoming{m: packed(payload, now)}
		return i.m, i.pack()
	}
	if n := sizeWithoutBody(w); int64(n) > max(headerLimit, maxCopied) {
		return packed(payload, now), omission{header: n, shortest: n}
	}
	i := incoming{&message.Message{}, w, now.UnixMilli()}
	if later := i.convertsLater(payload); t == JMS && i.body(later) {
		if rest := wire.WithoutHeader(payload); len(payload)-len(rest) > maxDropped {
			return t.transform(append(wire.AppendMessage(nil, &wire.Message{Header: w.Header}), rest...), now, headerLimit)
		}
		if i.fields(); later || !i.keepNative(payload) {
			o = i.postpone(payload)
		}
		return i.m, o
	}
	i.m = packed(payload, now)
	i.fields()
	if o = i.pack(); t == Native {
		i.m.Native.Form = message.Lost // properties added by the broker are not written into the sections
	}
	return i.m, o
}

// sizeWithoutBody returns the encoded size of the sections before and after the body.
func sizeWithoutBody(w *wire.Message) (n int) {
	for _, s := range w.Sections {
		if s.Type < wire.TypeData || s.Type == wire.TypeFooter {
			n += s.End - s.Begin
		}
	}
	return n
}

// packed returns a bytes message that holds all sections. The message is persistent, because the
// AMQP header has not been decoded.
func packed(payload []byte, now time.Time) *message.Message {
	return &message.Message{Format: message.Bytes, Body: payload, Persistent: true, Priority: defaultPriority, Timestamp: now.UnixMilli(),
		Properties: []message.Property{{Name: propNative, Value: true}}}
}
