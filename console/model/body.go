package model

import (
	"bytes"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/payload"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A Body is what a message says, in a form that people read.
type Body struct {
	Kind string // text, bytes, map, stream, object or none
	Text string // of a text, or of bytes that are one
	Map  []message.Property
	List []any  // of a stream
	Raw  []byte // uncompressed; not to be changed
}

// Read returns the body of a message. One that cannot be read has only Raw.
func Read(m *message.Message) Body {
	m = payload.Portable(m)
	b := Body{Raw: m.Body}
	switch m.Format {
	case message.Text:
		b.Kind = "text"
		if m.Encoding == message.Canonical {
			b.Text = string(bytes.ToValidUTF8(m.Body, []byte("\uFFFD")))
		}
	case message.Bytes:
		b.Kind = "bytes"
		if utf8.Valid(m.Body) {
			b.Text = string(m.Body)
		}
	case message.Map:
		b.Kind = "map"
		if all, err := wire.DecodeMap(m.Body); err == nil && m.Encoding == message.OpenWire {
			b.Map = properties(all)
		}
	case message.Stream:
		b.Kind = "stream"
		if all, err := wire.DecodeStream(m.Body); err == nil && m.Encoding == message.OpenWire {
			b.List = all
		}
	case message.Object:
		b.Kind = "object"
	default:
		b.Kind = "none"
	}
	return b
}

func properties(all []wire.Property) []message.Property {
	out := make([]message.Property, len(all))
	for i, p := range all {
		out[i] = message.Property{Name: p.Name, Value: p.Value}
	}
	return out
}

// searched is how much of a compressed body Contains inflates at least, in bytes.
const minSearchBytes = 8 << 20

// Contains reports whether a message has a text in its body.
func Contains(m *message.Message, text string) bool {
	return bytes.Contains(payload.Preview(m, minSearchBytes).Body, []byte(text))
}
