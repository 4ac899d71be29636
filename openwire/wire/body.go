package wire

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// The bodies of messages. That of a bytes message is its bytes, that of an object
// message a serialized object, into which nobody looks. For maps and streams see
// DecodeMap and DecodeStream.

// DecodeText returns the body of a text message as UTF-8. It is nil for a null
// text, and may be a part of b.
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
	b = appendUTF(append(b, 0, 0, 0, 0), string(text))
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// Inflate returns the content of a compressed message as it would be without the
// compression. More than limit bytes are refused.
func Inflate(kind Type, content []byte, limit int) ([]byte, error) {
	return inflate(kind, content, limit, false)
}

// InflatePrefix is Inflate that returns the first n bytes of a longer body.
func InflatePrefix(kind Type, content []byte, n int) ([]byte, error) {
	return inflate(kind, content, n, true)
}

func inflate(kind Type, content []byte, limit int, prefix bool) ([]byte, error) {
	want := -1
	if kind == TypeBytesMessage {
		// ActiveMQ compresses its whole buffer. Only so many bytes belong to the body.
		if len(content) < 4 {
			return nil, malformed("compressed bytes without their length")
		}
		want, content = int(int32(binary.BigEndian.Uint32(content))), content[4:]
		if prefix {
			want = min(want, limit)
		}
		if want < 0 || want > limit {
			return nil, tooBig("bytes of an uncompressed body", want, limit)
		}
	}
	r, err := zlib.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, fmt.Errorf("%w: compressed body: %w", ErrMalformed, err)
	}
	var out bytes.Buffer
	if want >= 0 {
		_, err = io.CopyN(&out, r, int64(want))
	} else {
		_, err = io.Copy(&out, io.LimitReader(r, int64(limit)+1))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: compressed body: %w", ErrMalformed, err)
	}
	if prefix {
		out.Truncate(min(out.Len(), limit))
	}
	if out.Len() > limit {
		return nil, tooBig("bytes of an uncompressed body", out.Len(), limit)
	}
	return out.Bytes(), nil
}

// Deflate returns the content of a message as a client that compresses sends it.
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
