package amqp

import (
	"bytes"
	"io"
	"testing"
)

type countingReader struct {
	io.Reader
	reads int
}

func (r *countingReader) Read(p []byte) (int, error) {
	r.reads++
	return r.Reader.Read(p)
}

// TestBusyConnectionReadsManyFrames checks that small frames do not cost one read each.
func TestBusyConnectionReadsManyFrames(t *testing.T) {
	const frames = 100_000
	empty := []byte{0, 0, 0, frameHeader, 2, frameAMQP, 0, 0}
	src := &countingReader{Reader: bytes.NewReader(bytes.Repeat(empty, frames))}
	r := NewReader(src)
	for range frames {
		if _, err := r.Read(); err != nil {
			t.Fatal(err)
		}
	}
	if most := frames*len(empty)/busyBuffer + 10; src.reads > most || len(r.buf) != busyBuffer {
		t.Errorf("%d reads with a buffer of %d bytes, want at most %d with %d bytes", src.reads, len(r.buf), most, busyBuffer)
	}
}
