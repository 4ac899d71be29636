package amqp

import (
	"encoding/binary"
	"fmt"
	"io"
)

const (
	initialBuffer    = 512      // buffer size of an idle connection, in bytes
	busyBuffer       = 64 << 10 // buffer size of a busy connection, unless a frame is larger
	shrinkAfterReads = 64       // consecutive reads of at most a quarter of the buffer before it is halved
)

// A Reader reads frames from a connection. It is not safe for concurrent use.
type Reader struct {
	src   io.Reader
	limit int

	buf        []byte // buf[pos:end] has been read from src but not consumed
	pos, end   int
	full       bool // the last read filled buf
	smallReads int  // consecutive reads that left most of buf unused
}

// NewReader returns a Reader with a frame size limit of MinMaxFrameSize. The buffer is allocated on
// the first read.
func NewReader(src io.Reader) *Reader { return &Reader{src: src, limit: MinMaxFrameSize} }

// SetLimit sets the frame size limit in bytes, starting with the next frame.
func (r *Reader) SetLimit(bytes uint32) { r.limit = int(bytes) }

// Protocol reads a protocol header and returns its eight bytes without validating them. The caller
// compares them with ProtocolAMQP and ProtocolSASL.
func (r *Reader) Protocol() (string, error) {
	if err := r.fill(8); err != nil {
		return "", err
	}
	r.pos += 8
	return string(r.buf[r.pos-8 : r.pos]), nil
}

// Buffered returns the number of bytes that have been received but not yet returned as frames.
func (r *Reader) Buffered() int { return r.end - r.pos }

// Read returns the next frame. The caller owns the frame, except for its payload.
//
// Read returns io.EOF if the stream ends between frames, and io.ErrUnexpectedEOF if it ends within
// a frame. After ErrMalformed or ErrTooBig, no further frames can be read. Any other error comes
// from the underlying reader.
func (r *Reader) Read() (Frame, error) {
	if err := r.fill(frameHeader); err != nil {
		return Frame{}, err
	}
	h := r.buf[r.pos:]
	size, offset, kind := binary.BigEndian.Uint32(h), 4*int(h[4]), h[5]
	switch {
	case uint64(size) > uint64(r.limit):
		return Frame{}, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooBig, size, r.limit)
	case offset < frameHeader || offset > int(size):
		return Frame{}, malformed("a frame of %d bytes has the invalid data offset %d", size, offset)
	case kind != frameAMQP && kind != frameSASL:
		return Frame{}, malformed("unknown frame type %d, expected %d or %d", kind, frameAMQP, frameSASL)
	}
	f := Frame{SASL: kind == frameSASL, Channel: binary.BigEndian.Uint16(h[6:])}
	if err := r.fill(int(size)); err != nil {
		return Frame{}, err
	}
	body := r.buf[r.pos+offset : r.pos+int(size)]
	r.pos += int(size)
	var err error
	if len(body) > 0 {
		f.Body, f.Payload, err = decodePerformative(body)
	}
	return f, err
}

// decodePerformative decodes the composite at the start of a frame body, and also returns the
// payload that follows.
func decodePerformative(b []byte) (Composite, []byte, error) {
	d := newDecoder(b, false)
	x, ok := d.value().(Composite)
	if d.problem == "" && !ok {
		d.fail("the frame body is not a performative")
	}
	if d.problem == "" && len(d.in) > 0 && x.Type() != TypeTransfer {
		d.fail("%v: %d unexpected bytes after the performative", x.Type(), len(d.in))
	}
	if err := d.err(); err != nil {
		return nil, nil, err
	}
	return x, d.in, nil
}

// fill reads until n bytes are buffered. The buffer grows with the bytes received, not with n.
func (r *Reader) fill(n int) error {
	for r.end-r.pos < n {
		r.end = copy(r.buf, r.buf[r.pos:r.end])
		r.pos = 0
		r.resize()
		k, err := io.ReadAtLeast(r.src, r.buf[r.end:], 1)
		r.end += k
		if err == io.EOF && r.end > 0 {
			return io.ErrUnexpectedEOF
		} else if err != nil {
			return err
		}
		if r.full = r.end == len(r.buf); k > len(r.buf)/4 {
			r.smallReads = 0
		} else {
			r.smallReads++
		}
	}
	return nil
}

// resize adapts the buffer to the traffic. The buffer doubles when a frame or a read has filled it,
// and halves after a series of small reads.
func (r *Reader) resize() {
	size := len(r.buf)
	switch {
	case size == 0:
		size = initialBuffer
	case r.end == size, r.full && size < busyBuffer:
		size *= 2
	case r.smallReads >= shrinkAfterReads && size > initialBuffer && r.end < size/2:
		size /= 2
		r.smallReads = 0
	default:
		return
	}
	buf := make([]byte, size)
	copy(buf, r.buf[:r.end])
	r.buf, r.full = buf, false
}
