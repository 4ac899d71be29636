package stomp

import (
	"bytes"

	"github.com/quorate/quorate/internal/base/limits"
)

// readBody reads a body of the given size, or up to the NUL if size is -1.
func (r *Reader) readBody(f *Frame, size int) (err error) {
	if size < 0 {
		f.Body, err = r.readToNUL(r.bodyLimit(len(r.head)))
		return err
	}
	if f.Body, err = r.readCounted(size); err != nil {
		return err
	}
	if err := r.ensureBuffered(); err != nil {
		return err
	}
	if c := r.buf[r.pos]; c != 0 {
		return malformed("a body of content-length %d is followed by %q instead of NUL", size, c)
	}
	r.pos++
	return nil
}

// readCounted reads n bytes. Above bodyChunk, the allocation grows as the bytes arrive.
func (r *Reader) readCounted(n int) ([]byte, error) {
	if n == 0 {
		return nil, nil
	}
	if buffered := r.buf[r.pos:r.end]; n <= len(buffered) {
		r.pos += n
		return append([]byte(nil), buffered[:n]...)[:n:n], nil // unlike make, append does not clear the memory first
	}
	body := make([]byte, 0, min(n, bodyChunk))
	for len(body) < n {
		if len(body) == cap(body) {
			grown := make([]byte, len(body), limits.NextBuffer(len(body), n))
			copy(grown, body)
			body = grown
		}
		if r.pos == r.end && cap(body)-len(body) >= len(r.buf) && len(r.buf) > 0 {
			// The buffer is empty, so read a large body directly.
			k, err := r.src.Read(body[len(body):cap(body)])
			body = body[:len(body)+k]
			if k == 0 && err != nil {
				return nil, err
			}
			continue
		}
		if err := r.ensureBuffered(); err != nil {
			return nil, err
		}
		k := min(cap(body)-len(body), r.end-r.pos)
		body = append(body, r.buf[r.pos:r.pos+k]...)
		r.pos += k
	}
	return body, nil
}

// readToNUL reads a body that has no content-length header.
func (r *Reader) readToNUL(limit int) ([]byte, error) {
	var body []byte
	for {
		if err := r.ensureBuffered(); err != nil {
			return nil, err
		}
		part := r.buf[r.pos:r.end]
		i := bytes.IndexByte(part, 0)
		if i >= 0 {
			part = part[:i]
		}
		if len(body)+len(part) > limit {
			return nil, tooBig("the body size in bytes", limit)
		}
		body = append(body, part...)
		r.pos += len(part)
		if i >= 0 {
			r.pos++
			return body, nil
		}
	}
}

// readLine reads a line and returns it without the LF. The line is valid until the next read. NUL
// is not allowed in a command or header.
func (r *Reader) readLine(limit int, subject string) ([]byte, error) {
	r.line = r.line[:0]
	for {
		part := r.buf[r.pos:r.end]
		i := bytes.IndexByte(part, '\n')
		if i >= 0 {
			part = part[:i]
		}
		// Report the first error in the stream, regardless of how the stream is split into reads.
		if nul := bytes.IndexByte(part, 0); nul >= 0 && len(r.line)+nul <= limit {
			return nil, malformed("NUL in a %s", subject)
		}
		if len(r.line)+len(part) > limit {
			return nil, tooBig("the size in bytes of a "+subject, limit)
		}
		r.pos += len(part)
		if i >= 0 {
			r.pos++
			if len(r.line) == 0 {
				return part, nil
			}
			r.line = append(r.line, part...)
			return r.line, nil
		}
		r.line = append(r.line, part...)
		if err := r.fill(); err != nil {
			return nil, err
		}
	}
}

// ensureBuffered makes sure that at least one byte is buffered.
func (r *Reader) ensureBuffered() error {
	if r.pos < r.end {
		return nil
	}
	return r.fill()
}

// fill reads once from the source into the empty buffer. The buffer doubles when a read fills it,
// and halves after a series of small reads.
func (r *Reader) fill() error {
	r.pos, r.end = 0, 0
	if len(r.buf) == 0 {
		r.buf = make([]byte, minBuffer)
	}
	for range 100 {
		n, err := r.src.Read(r.buf)
		if n > 0 {
			r.end = n
			r.adapt(n)
			return nil
		}
		if err != nil {
			return err
		}
	}
	return malformed("the source returns neither data nor an error")
}

func (r *Reader) adapt(n int) {
	switch size := len(r.buf); {
	case n == size && size < maxBuffer:
		grown := make([]byte, 2*size)
		copy(grown, r.buf[:n])
		r.buf, r.smallReads = grown, 0
	case n <= size/4 && size > minBuffer:
		if r.smallReads++; r.smallReads == shrinkAfterReads {
			r.buf, r.smallReads = append(make([]byte, 0, size/2), r.buf[:n]...)[:size/2], 0
		}
	default:
		r.smallReads = 0
	}
}

// shrink frees the scratch space that unusually large headers needed.
func (r *Reader) shrink() {
	if cap(r.line) > keptScratch {
		r.line = nil
	}
	if cap(r.head) > keptScratch {
		r.head = nil
	}
	if cap(r.spans) > keptHeaders {
		r.spans = nil
	}
}
