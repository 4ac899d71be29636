package mqtt

import (
	"fmt"
	"io"
	"sync"

	"github.com/quorate/quorate/internal/base/limits"
)

const (
	smallBuffer = 512      // buffer size of a quiet connection
	largeBuffer = 16 << 10 // size of the pooled buffer of a busy connection
	chunk       = 16 << 10 // initial allocation for a large packet, which grows as bytes arrive
)

var buffers = sync.Pool{New: func() any { b := make([]byte, largeBuffer); return &b }}

// A Reader reads packets. The caller owns the returned packets.
type Reader struct {
	src     io.Reader
	version Version
	limit   int
	topic   string
	decoder decoder // of the current packet; a local variable would be allocated

	small               []byte
	large               *[]byte // nil while small is in use
	buf                 []byte
	from, to            int
	lastRead, fullReads int // size of the last read; consecutive reads that filled the buffer
}

// NewReader returns a reader for packets of at most limit bytes, excluding the fixed header. A
// CONNECT packet sets the protocol version for the packets that follow.
func NewReader(src io.Reader, limit int) *Reader {
	b := make([]byte, smallBuffer)
	return &Reader{src: src, limit: limit, version: V311, small: b, buf: b}
}

// Buffered returns the number of bytes that were read from the source but not yet decoded.
func (r *Reader) Buffered() int { return r.to - r.from }

// SetLimit sets the maximum size of subsequent packets.
func (r *Reader) SetLimit(n int) { r.limit = min(n, maxRemainingLength) }

// SetVersion sets the protocol version of subsequent packets.
func (r *Reader) SetVersion(v Version) { r.version = v }

// Read returns the next packet. [ErrMalformed], [ErrTooLarge] and [ErrVersion] indicate invalid
// input. Any other error comes from the source. Read returns [io.EOF] only between packets.
func (r *Reader) Read() (Packet, error) {
	first, n, err := r.header()
	if err != nil {
		return nil, err
	}
	p := newPacket(Type(first >> 4))
	if p == nil {
		return nil, fmt.Errorf("%w: unknown packet type %d", ErrMalformed, first>>4)
	}
	if n > r.limit {
		return nil, fmt.Errorf("%w: %s of %d bytes, at most %d are allowed", ErrTooLarge, p.Type(), n, r.limit)
	}
	r.decoder = decoder{size: n, version: r.version, lastTopic: &r.topic}
	d := &r.decoder
	defer func() { *d = decoder{} }() // an idle connection must not keep the packet
	if d.b, d.shared, err = r.body(n); err != nil {
		return nil, err
	}
	p.decode(d, first&0xf)
	if d.err == nil && len(d.b) > 0 {
		d.fail("%d bytes after the last field", len(d.b))
	}
	if d.err != nil {
		return nil, fmt.Errorf("%s: %w", p.Type(), d.err)
	}
	r.version = d.version
	return p, nil
}

// header reads the fixed header: the first byte and the Remaining Length.
func (r *Reader) header() (first byte, n int, err error) {
	if first, err = r.byte(); err != nil {
		return 0, 0, err
	}
	for shift := 0; shift < 28; shift += 7 {
		c, err := r.byte()
		if err != nil {
			return 0, 0, unexpectedEOF(err)
		}
		n |= int(c&0x7f) << shift
		if c < 0x80 {
			return first, n, nil
		}
	}
	return 0, 0, fmt.Errorf("%w: the Remaining Length is longer than four bytes [MQTT-2.2.3]", ErrMalformed)
}

// unexpectedEOF converts io.EOF within a packet to io.ErrUnexpectedEOF.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (r *Reader) byte() (byte, error) {
	if r.from == r.to {
		if err := r.fill(); err != nil {
			return 0, err
		}
	}
	r.from++
	return r.buf[r.from-1], nil
}

// fill reads into the empty buffer. It switches to a large pooled buffer while the connection is
// busy.
func (r *Reader) fill() error {
	switch {
	case r.large == nil && r.fullReads > 1:
		r.large = buffers.Get().(*[]byte)
		r.buf = *r.large
	case r.large != nil && r.lastRead < smallBuffer:
		buffers.Put(r.large)
		r.large, r.buf = nil, r.small
	}
	r.from, r.to = 0, 0
	for range 100 {
		n, err := r.src.Read(r.buf)
		if n > 0 {
			if r.to, r.lastRead = n, n; n == len(r.buf) {
				r.fullReads++
			} else {
				r.fullReads = 0
			}
			return nil
		}
		if err != nil {
			return err
		}
	}
	return io.ErrNoProgress
}

// body returns the n bytes after the fixed header. shared reports whether they point into the read
// buffer.
func (r *Reader) body(n int) (b []byte, shared bool, err error) {
	if n <= r.to-r.from {
		b = r.buf[r.from : r.from+n]
		r.from += n
		return b, true, nil
	}
	b = make([]byte, 0, min(n, chunk))
	b = append(b, r.buf[r.from:min(r.to, r.from+n)]...)
	r.from = r.to
	for len(b) < n {
		if len(b) == cap(b) {
			grown := make([]byte, len(b), limits.NextBuffer(len(b), n))
			copy(grown, b)
			b = grown
		}
		m, err := io.ReadFull(r.src, b[len(b):min(n, cap(b))])
		b = b[:len(b)+m]
		if err != nil {
			return nil, false, unexpectedEOF(err)
		}
	}
	return b, false, nil
}

// Close returns the large buffer to the pool.
func (r *Reader) Close() {
	if r.large != nil {
		buffers.Put(r.large)
		r.large, r.buf, r.from, r.to = nil, nil, 0, 0
	}
}
