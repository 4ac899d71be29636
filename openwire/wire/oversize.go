package wire

import "io"

// A message longer than the limit must not end the connection: a client with the failover
// transport would send it again on the next one, for ever. So its frame is read in pieces, of
// which body and properties are dropped as they come. What is left says whose
// message it was, and keeps the cache of structures as the peer has it.
type oversizedFrame struct {
	size      int // of the frame; 0: it is within the limit
	remaining int // of it that was not read yet
}

// readExcess has the command that follows read in pieces.
func (r *Reader) beginOversized(size int) {
	r.oversized = oversizedFrame{size, size}
	r.c.readMore, r.c.drop = r.readPiece, r.dropPiece
}

// endExcess ends that. Other commands than messages have nothing to drop that they could do
// without.
func (r *Reader) endOversized(d Data, err error) (Data, error) {
	e := r.oversized
	r.oversized, r.c.readMore, r.c.drop = oversizedFrame{}, nil, nil
	if err != nil {
		return nil, err
	}
	m, ok := d.(*Message)
	switch {
	case e.remaining > 0:
		return nil, malformed("%d bytes more than the fields of a %v need", e.remaining, d.Type())
	case !ok:
		return nil, tooBig("bytes", e.size, r.limits.Frame)
	}
	m.Excess = e.size
	return m, nil
}

// within reports whether the frame has n bytes more, and counts them as read.
func (r *Reader) consume(n int) bool {
	if n < 0 || n > r.oversized.remaining {
		r.c.fail(malformed("%d bytes wanted, %d left", n, r.oversized.remaining))
		return false
	}
	r.oversized.remaining -= n
	return true
}

// readPiece returns the next n bytes.
func (r *Reader) readPiece(n int) []byte {
	if !r.consume(n) {
		return nil
	}
	return r.readMore(n)
}

// dropPiece reads n bytes and forgets them.
func (r *Reader) dropPiece(n int) {
	if !r.consume(n) {
		return
	}
	buffered := min(n, r.end-r.pos)
	r.pos += buffered
	if _, err := io.CopyN(io.Discard, r.src, int64(n-buffered)); err != nil {
		r.c.fail(unexpectedEOF(err))
	}
}
