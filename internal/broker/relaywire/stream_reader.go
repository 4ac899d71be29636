package relaywire

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// This file carries frames over a byte stream between two nodes.
//
//	length:uvarint | type:1 | fields | body
//
// The length counts the bytes that follow it. frame.go defines the types and their
// fields. The stream has no checksums and no authentication of its own.

const (
	// MaxFrame is the limit for the length of a frame, in bytes.
	MaxFrame = 1 << 30

	bufferSize = 64 << 10
	// maxReserved limits the memory that an announced length reserves before the data has arrived.
	maxReserved = 4 << 20
	// growth is the factor by which that memory then grows. One step is enough for the largest message.
	growth = 32
)

// A StreamReader reads frames. Only one goroutine may use it.
type StreamReader struct {
	// Silence is the time without input after which Next fails. 0 means no limit.
	Silence time.Duration

	conn   net.Conn
	in     *bufio.Reader
	shared bool // the last frame lies in the buffer of in
	size   int  // of the last frame
}

// NewStreamReader returns a reader for conn.
func NewStreamReader(conn net.Conn, silence time.Duration) *StreamReader {
	r := &StreamReader{Silence: silence, conn: conn}
	r.in = bufio.NewReaderSize(timedInput{r}, bufferSize)
	return r
}

// timedInput applies Reader.Silence to each read.
type timedInput struct{ r *StreamReader }

func (t timedInput) Read(p []byte) (int, error) {
	if t.r.Silence > 0 {
		return timing.Read(t.r.conn, p, t.r.Silence)
	}
	return t.r.conn.Read(p)
}

// Next returns the next frame. The payload is valid until the next call; see Keep.
func (r *StreamReader) Next() (typ byte, payload []byte, err error) {
	length, err := binary.ReadUvarint(r.in)
	if err != nil {
		return 0, nil, err
	}
	if length == 0 || length > MaxFrame {
		return 0, nil, fmt.Errorf("a frame has %d bytes, and must have 1 to %d", length, MaxFrame)
	}
	frame, err := r.read(int(length))
	if err != nil {
		return 0, nil, err
	}
	return frame[0], frame[1:], nil
}

func (r *StreamReader) read(n int) ([]byte, error) {
	r.size = n
	switch r.shared = n <= bufferSize/2; {
	case r.shared:
		frame, err := r.in.Peek(n)
		if err != nil {
			return nil, err
		}
		_, err = r.in.Discard(n)
		return frame, err
	case n <= maxReserved:
		frame := make([]byte, n)
		_, err := io.ReadFull(r.in, frame)
		return frame, err
	}
	var frame []byte
	for size := maxReserved; len(frame) < n; size = growth * len(frame) {
		grown := make([]byte, min(size, n))
		if _, err := io.ReadFull(r.in, grown[copy(grown, frame):]); err != nil {
			return nil, err
		}
		frame = grown
	}
	return frame, nil
}

// Watch calls ended on another goroutine if the stream ends or has input. It consumes nothing.
// The Reader must not be used until stop has returned. stop also calls ended.
func (r *StreamReader) Watch(ended func()) (stop func()) {
	silence, done := r.Silence, make(chan struct{})
	r.Silence = 0 // otherwise the read could replace the deadline that stop sets
	go func() {
		defer close(done)
		_, _ = r.in.Peek(1) // Next reports a permanent error again
		ended()
	}()
	return func() {
		_ = r.conn.SetReadDeadline(time.Unix(1, 0)) // it fails only on a closed stream, whose read has ended
		<-done
		_ = r.conn.SetReadDeadline(time.Time{})
		r.Silence = silence
	}
}

// Keep returns a part of the last payload in memory that later frames do not overwrite.
func (r *StreamReader) Keep(part []byte) []byte {
	if r.shared || len(part) < r.size/2 { // a small part must not keep a large frame in memory
		return bytes.Clone(part)
	}
	return part
}
