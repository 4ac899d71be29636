package openwire

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unsafe"
)

// This file handles message bodies. The body of a bytes message is the raw bytes. The body of an
// object message is a serialized Java object, which is never inspected. For map and stream
// messages, see DecodeMap and DecodeStream.

// DecodeText returns the body of a text message as UTF-8, or nil if the text is null. The result
// may share memory with b.
func DecodeText(b []byte) ([]byte, error) {
	if len(b) == 0 {
		return nil, nil
	}
	c := coder{in: b}
	n := int32(0)
	if c.int(&n); n < 0 || c.err != nil {
		return nil, c.err
	}
	text := c.take(int(n))
	if err := c.finish("a text"); err != nil {
		return nil, err
	}
	return decodeUTF(text, false)
}

// AppendText appends the body of a text message.
func AppendText(b, text []byte) []byte {
	if isPlainBytes(text) {
		return AppendRawText(b, text)
	}
	at := len(b)
	b = appendUTF(append(b, 0, 0, 0, 0), unsafe.String(&text[0], len(text))) // the text may be too large to copy
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// Inflate decompresses the content of a message. It returns an error if the result exceeds limit
// bytes.
func Inflate(kind Type, content []byte, limit int) ([]byte, error) {
	var out bytes.Buffer
	if _, err := InflateTo(&out, kind, content, limit, false); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// InflateTo writes the result of Inflate to out, and returns its size. If prefix is set, a longer body
// is truncated to limit bytes.
func InflateTo(out io.Writer, kind Type, content []byte, limit int, prefix bool) (int, error) {
	want := -1
	if kind == TypeBytesMessage {
		// ActiveMQ compresses its whole buffer, which may be longer than the body. A length prefix
		// gives the size of the actual body.
		if len(content) < 4 {
			return 0, malformed("compressed bytes message has no length prefix")
		}
		want, content = int(int32(binary.BigEndian.Uint32(content))), content[4:]
		if prefix {
			want = min(want, limit)
		}
		if want < 0 || want > limit {
			return 0, tooBig("bytes in the uncompressed body", want, limit)
		}
	}
	var n int64
	r, err := zlib.NewReader(bytes.NewReader(content))
	switch {
	case err != nil:
	case want >= 0:
		n, err = io.CopyN(out, r, int64(want))
	case prefix:
		n, err = io.Copy(out, io.LimitReader(r, int64(limit)))
	default:
		n, err = io.Copy(out, io.LimitReader(r, int64(limit)+1))
	}
	if err != nil {
		return 0, fmt.Errorf("%w: compressed body: %w", ErrMalformed, err)
	}
	if int(n) > limit {
		return 0, tooBig("bytes in the uncompressed body", int(n), limit)
	}
	return int(n), nil
}

// Deflate compresses the content of a message in the format that clients use.
func Deflate(kind Type, content []byte) ([]byte, error) {
	var out bytes.Buffer
	if kind == TypeBytesMessage {
		out.Write(binary.BigEndian.AppendUint32(nil, uint32(len(content))))
	}
	w := zlib.NewWriter(&out)
	_, err := w.Write(content)
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, fmt.Errorf("compress a body: %w", err)
	}
	return out.Bytes(), nil
}
