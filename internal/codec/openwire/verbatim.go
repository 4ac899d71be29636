package openwire

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"
)

// ActiveMQ forwards bodies and properties without decoding them, and its C++ client writes the
// bytes of a string unconverted. The functions in this file preserve the bytes that decoding and
// re-encoding would change.

// DecodeProperties is like DecodeMap, but also returns the original encoding of each property that
// AppendMap would encode differently. Most messages have no such property.
func DecodeProperties(b []byte) (all []Property, verbatim string, err error) {
	return decodeEntries(b, Default().Objects, true)
}

// keepVerbatim records the property that was read from c.in[from:] if it encodes differently.
func (c *coder) keepVerbatim(p Property, from int) {
	if read := c.in[from:c.pos]; c.err == nil && !bytes.Equal(encodeProperty(p), read) {
		c.out = append(c.out, read...)
	}
}

func encodeProperty(p Property) []byte {
	c := coder{writing: true}
	c.writeName(p.Name)
	c.writeValue(p.Value)
	return c.out
}

// AppendProperties is like AppendMap, for properties from DecodeProperties. A property whose name
// and value are unchanged is written with its original bytes.
func AppendProperties(b []byte, all []Property, verbatim string) ([]byte, error) {
	if verbatim == "" {
		return AppendMap(b, all)
	}
	originals := map[string][]string{} // keyed by the canonical encoding
	for r := (coder{in: []byte(verbatim), objects: Default().Objects, lenient: true}); r.remaining() > 0; {
		from := r.pos
		p := r.readProperty()
		if r.err != nil {
			return b, r.err
		}
		key := string(encodeProperty(p))
		originals[key] = append(originals[key], verbatim[from:r.pos])
	}
	c := coder{writing: true, out: binary.BigEndian.AppendUint32(b, uint32(len(all)))}
	for _, p := range all {
		key := string(encodeProperty(p))
		if same := originals[key]; len(same) > 0 {
			c.out, originals[key] = append(c.out, same[0]...), same[1:]
			continue
		}
		c.writeName(p.Name)
		c.writeValue(p.Value)
	}
	return c.written(b)
}

// TextBytes returns the bytes after the length prefix of a text body. It returns false if the
// prefix does not match their length.
func TextBytes(content []byte) ([]byte, bool) {
	if len(content) < 4 {
		return nil, false
	}
	return content[4:], int(binary.BigEndian.Uint32(content)) == len(content)-4
}

// DecodeJavaText converts the result of TextBytes to UTF-8, and reports whether AppendText would
// restore the original bytes. If b is not modified UTF-8, it is returned unchanged.
func DecodeJavaText(b []byte) (text []byte, exact bool) {
	if SameInJava(b) {
		return b, true
	}
	text, err := decodeUTF(b, false)
	if err != nil {
		return b, false
	}
	return text, bytes.Equal(appendUTF(make([]byte, 0, len(b)), string(text)), b)
}

// SameInJava reports whether b is the same text in UTF-8 and in Java's modified UTF-8.
func SameInJava(b []byte) bool {
	return isPlainBytes(b) || utf8.Valid(b) && !slices.ContainsFunc(b, func(c byte) bool { return c == 0 || c >= 0xf0 })
}

// FromJavaText returns the text of DecodeJavaText. It allocates at most len(b) bytes.
func FromJavaText(b []byte) []byte {
	if text, err := decodeUTF(b, false); err == nil {
		return text
	}
	return b
}

// AppendRawText appends the body of a text message whose bytes must not be converted.
func AppendRawText(b, text []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(text))), text...)
}
