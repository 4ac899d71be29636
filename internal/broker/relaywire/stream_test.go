package relaywire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// fixedInput is a stream that has the given data.
type fixedInput struct {
	net.Conn
	data io.Reader
}

func (f fixedInput) Read(p []byte) (int, error) { return f.data.Read(p) }

func readerOf(data []byte) *StreamReader {
	return NewStreamReader(fixedInput{data: bytes.NewReader(data)}, 0)
}

// written returns what a Writer writes for the frames that add queues.
func written(t *testing.T, add func(*StreamWriter)) []byte {
	var out bytes.Buffer
	w, ended := NewStreamWriter(), make(chan error)
	add(w)
	go func() { ended <- w.Run(&out, nil) }()
	<-w.Flushed()
	w.Close()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestFramesOfEverySize(t *testing.T) {
	sizes := []int{0, 1, largeBody - 3, largeBody - 2, largeBody - 1, largeBody, largeBody, 5, maxReserved, 0}
	body := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, sizes[i]) }
	r := readerOf(written(t, func(w *StreamWriter) {
		for i := range sizes {
			w.Add(byte(i), func(b []byte) []byte { return append(b, 'f') }, body(i))
		}
	}))
	var kept [][]byte
	for i := range sizes {
		typ, payload, err := r.Next()
		if err != nil || typ != byte(i) || payload[0] != 'f' {
			t.Fatalf("frame %d has type %d and the error %v", i, typ, err)
		}
		kept = append(kept, r.Keep(payload[1:]))
	}
	if _, _, err := r.Next(); err != io.EOF {
		t.Errorf("the stream ends with %v", err)
	}
	for i := range sizes {
		if !bytes.Equal(kept[i], body(i)) {
			t.Errorf("the body of frame %d has changed", i)
		}
	}
}

func TestMalformedFrames(t *testing.T) {
	for _, length := range []uint64{0, 3, bufferSize, MaxFrame, MaxFrame + 1, 1 << 63} {
		if _, _, err := readerOf(append(binary.AppendUvarint(nil, length), 'x')).Next(); err == nil {
			t.Errorf("a frame with the length %d and one byte was accepted", length)
		}
	}
}

func TestSilenceEndsTheRead(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	if _, _, err := NewStreamReader(near, time.Millisecond).Next(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("got %v", err)
	}
}

func TestWatch(t *testing.T) {
	near, far := net.Pipe()
	r := NewStreamReader(near, time.Minute)
	r.Watch(func() {})()
	go func() {
		defer far.Close()
		_, _ = far.Write([]byte{1, 'x'})
	}()
	if typ, _, err := r.Next(); typ != 'x' || err != nil {
		t.Fatalf("after a watch, the reader returns %q and %v", typ, err)
	}
	ended := make(chan struct{})
	stop := r.Watch(func() { close(ended) })
	<-ended
	stop()
	if _, _, err := r.Next(); err == nil {
		t.Fatal("the stream has not ended")
	}
}

func TestWriterWritesNothingAfterAnError(t *testing.T) {
	var out bytes.Buffer
	w, refused := NewStreamWriter(), errors.New("no lease")
	w.Add('x', nil, nil)
	if err := w.Run(&out, func() error { return refused }); err != refused || out.Len() > 0 {
		t.Fatalf("Run returned %v after %d bytes", err, out.Len())
	}
	if w.Add('x', nil, nil); len(w.buf) > 0 {
		t.Fatal("a closed writer has queued a frame")
	}
}

func FuzzReader(f *testing.F) {
	f.Add([]byte{1, 'a', 3, 'b', 1, 2, 0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, data []byte) {
		for r := readerOf(data); ; {
			typ, payload, err := r.Next()
			if err != nil {
				return
			}
			again, same, err := readerOf(written(t, func(w *StreamWriter) { w.Add(typ, nil, payload) })).Next()
			if err != nil || again != typ || !bytes.Equal(same, payload) {
				t.Fatalf("the frame %q %x was read back as %q %x, %v", typ, payload, again, same, err)
			}
		}
	})
}
