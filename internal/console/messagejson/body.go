package messagejson

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// A Body is a message body. One field has the content, but a text that is not UTF-8 has both Text and Base64.
type Body struct {
	Kind       string `json:"kind"` // text, bytes, map, stream, object or none
	Text       string `json:"text,omitzero"`
	Map        Values `json:"map,omitzero"`
	List       List   `json:"list,omitzero"`
	Base64     []byte `json:"base64,omitempty"`
	Deflated   []byte `json:"deflated,omitempty"` // a compressed body that cannot be inflated
	Blob       *Blob  `json:"blob,omitzero"`
	Null       bool   `json:"null,omitzero"`       // an absent text is null, and not empty
	Compressed bool   `json:"compressed,omitzero"` // OpenWire consumers receive the content compressed
	Cut        bool   `json:"cut,omitzero"`        // the content is incomplete
}

// A Blob refers to a body outside the broker.
type Blob struct {
	URL             string `json:"url"`
	MimeType        string `json:"mimeType,omitzero"`
	DeletedByBroker bool   `json:"deletedByBroker,omitzero"`
}

var kinds = [...]string{message.Plain: "none", message.Text: "text", message.Bytes: "bytes", message.Map: "map", message.Stream: "stream", message.Object: "object"}

// uncompressed returns m in its JMS form with an inflated body. If the body cannot be inflated, it returns m and false.
func uncompressed(m *message.Message) (_ *message.Message, whole bool) {
	if m.Wire == nil || !m.Wire.Compressed {
		return jms.Convert(m), true
	}
	content, err := payload.Inflate(m)
	if err != nil {
		return m, false
	}
	c, w := *m, *m.Wire
	w.Compressed, w.RawText, c.Wire = false, payload.SetContent(&c, content), &w
	return &c, true
}

// Above these sizes, a body is written in the form that a request can hold.
const (
	longText   = 1 << 20                 // bytes
	manyValues = model.MaxJSONValues / 4 // of a map or stream; a value with its type counts twice
)

// readable returns the body of an uncompressed message.
func readable(m *message.Message) Body {
	shown := payload.Portable(m)
	read := model.Read(shown)
	b := Body{Kind: read.Kind, Text: read.Text, Map: read.Map, List: read.List, Blob: blobOf(m)}
	if len(read.Raw) > longText && (!utf8.Valid(read.Raw) || escapeBytes(read.Text) > len(read.Raw)/3) {
		b.Text = ""
	}
	if len(read.Raw) == 0 || countValues(read.Map)+countValues(read.List) > manyValues {
		b.Map, b.List = nil, nil
	}
	if decoded := b.Map != nil || b.List != nil; !decoded && lacksBytes(b.Text, read.Raw) {
		b.Base64 = read.Raw
	}
	b.Null = shown.Format == message.Text && shown.Encoding == message.OpenWire && len(shown.Body) == 0
	return b
}

// blobOf returns the reference of a blob message, or nil.
func blobOf(m *message.Message) *Blob {
	if w := m.Wire; w != nil && w.Blob {
		return &Blob{w.BlobURL, w.MimeType, w.DeletedByBroker}
	}
	return nil
}

// lacksBytes reports whether the text of a body is missing, or has replaced some bytes.
func lacksBytes(text string, raw []byte) bool {
	return len(raw) > 0 && (text == "" || !utf8.Valid(raw))
}

// escapeBytes returns an upper bound for the bytes that JSON's escapes add to a text.
func escapeBytes(text string) (n int) {
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"', c == '\\', c == '\n', c == '\r', c == '\t':
			n++
		case c < ' ':
			n += len(`u0000`)
		}
	}
	return n
}

// cutBody returns the start of a body that is longer than limit. It copies that part, so that the rest can be freed.
func cutBody(read model.Body, limit int) Body {
	b := Body{Kind: read.Kind, Text: strings.Clone(truncate(read.Text, limit)), Cut: true}
	if lacksBytes(read.Text, read.Raw) {
		b.Base64 = bytes.Clone(read.Raw[:limit])
	}
	return b
}

// truncate shortens text to at most limit bytes without splitting a UTF-8 sequence.
func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit]
}

func validText(raw []byte) string { return strings.ToValidUTF8(string(raw), "\uFFFD") }

// exactContent returns the OpenWire content of an uncompressed message, or nil if its readable body b reproduces it.
func exactContent(m *message.Message, b *Body) []byte {
	switch {
	case m.Wire != nil && m.Wire.RawText:
		return wire.AppendRawText(nil, m.Body)
	case m.Encoding != message.OpenWire, m.Format == message.Object, len(m.Body) == 0, b.reproduces(m):
		return nil
	}
	return m.Body
}

