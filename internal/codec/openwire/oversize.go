package openwire

import "io"

// An oversizedFrame is the state of a frame that exceeds the size limit. An oversized message must
// not close the connection, because a client with the failover transport would resend it forever.
// The frame is therefore read in pieces, and the body and properties are discarded. The remaining
// fields identify the message and keep the marshalling cache in sync with the peer.
type oversizedFrame struct {
	size      int // frame size; 0 if the frame is within the limit
	remaining int // unread bytes of the frame
}

// beginOversized makes the Reader read the next command in pieces.
func (r *Reader) beginOversized(size int) {
	r.oversized = oversizedFrame{size, size}
	r.c.readMore, r.c.drop = r.readPiece, r.dropPiece
}

// endOversized finishes an oversized frame. Only a message is usable without the discarded bytes,
// so any other command is an error.
func (r *Reader) endOversized(d Data, err error) (Data, error) {
	e := r.oversized
	r.oversized, r.c.readMore, r.c.drop = oversizedFrame{}, nil, nil
	if err != nil {
		return nil, err
	}
	m, ok := d.(*Message)
	switch {
	case e.remaining > 0:
		return nil, malformed("%d extra bytes after the fields of %v", e.remaining, d.Type())
	case !ok:
		return nil, tooBig("bytes", e.size, r.limits.Frame)
	}
	m.Excess = e.size
	return m, nil
}

// consume reports whether the frame has n more bytes, and counts them as read.
func (r *Reader) consume(n int) bool {
	if n < 0 || n > r.oversized.remaining {
		r.c.fail(malformed("need %d bytes, but only %d remain", n, r.oversized.remaining))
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

// dropPiece reads and discards n bytes.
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
