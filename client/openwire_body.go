package client

import (
	"math"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/xstream"
)

// body returns the body of a message: text as UTF-8, a map or stream as JSON, and bytes or an object
// unchanged, as with STOMP.
func body(m *wire.Message) (BodyKind, []byte) {
	content, err := inflated(m)
	if err != nil {
		return OmittedBody, nil
	}
	kind := OmittedBody
	switch m.Kind {
	case wire.TypeMessage:
		return NoBody, nil
	case wire.TypeBytesMessage:
		return BytesBody, content
	case wire.TypeObjectMessage:
		return ObjectBody, content
	case wire.TypeTextMessage:
		kind = TextBody
		content, err = wire.DecodeText(content)
	case wire.TypeMapMessage:
		kind = MapBody
		content, err = asJSON(xstream.OfMap(content))
	case wire.TypeStreamMessage:
		kind = StreamBody
		content, err = asJSON(xstream.OfStream(content))
	}
	if err != nil || kind == OmittedBody {
		return OmittedBody, nil
	}
	return kind, content
}

func asJSON(root xstream.Element, err error) ([]byte, error) { return root.JSON(), err }

// inflated returns the uncompressed content of a message.
func inflated(m *wire.Message) ([]byte, error) {
	if !m.Compressed || len(m.Content) == 0 {
		return m.Content, nil
	}
	return wire.Inflate(m.Kind, m.Content, math.MaxInt32)
}

// openwireContents implements contents for OpenWire.
type openwireContents struct{ m *wire.Message }

func (c openwireContents) properties() ([]wire.Property, error) {
	return wire.DecodeMap(c.m.Properties)
}

func (c openwireContents) entries(*Delivery) ([]wire.Property, error) {
	content, err := inflated(c.m)
	if err != nil {
		return nil, err
	}
	return wire.DecodeMap(content)
}
