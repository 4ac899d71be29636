package wire

import (
	"fmt"
	"io"
	"sync"
)

const (
	smallBuffer = 512      // of a connection on which little comes
	largeBuffer = 16 << 10 // lent while much does
	chunk       = 64 << 10 // a large packet gets memory as it arrives, beginning with this
)

var buffers = sync.Pool{New: func() any { b := make([]byte, largeBuffer); return &b }}

// A Reader reads packets. What it returns is the caller's.
type Reader struct {
	src     io.Reader
	version Version
	limit   int
	topic   string

	small               []byte
	large               *[]byte // nil: small is in use
	buf                 []byte
	from, to            int
	lastRead, fullReads int // bytes that the last read brought; reads in a row that filled the buffer
}

// NewReader returns a reader for packets of at most limit bytes behind the fixed header. A CONNECT sets the version of what follows it.
func NewReader(src io.Reader, limit int) *Reader {
	b := make([]byte, smallBuffer)
	return &Reader{src: src, limit: limit, version: V311, small: b, buf: b}
}

// SetLimit bounds the packets that follow.
func (r *Reader) SetLimit(n int) { r.limit = min(n, maxRemainingLength) }

// SetVersion says what the packets that follow are in.
func (r *Reader) SetVersion(v Version) { r.version = v }

// Version returns what packets are read in.
func (r *Reader) Version() Version { return r.version }

// Buffered returns how many bytes were read from the source and are not handed out.
func (r *Reader) Buffered() int { return r.to - r.from }

// Read returns the next packet. An error that is [ErrMalformed], [ErrTooLarge] or [ErrVersion] is about what was sent,
// others are those of the source; [io.EOF] comes between two packets.
func (r *Reader) Read() (Packet, error) {
	first, n, err := r.header()
	if err != nil {
		return nil, err
	}
	p := newPacket(Type(first >> 4))
	if p == nil {
		return nil, fmt.Errorf("%w: type %d", ErrMalformed, first>>4)
	}
	if n > r.limit {
		return nil, fmt.Errorf("%w: %s of %d bytes, at most %d are allowed", ErrTooLarge, p.Type(), n, r.limit)
	}
	d := decoder{version: r.version, lastTopic: &r.topic}
	if d.b, d.shared, err = r.body(n); err != nil {
		return nil, err
	}
	p.decode(&d, first&0xf)
	if d.err == nil && len(d.b) > 0 {
		d.fail("%d bytes left over", len(d.b))
	}
	if d.err != nil {
		return nil, fmt.Errorf("%s: %w", p.Type(), d.err)
	}
	r.version = d.version
	return p, nil
}

// header reads the first byte and the length of the rest.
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
	return 0, 0, fmt.Errorf("%w: a length of more than four bytes [MQTT-2.2.3]", ErrMalformed)
}

// inside is the error of a source that ends within a packet.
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

// fill reads into the empty buffer. A connection that brings much has a larger one meanwhile.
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

// rest returns the n bytes of a packet behind its header: shared ones, if they are in the buffer.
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
			grown := make([]byte, len(b), min(n, 2*len(b)))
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

// Close gives back what is lent.
func (r *Reader) Close() {
	if r.large != nil {
		buffers.Put(r.large)
		r.large, r.buf, r.from, r.to = nil, nil, 0, 0
	}
}
