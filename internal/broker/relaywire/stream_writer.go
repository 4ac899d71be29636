package relaywire

import (
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// largeBody is the size from which a body is written from the caller's memory instead of copied.
	largeBody = 32 << 10
	// maxReused is the largest buffer that is kept for the next frames.
	maxReused = 4 << 20
	// congestion is the size of the unwritten large bodies from which they delay the other frames noticeably.
	congestion = 16 << 20
)

// A StreamWriter queues frames and writes them in batches. Queuing never blocks, so the callers must
// limit their queued frames. A Writer is safe for concurrent use.
type StreamWriter struct {
	wake      chan struct{}
	unwritten atomic.Int64 // bytes of large bodies

	mu      sync.Mutex
	buf     []byte
	large   []largeFrame
	fields  []byte
	closed  bool
	flushed chan struct{} // closed when the queued frames are written; nil if no goroutine waits
}

// A largeFrame is a body that belongs at an offset of Writer.buf.
type largeFrame struct {
	offset int
	body   []byte
}

// NewStreamWriter returns a writer. It writes nothing until Run is called.
func NewStreamWriter() *StreamWriter { return &StreamWriter{wake: make(chan struct{}, 1)} }

// Add queues a frame. fields, which may be nil, appends the fields to its argument and must not use
// the Writer. The body must not be modified afterwards. Add does nothing after Close.
func (w *StreamWriter) Add(typ byte, fields func([]byte) []byte, body []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}
	if w.fields = w.fields[:0]; fields != nil {
		w.fields = fields(w.fields)
	}
	if len(w.buf) == 0 {
		w.signal()
	}
	w.buf = binary.AppendUvarint(w.buf, uint64(1+len(w.fields)+len(body)))
	w.buf = append(append(w.buf, typ), w.fields...)
	if len(body) < largeBody {
		w.buf = append(w.buf, body...)
	} else {
		w.large = append(w.large, largeFrame{len(w.buf), body})
		w.unwritten.Add(int64(len(body)))
	}
}

func (w *StreamWriter) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Congested reports whether further large frames should wait for Flushed.
func (w *StreamWriter) Congested() bool { return w.unwritten.Load() >= congestion }

// Flushed returns a channel that is closed when the frames that are queued now have been written.
// The channel is not closed if the writer ends first.
func (w *StreamWriter) Flushed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.flushed == nil {
		w.flushed = make(chan struct{})
	}
	w.signal()
	return w.flushed
}

// Close discards the queued frames and ends Run.
func (w *StreamWriter) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed, w.buf, w.large = true, nil, nil
	w.signal()
}

// Run writes the queued frames to out until Close is called or a write fails. before, which may be
// nil, is called before each write. It may block, and its error ends Run.
func (w *StreamWriter) Run(out io.Writer, before func() error) error {
	defer w.Close()
	var spare []byte
	var yieldFrom time.Time
	for range w.wake {
		yieldFrom = yieldUnlessBusy(yieldFrom)
		w.mu.Lock()
		buf, large, flushed, closed := w.buf, w.large, w.flushed, w.closed
		w.buf, w.large, w.flushed = spare[:0], nil, nil
		w.mu.Unlock()
		if closed {
			break
		}
		if before != nil && len(buf) > 0 {
			if err := before(); err != nil {
				return err
			}
		}
		if err := write(out, buf, large); err != nil {
			return err
		}
		for _, f := range large {
			w.unwritten.Add(-int64(len(f.body)))
		}
		if flushed != nil {
			close(flushed)
		}
		if spare = buf; cap(buf) > maxReused {
			spare = nil
		}
	}
	return nil
}

// yieldUnlessBusy lets the goroutines that are about to queue frames join a batch, unless the time is before from. It returns
// the next such time. On an overloaded node, a yield waits behind every other goroutine, and so delays all clients of the edge.
func yieldUnlessBusy(from time.Time) time.Time {
	const slow, pauseFactor = 5 * time.Millisecond, 50
	began := time.Now()
	if began.Before(from) {
		return from
	}
	runtime.Gosched()
	if took := time.Since(began); took > slow {
		return began.Add(pauseFactor * took)
	}
	return from
}

func write(out io.Writer, buf []byte, large []largeFrame) error {
	if len(buf) == 0 {
		return nil
	}
	if len(large) == 0 {
		_, err := out.Write(buf)
		return err
	}
	parts, from := make(net.Buffers, 0, 2*len(large)+1), 0
	for _, f := range large {
		parts, from = append(parts, buf[from:f.offset], f.body), f.offset
	}
	if from < len(buf) {
		parts = append(parts, buf[from:])
	}
	_, err := parts.WriteTo(out)
	return err
}
