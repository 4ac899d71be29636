package model

import (
	"strings"
	"unicode/utf8"
	"unsafe"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
)

// A Body is a message body, decoded for display.
type Body struct {
	Kind string // text, bytes, map, stream, object or none
	Text string // for a text message, or a bytes message that is valid UTF-8
	Map  []message.Property
	List []any  // for a stream message
	Raw  []byte // the uncompressed bytes; must not be modified
}

// maxDecoded is the size in bytes of the largest map, stream or invalid text that Read decodes.
const maxDecoded = 4 << 20

// Memory estimates the bytes that a response needs to show the whole portable message m.
func Memory(m *message.Message) int {
	const escapes = 12 // of the header in JSON, in a growing buffer
	n := escapes*(m.Size()-len(m.Body)) + len(m.Body)
	if len(m.Body) <= maxDecoded {
		n += payload.DecodingCost(m, payload.TextCopies)
	}
	return n
}

// Read decodes the body of a message. If the body cannot be decoded, the content is only in Raw.
func Read(m *message.Message) Body {
	m = payload.Portable(m)
	b := Body{Raw: m.Body}
	text := unsafe.String(unsafe.SliceData(m.Body), len(m.Body)) // a body never changes, and may be too large to copy
	decodable := m.Body
	if len(m.Body) > maxDecoded {
		decodable = nil
	}
	switch m.Format {
	case message.Text:
		b.Kind = "text"
		if m.Encoding == message.Canonical && (decodable != nil || utf8.Valid(m.Body)) {
			b.Text = strings.ToValidUTF8(text, "\uFFFD")
		}
	case message.Bytes:
		b.Kind = "bytes"
		if utf8.Valid(m.Body) {
			b.Text = text
		}
	case message.Map:
		b.Kind = "map"
		if all, err := wire.DecodeMap(decodable); err == nil && len(decodable) == len(m.Body) && m.Encoding == message.OpenWire {
			b.Map = Properties(all)
		}
	case message.Stream:
		b.Kind = "stream"
		if all, err := wire.DecodeStream(decodable); err == nil && m.Encoding == message.OpenWire {
			b.List = all
		}
	case message.Object:
		b.Kind = "object"
	default:
		b.Kind = "none"
	}
	return b
}

// Properties converts the entries of a map in a body.
func Properties(all []wire.Property) []message.Property {
	out := make([]message.Property, len(all))
	for i, p := range all {
		out[i] = message.Property{Name: p.Name, Value: p.Value}
	}
	return out
}
