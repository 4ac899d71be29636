package openwire

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/quorate/quorate/internal/base/limits"
)

const (
	minBuffer        = 512      // buffer size of an idle connection
	maxBuffer        = 64 << 10 // buffer size of a busy connection
	shrinkAfterReads = 64       // consecutive small reads before the buffer is halved
)

// A Reader decodes the commands of a connection. It is not safe for concurrent use.
type Reader struct {
	src    io.Reader
	limits Limits
	c      coder

	buf        []byte // buf[pos:end] holds input that is not yet decoded
	pos, end   int
	full       bool // the last read filled buf
	smallReads int  // consecutive reads that filled at most a quarter of buf
	total      int  // bytes read so far of the frame
	objects    int  // structures in the last command
	oversized  oversizedFrame
}

// NewReader returns a Reader with the Default limits that is ready for the initial WireFormatInfo.
// The buffer is allocated on the first read.
func NewReader(src io.Reader) *Reader {
	r := &Reader{src: src, limits: Default()}
	r.Use(Options{Version: 1})
	return r
}

// Use sets the negotiated options. They apply from the next command.
func (r *Reader) Use(o Options) {
	r.c = coder{Options: o}
	if o.SizePrefixDisabled {
		r.c.readMore = r.readMore
	}
}

// SetLimits replaces the limits, from the next command on.
func (r *Reader) SetLimits(l Limits) { r.limits = l }

// Buffered returns the number of bytes that were received but not yet decoded.
func (r *Reader) Buffered() int { return r.end - r.pos }

// Wait blocks until the first byte of the next command has arrived. Its errors are those of Read.
func (r *Reader) Wait() error { return r.fill(1) }

// Read returns the next command. The caller owns the command, except for its IDs and destinations.
// Later commands may share those, so they must not be modified.
//
// Read returns io.EOF if the stream ends between commands, and io.ErrUnexpectedEOF if it ends
// within a command. After ErrMalformed or ErrTooBig, the stream cannot be read any further. Other
// errors come from the source.
func (r *Reader) Read() (Data, error) {
	c := &r.c
	c.in, c.pos, c.ownsInput, c.err = nil, 0, false, nil
	c.objects, c.depth, c.reused, r.total = r.limits.Objects, 0, 0, 0
	if !c.SizePrefixDisabled {
		if err := r.readFrame(); err != nil {
			return nil, err
		}
	} else if err := r.fill(1); err != nil {
		return nil, err
	}
	d, err := c.command()
	c.in, r.objects = nil, r.limits.Objects-c.objects
	if r.oversized.size > 0 {
		return r.endOversized(d, err)
	}
	return d, err
}

// Size estimates the bytes that the last command keeps in memory, beyond those of a usual command without text.
func (r *Reader) Size() int {
	const usual, object = 8, 32 // structures in a command, and the bytes of one
	return r.total + r.c.reused + max(r.objects-usual, 0)*object
}

// CachedText returns the bytes of the ids and destinations in the marshalling cache.
func (r *Reader) CachedText() int { return r.c.cacheText }

// Decode decodes one command without a size prefix, using the options o, the limits l and an empty
// cache.
func Decode(frame []byte, o Options, l Limits) (Data, error) {
	c := coder{Options: o, in: frame, objects: l.Objects}
	return c.command()
}

// command decodes one command from c.in, or from the input that c.readMore supplies.
func (c *coder) command() (Data, error) {
	t := TypeNull
	c.byte((*uint8)(&t))
	if c.Tight {
		c.readBits()
	}
	d := c.newData(t)
	if d != nil {
		d.fields(c)
	}
	if c.err == nil && c.remaining() > 0 {
		c.fail(malformed("%d extra bytes after the last field", c.remaining()))
	}
	if c.err != nil {
		return nil, fmt.Errorf("read %v: %w", t, c.err)
	}
	return d, nil
}

// readFrame reads the next frame and makes it the coder's input.
func (r *Reader) readFrame() error {
	if err := r.fill(4); err != nil {
		return err
	}
	size := int(int32(binary.BigEndian.Uint32(r.buf[r.pos:])))
	r.pos += 4
	if size < 1 {
		return malformed("invalid frame size %d", size)
	}
	if size > r.limits.Frame {
		if !r.limits.Excess {
			return tooBig("bytes announced", size, r.limits.Frame)
		}
		r.beginOversized(size)
		return nil
	}
	var err error
	r.total = size
	r.c.in, r.c.ownsInput, err = r.take(size)
	return unexpectedEOF(err)
}

// readMore returns the next n bytes of a frame that is read in pieces.
func (r *Reader) readMore(n int) []byte {
	if r.total += n; r.total > r.limits.Frame {
		r.c.fail(tooBig("bytes", r.total, r.limits.Frame))
		return nil
	}
	b, owned, err := r.take(n)
	if err != nil {
		r.c.fail(unexpectedEOF(err))
	}
	r.c.ownsInput = owned
	return b
}

// unexpectedEOF converts io.EOF within a frame to io.ErrUnexpectedEOF.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// take returns the next n bytes. Up to maxBuffer bytes are returned from the buffer, and are valid
// until the next call. A larger result has its own memory, which grows as the bytes arrive.
func (r *Reader) take(n int) (b []byte, own bool, err error) {
	if n <= maxBuffer {
		if err := r.fill(n); err != nil {
			return nil, false, err
		}
		r.pos += n
		return r.buf[r.pos-n : r.pos], false, nil
	}
	b = append(make([]byte, 0, max(r.end-r.pos, maxBuffer/4)), r.buf[r.pos:r.end]...)
	r.pos = r.end
	for len(b) < n {
		if len(b) == cap(b) {
			grown := make([]byte, len(b), limits.NextBuffer(len(b), n))
			copy(grown, b)
			b = grown
		}
		k, err := io.ReadAtLeast(r.src, b[len(b):cap(b)], 1)
		if err != nil {
			return nil, false, err
		}
		b = b[:len(b)+k]
	}
	return b, true, nil
}

// fill ensures that n bytes are buffered. n must not exceed maxBuffer.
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

// resize adapts the buffer to the traffic. The buffer doubles after a read that filled it, and
// halves after a series of small reads.
func (r *Reader) resize() {
	size := len(r.buf)
	switch {
	case size == 0:
		size = minBuffer
	case r.full && size < maxBuffer:
		size *= 2
	case r.smallReads >= shrinkAfterReads && size > minBuffer && r.end < size/2:
		size /= 2
	default:
		return
	}
	buf := make([]byte, size)
	copy(buf, r.buf[:r.end])
	r.buf, r.full, r.smallReads = buf, false, 0
}