// reproduces reports whether b decodes to the body of m.
func (b *Body) reproduces(m *message.Message) bool {
	var c message.Message
	return b.setContent(&c) == nil && c.Format == m.Format && c.Encoding == m.Encoding && bytes.Equal(c.Body, m.Body)
}

// decode sets the body of m, and the fields of w that describe it. exact is Exact.Content.
func (b *Body) decode(m *message.Message, w *message.Wire, exact []byte) (err error) {
	if b.Cut {
		return errors.New(`the body is incomplete ("cut"): export the message, or request it with whole=true`)
	}
	if err := b.setContent(m); err != nil {
		return err
	}
	if exact != nil {
		sent := &message.Message{Format: m.Format}
		sent.Wire = &message.Wire{RawText: payload.SetContent(sent, exact)}
		if shown := readable(sent); shown.reproduces(m) {
			m.Body, m.Encoding, w.RawText = sent.Body, sent.Encoding, sent.Wire.RawText
		}
	}
	if b.Blob != nil {
		w.Blob, w.BlobURL, w.MimeType, w.DeletedByBroker = true, b.Blob.URL, b.Blob.MimeType, b.Blob.DeletedByBroker
	}
	switch {
	case len(b.Deflated) > 0:
		m.Body = b.Deflated
	case !b.Compressed || m.Encoding == message.OpenWire && len(m.Body) == 0:
		return nil
	case m.Format == message.Text && m.Encoding == message.Canonical && !w.RawText && !utf8.Valid(m.Body):
		return nil // Java's encoding would replace the invalid bytes
	default:
		m.Body, err = payload.Deflate(m, w.RawText)
	}
	m.Encoding, w.Compressed, w.RawText = message.OpenWire, true, false
	return err
}

// setContent sets the format and the uncompressed body of m.
func (b *Body) setContent(m *message.Message) (err error) {
	if m.Format, err = b.format(); err != nil {
		return err
	}
	m.Body, m.Encoding = b.Base64, message.OpenWire
	switch {
	case b.Map != nil:
		m.Body, err = wire.AppendMap(nil, jms.ToOpenWire([]message.Property(b.Map)).([]wire.Property))
	case b.List != nil:
		m.Body, err = wire.AppendStream(nil, jms.ToOpenWire([]any(b.List)).([]any))
	case m.Format == message.Text, m.Format == message.Bytes:
		m.Body, err = b.bytes()
		if null := b.Null && m.Format == message.Text && len(m.Body) == 0; !null {
			m.Encoding = message.Canonical
		}
	}
	return err
}

// bytes returns the content of a text or bytes message.
func (b *Body) bytes() ([]byte, error) {
	switch {
	case len(b.Base64) == 0:
		return []byte(b.Text), nil
	case b.Text == "", b.Text == validText(b.Base64):
		return b.Base64, nil
	case !utf8.Valid(b.Base64) && !strings.ContainsRune(b.Text, utf8.RuneError): // only an edit removes all replacements
		return []byte(b.Text), nil
	}
	return nil, errors.New(`"text" and "base64" differ: keep only the one that you have changed`)
}

// format returns the format of the body, and checks that its content suits that format. Without a kind, the content decides.
func (b *Body) format() (message.Format, error) {
	contents := [...]struct {
		field   string
		present bool
		formats []message.Format
	}{
		{"text", b.Text != "", []message.Format{message.Text, message.Bytes}},
		{"map", b.Map != nil, []message.Format{message.Map}},
		{"list", b.List != nil, []message.Format{message.Stream}},
		{"blob", b.Blob != nil, []message.Format{message.Plain}},
	}
	format := message.Format(max(slices.Index(kinds[:], b.Kind), 0))
	known := kinds[format] == b.Kind
	if !known && b.Kind != "" {
		return 0, fmt.Errorf("the body has the kind %.40q: expected one of %s", b.Kind, strings.Join(kinds[:], ", "))
	}
	for _, c := range contents {
		if c.present && !known {
			format, known = c.formats[0], true
		}
		if c.present && !slices.Contains(c.formats, format) {
			return 0, fmt.Errorf(`a body of the kind %q cannot have the field %q: remove the field, or set "kind" to %q`, kinds[format], c.field, kinds[c.formats[0]])
		}
	}
	decoded := b.Map != nil || b.List != nil
	switch {
	case len(b.Base64) > 0 && decoded:
		return 0, errors.New(`the body has both values and "base64": keep only one of them`)
	case len(b.Deflated) > 0 && (decoded || b.Text != "" || len(b.Base64) > 0):
		return 0, errors.New(`the body has both "deflated" and other content: keep only one of them`)
	case len(b.Base64) > 0 && !known:
		return message.Bytes, nil
	}
	return format, nil
}
