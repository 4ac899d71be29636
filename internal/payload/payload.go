// Package payload converts the body of a message for a consumer whose protocol differs from the
// producer's.
//
// The broker stores a body in the form in which the producer sent it. That form may be compressed,
// may be text in any encoding, or may consist of AMQP sections. The protocol packages and the
// console call [Portable] to get a body that they can read. Portable never fails: it returns a body
// that it cannot convert as raw bytes, so that the consumer is not blocked and the message is not
// lost.
package payload

import (
	"encoding/binary"

	"github.com/quorate/quorate/internal/payload/jms"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// The properties that Portable may add.
const (
	PropError   = "bodyConversionError" // the reason why the body is still compressed
	PropBlobURL = "remoteBlobUrl"       // the URL of a blob message's body
)

// Portable returns m with an uncompressed body, and with text as UTF-8 where that is possible. It
// returns m itself if nothing needs to change.
func Portable(m *message.Message) *message.Message {
	if !needsConversion(m) {
		return jms.Convert(m)
	}
	return convert(m, -1)
}

// Preview is like Portable, for a reader that shows only the first n bytes of a text or bytes
// message. It may stop inflating a large compressed body after that prefix.
func Preview(m *message.Message, n int) *message.Message {
	if !needsConversion(m) {
		return jms.Convert(m)
	}
	return convert(m, n)
}

func needsConversion(m *message.Message) bool {
	return m.Wire != nil && (m.Wire.Essential() || m.Wire.RawText) || m.Format == message.Text && m.Encoding == message.OpenWire && len(m.Body) > 0
}

// minPreview is the minimum number of bytes that Preview inflates, because map and stream bodies
// can only be decoded as a whole.
const minPreview = 1 << 20

func convert(m *message.Message, preview int) *message.Message {
	c, w := *m, message.Wire{}
	if m.Wire != nil {
		w, c.Wire = *m.Wire, nil
	}
	if w.Compressed {
		var err error
		if n := max(preview, minPreview); preview >= 0 && n < w.InflateLimit/2 {
			c.Body, err = wire.InflatePrefix(kind(m), m.Body, 2*n) // Java's modified UTF-8 takes up to twice as many bytes
		} else {
			c.Body, err = wire.Inflate(kind(m), m.Body, w.InflateLimit)
		}
		if err != nil {
			c.Format, c.Encoding, c.Body = message.Bytes, message.Canonical, m.Body
			return c.With(PropError, inflateErrorText(err))
		}
	}
	switch {
	case w.Blob:
		return c.With(PropBlobURL, w.BlobURL)
	case c.Format == message.Bytes:
		c.Encoding = message.Canonical
	case c.Format != message.Text:
	case w.RawText:
		c.Body, _ = wire.DecodeJavaText(c.Body)
	case len(c.Body) < 4 || int32(binary.BigEndian.Uint32(c.Body)) < 0:
		c.Body = nil // a null text
	default:
		c.Body, _ = wire.DecodeJavaText(c.Body[4:])
		c.Encoding = message.Canonical
	}
	return &c
}

func inflateErrorText(err error) string {
	return "the compressed body cannot be inflated within maxInflatedDataSize: " + err.Error()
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

// Inflated returns a copy of a compressed message, as if the sender had not compressed it. limit is
// the maximum inflated size in bytes.
func Inflated(m *message.Message, limit int) (*message.Message, error) {
	content, err := wire.Inflate(kind(m), m.Body, limit)
	if err != nil {
		return nil, err
	}
	c, w := *m, *m.Wire
	w.Compressed, w.InflateLimit, w.RawText = false, 0, SetContent(&c, content)
	c.Wire = &w
	return &c, nil
}
