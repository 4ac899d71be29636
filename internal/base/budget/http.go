package budget

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

const (
	requestBytes = 32 << 10  // the goroutines, buffers and headers of a request
	smallRequest = 128 << 10 // a body or a response up to this charge never waits, so that an operator always gets an answer
	bodyCopies   = 4         // a growing buffer, the decoded text and the message's body

	// requestPatience limits a request's wait for memory, and for the next bytes of its body.
	requestPatience = time.Minute
)

// ErrShort is the error of a request that has not got its memory in time.
var ErrShort = errors.New("the request was not executed")

// An Exchange is the http.ResponseWriter of a management request, and pays for its body and its response. What all requests
// have read shares one account. A body that does not fit there, and every large response, takes turns as a Hold.
type Exchange struct {
	http.ResponseWriter
	Patience time.Duration // how long the request may wait for memory

	b      *Budget
	ctx    context.Context // ends the waits
	giveUp context.CancelCauseFunc
	body   io.ReadCloser

	input   int   // the charge for the body
	taken   int64 // input, unless in has it
	in, out *Hold // out may be nil

	mu       sync.Mutex
	released bool // the connection may already serve another request
}

// Exchange returns the exchange of a request, and makes r.Body draw on b while it is read. The caller must call Release.
func (b *Budget) Exchange(w http.ResponseWriter, r *http.Request) *Exchange {
	x := &Exchange{ResponseWriter: w, Patience: timing.Timeout(requestPatience), b: b, body: r.Body}
	x.ctx, x.giveUp = context.WithCancelCause(r.Context())
	x.in = b.Hold(Receive, x.ctx.Done())
	if r.ContentLength != 0 {
		r.Body = &requestBody{ReadCloser: r.Body, x: x}
	}
	b.requests.Force(requestBytes)
	return x
}

// Unwrap is for http.ResponseController.
func (x *Exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

type requestBody struct {
	io.ReadCloser
	x     *Exchange
	ended bool // the server now reads in the background, which a deadline would take for a disconnect
}

func (r *requestBody) Read(p []byte) (int, error) {
	if r.ended {
		return r.ReadCloser.Read(p)
	}
	r.x.in.Watch(r.x.evict)
	r.x.expectInput()
	n, err := r.ReadCloser.Read(p[:min(len(p), Free)])
	r.x.in.Moved(n)
	if r.ended = err == io.EOF; r.ended {
		r.x.in.Watch(nil)
		_ = http.NewResponseController(r.x).SetReadDeadline(time.Time{}) // as below
	}
	if short := r.x.Charge(bodyCopies * n); short != nil {
		return 0, short
	}
	return n, err
}

func (x *Exchange) expectInput() {
	_ = http.NewResponseController(x).SetReadDeadline(time.Now().Add(timing.Timeout(requestPatience))) // the read reports a closed connection
}

// Charge adds n bytes that decoding the body is about to allocate. A nil Exchange charges nothing.
func (x *Exchange) Charge(n int) error {
	if x == nil {
		return nil
	}
	x.input += n
	switch all, more := x.b.requests, int64(x.input)-x.taken; {
	case x.input <= smallRequest:
		all.Force(more)
	case !all.Fits(more) || !all.Take(more):
		err := x.await(x.in, x.input)
		if err == nil {
			all.Give(x.taken)
			x.taken = 0
		}
		return err
	}
	x.taken = int64(x.input)
	return x.in.Resize(0)
}

func (x *Exchange) await(h *Hold, n int) error {
	defer time.AfterFunc(x.Patience, func() { x.giveUp(nil) }).Stop()
	if h.Resize(n) != nil {
		return fmt.Errorf("%w: %s", ErrShort, x.b.requests.Shortage())
	}
	return nil
}

// Refuse returns the memory of a body that the handler has dropped, and skips at most limit further bytes of it.
// A client that is still sending would otherwise get a broken connection instead of the reason.
func (x *Exchange) Refuse(limit int64) {
	x.releaseInput()
	x.expectInput()
	_, _ = io.CopyN(io.Discard, x.body, limit) // the connection ends after any error but io.EOF
}

// Respond returns the hold for the response, and releases the previous one.
func (x *Exchange) Respond(s Stage) *Hold {
	x.out.Release()
	x.out = x.b.Hold(s, x.ctx.Done())
	return x.out
}

// Reserve waits for n bytes for the response, in place of any that it had.
func (x *Exchange) Reserve(s Stage, n int) error {
	if n <= smallRequest {
		x.out.Release()
		x.out = nil
		return nil
	}
	return x.await(x.Respond(s), n)
}

// ReserveList is Reserve for a response that lists all destinations or clients. A request keeps the memory that it has,
// because it would otherwise wait again with half of its response.
func (x *Exchange) ReserveList(s Stage) error {
	if x.out != nil {
		return nil
	}
	const copies = 4 // their statistics, and the text in a growing buffer
	return x.Reserve(s, int(min(copies*x.b.Used(Objects), math.MaxInt32)))
}

// Browse runs read, which reads and decodes messages of unknown size, on the overdraft. read returns
// the number of bytes that the response keeps.
func (x *Exchange) Browse(read func() (kept int, err error)) error {
	if err := x.Reserve(Browse, math.MaxInt); err != nil {
		return err
	}
	kept, err := read()
	if err != nil || kept <= smallRequest {
		return cmp.Or(x.Reserve(Browse, 0), err)
	}
	return x.out.Resize(kept)
}

// Write writes a part of the response, and reports the client's progress.
func (x *Exchange) Write(p []byte) (written int, err error) {
	if x.out == nil {
		x.b.requests.Force(int64(len(p)))
		defer x.b.requests.Give(int64(len(p)))
	}
	x.in.Watch(x.evict)
	x.out.Watch(x.evict)
	for part := range slices.Chunk(p, Free) {
		n, err := x.ResponseWriter.Write(part)
		if written += n; err != nil {
			return written, err
		}
		x.in.Moved(n)
		x.out.Moved(n)
	}
	return written, nil
}

func (x *Exchange) evict() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if c := http.NewResponseController(x.ResponseWriter); !x.released {
		_, _ = c.SetReadDeadline(time.Now()), c.SetWriteDeadline(time.Now()) // they fail only on a closed connection
	}
}

func (x *Exchange) releaseInput() {
	x.b.requests.Give(x.taken)
	x.taken = 0
	x.in.Release()
}

// Release returns the memory of the request and the response.
func (x *Exchange) Release() {
	x.b.requests.Give(requestBytes)
	x.releaseInput()
	x.out.Release()
	x.giveUp(nil)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.released = true
}
