// Package payload converts the body of a message for a consumer whose protocol differs from the
// producer's.
//
// The broker stores a body in the form in which the producer sent it. That form may be compressed,
// may be text in any encoding, or may consist of AMQP sections. A [Form] converts it for a consumer,
// within the node's memory budget. A body that cannot be converted is returned as raw bytes, so that
// the consumer is not blocked and the message is not lost.
package payload

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/quorate/quorate/internal/base/budget"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// The properties that Portable may add.
const (
	PropError   = "bodyConversionError" // the reason why the body has its stored form
	PropBlobURL = "remoteBlobUrl"       // the URL of a blob message's body
)

// Portable returns m with an uncompressed body, and with text as UTF-8 where that is possible. It
// returns m itself if nothing needs to change. The caller must have reserved the memory.
func Portable(m *message.Message) *message.Message { return Preview(m, -1) }

// Preview is like Portable, for a reader that shows only the first n bytes of a text or bytes
// message. It may stop inflating a large compressed body after that prefix.
func Preview(m *message.Message, n int) *message.Message {
	c, err := portable(m, n, new(meter))
	if err != nil {
		return Unconverted(m, err)
	}
	return c
}

func needsConversion(m *message.Message) bool {
	return m.Wire != nil && (m.Wire.Essential() || m.Wire.RawText) || m.Format == message.Text && m.Encoding == message.OpenWire && len(m.Body) > 0
}

// minPreview is the minimum number of bytes that Preview inflates, because map and stream bodies
// can only be decoded as a whole.
const minPreview = 1 << 20

func portable(m *message.Message, preview int, memory *meter) (_ *message.Message, err error) {
	if !needsConversion(m) {
		return jms.ConvertWithin(m, memory.add)
	}
	c, w := *m, message.Wire{}
	if m.Wire != nil {
		w, c.Wire = *m.Wire, nil
	}
	if w.Compressed {
		limit, prefix := w.InflateLimit, false
		if n := max(preview, minPreview); preview >= 0 && n < limit/2 {
			limit, prefix = 2*n, true // Java's modified UTF-8 takes up to twice as many bytes
		}
		if c.Body, err = inflate(m, limit, prefix, memory); err != nil {
			return nil, err
		}
	}
	switch {
	case w.Blob:
		return c.With(PropBlobURL, w.BlobURL), nil
	case c.Format == message.Bytes:
		c.Encoding = message.Canonical
	case c.Format != message.Text:
	case w.RawText:
		c.Body, err = fromJava(c.Body, memory)
	case len(c.Body) < 4 || int32(binary.BigEndian.Uint32(c.Body)) < 0:
		c.Body = nil // a null text
	default:
		c.Body, err = fromJava(c.Body[4:], memory)
		c.Encoding = message.Canonical
	}
	return &c, err
}

// Inflate returns the OpenWire content of a compressed message. The caller must have reserved the memory.
func Inflate(m *message.Message) ([]byte, error) {
	return inflate(m, m.Wire.InflateLimit, false, new(meter))
}

// Deflate returns the body of m as compressed OpenWire content. rawText is the result of SetContent.
func Deflate(m *message.Message, rawText bool) ([]byte, error) {
	content := m.Body
	if rawText {
		content = wire.AppendRawText(nil, m.Body)
	} else if m.Format == message.Text && m.Encoding == message.Canonical {
		content = wire.AppendText(nil, m.Body)
	}
	return wire.Deflate(kind(m), content)
}

// inflate measures a large body before it allocates the memory for it.
func inflate(m *message.Message, limit int, prefix bool, memory *meter) ([]byte, error) {
	if body, err := wire.Inflate(kind(m), m.Body, min(limit, budget.Free/2)); err == nil {
		return body, memory.add(len(body))
	}
	if memory.small {
		return nil, errNeedsHold
	}
	size, err := wire.InflateTo(io.Discard, kind(m), m.Body, limit, prefix)
	if err != nil {
		return nil, fmt.Errorf("the compressed body cannot be inflated within maxInflatedDataSize: %w", err)
	}
	if err := memory.add(size); err != nil {
		return nil, err
	}
	body := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err = wire.InflateTo(body, kind(m), m.Body, size, true)
	return body.Bytes(), err
}

func fromJava(text []byte, memory *meter) ([]byte, error) {
	if wire.SameInJava(text) {
		return text, nil
	}
	if err := memory.add(len(text)); err != nil {
		return nil, err
	}
	return wire.FromJavaText(text), nil
}

// Unconverted returns m as a bytes message with its stored body.
func Unconverted(m *message.Message, why error) *message.Message {
	c := m.Without(jms.PropNative).With(PropError, why.Error())
	c.Format, c.Encoding, c.Wire = message.Bytes, message.Canonical, nil
	if m.Native != nil {
		c.Native = &message.Native{ID: m.Native.ID, Form: message.Lost}
	}
	return c
}

func kind(m *message.Message) wire.Type {
	if m.Format == message.Bytes {
		return wire.TypeBytesMessage // the content of a bytes message starts with the inflated length
	}
	return wire.TypeMessage
}

// SetContent stores the uncompressed content of an OpenWire message in m, whose Format must already
// be set. Text is stored as UTF-8 if the conversion is lossless. SetContent reports whether the
// text was stored unconverted, in which case the caller must set Wire.RawText.
func SetContent(m *message.Message, content []byte) (rawText bool) {
	m.Body, m.Encoding = content, message.OpenWire // a null text keeps this encoding, because an empty canonical body means ""
	switch {
	case m.Format == message.Bytes, m.Format == message.Text && content != nil && len(content) == 0:
		m.Encoding = message.Canonical
	case m.Format == message.Text:
		raw, ok := wire.TextBytes(content)
		if !ok {
			return false
		}
		text, exact := wire.DecodeJavaText(raw)
		if m.Body, m.Encoding = text, message.Canonical; !exact {
			m.Body = raw
		}
		return !exact
	}
	return false
}
