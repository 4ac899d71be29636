package model

import (
	"bytes"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/payload"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A Body is a message body, decoded for display.
type Body struct {
	Kind string // text, bytes, map, stream, object or none
	Text string // for a text message, or a bytes message that is valid UTF-8
	Map  []message.Property
	List []any  // for a stream message
	Raw  []byte // the uncompressed bytes; must not be modified
}

// Read decodes the body of a message. If the body cannot be decoded, the content is only in Raw.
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

// minSearchBytes is the minimum number of bytes that Contains inflates from a compressed body.
const minSearchBytes = 8 << 20

// Contains reports whether the body of a message contains text.
func Contains(m *message.Message, text string) bool {
	return bytes.Contains(payload.Preview(m, minSearchBytes).Body, []byte(text))
}
