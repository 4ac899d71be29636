package budget

import (
	"io"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"
)

// An Exchange is the http.ResponseWriter of a request that may carry large messages. The handler must
// call Release before it returns.
type Exchange struct {
	http.ResponseWriter
	request *http.Request
	in, out *Hold

	mu       sync.Mutex
	released bool // the connection may already serve another request
}

// NewExchange returns the exchange of a request.
func NewExchange(w http.ResponseWriter, r *http.Request) *Exchange {
	return &Exchange{ResponseWriter: w, request: r}
}

// Unwrap is for http.ResponseController.
func (x *Exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// Receive makes the body of the request draw on b while it is read.
func (x *Exchange) Receive(b *Budget) {
	x.in = b.Hold(Receive, x.request.Context().Done())
	x.request.Body = &requestBody{ReadCloser: x.request.Body, x: x}
}

// Received reports that the handler has finished reading the body.
func (x *Exchange) Received() { x.in.Watch(nil) }

type requestBody struct {
	io.ReadCloser
	x    *Exchange
	size int
}

func (r *requestBody) Read(p []byte) (int, error) {
	const copies = 4 // a growing buffer, the decoded text and the message's body
	h := r.x.in
	if r.size > FreeInput {
		if err := h.Resize(copies * r.size); err != nil {
			return 0, err
		}
		h.Watch(r.x.evict)
	}
	n, err := r.ReadCloser.Read(p)
	r.size += n
	h.Moved(n)
	return n, err
}

// Respond returns the hold for the response, and releases the previous one.
func (x *Exchange) Respond(b *Budget, s Stage) *Hold {
	x.out.Release()
	x.out = b.Hold(s, x.request.Context().Done())
	return x.out
}

// Browse runs read, which reads and decodes messages of unknown size, on the overdraft. read returns
// the number of bytes that the response keeps.
func (x *Exchange) Browse(b *Budget, read func() (kept int, err error)) error {
	h := x.Respond(b, Browse)
	if err := h.Resize(math.MaxInt); err != nil {
		return err
	}
	kept, err := read()
	if err != nil {
		h.Release()
		return err
	}
	return h.Resize(kept)
}

// Write writes a part of the response, and reports the client's progress.
func (x *Exchange) Write(p []byte) (written int, err error) {
	x.in.Release()
	x.out.Watch(x.evict)
	for part := range slices.Chunk(p, Free) {
		n, err := x.ResponseWriter.Write(part)
		if written += n; err != nil {
			return written, err
		}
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

// Release returns the memory of the request and the response.
func (x *Exchange) Release() {
	x.in.Release()
	x.out.Release()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.released = true
}
