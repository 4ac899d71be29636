package duplex

import (
	"bytes"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
)

// BigBody is the size in bytes from which a body is written without copying it.
const BigBody = 32 << 10

// inputCopies is the memory of a large request relative to its size, because the codecs grow their buffers.
const inputCopies = 2

// smallInput is the size in bytes up to which a request is read even if the node has no memory left. Acknowledgements are that small.
const smallInput = 16 << 10

// memory is a connection's use of the node's budget.
type memory struct {
	budget atomic.Pointer[budget.Budget]  // nil before the login
	state  atomic.Pointer[budget.Account] // see Keep

	// Used only by the reader.
	received int   // bytes of incomplete requests
	inTurn   int   // see readerTurn
	buffer   int   // size of the codec's read buffer, beyond the cost of an idle connection
	charged  int64 // for that buffer and the incomplete requests
	input    *budget.Hold

	output []*budget.Hold // used only by the writer

	writeBegan atomic.Int64 // nanoseconds from started to the start of the current write, or 0
}

var started = time.Now().Add(-1)

func (m *memory) beginWrite() { m.writeBegan.Store(int64(time.Since(started))) }

// WriteStalled reports whether a write has made no progress for budget.StallTime.
func (c *Conn[T]) WriteStalled() bool {
	began := time.Duration(c.memory.writeBegan.Load())
	return began != 0 && time.Since(started)-began >= timing.Timeout(budget.StallTime)
}

// SetBudget makes the connection's requests draw on b. Only the first call has an effect.
func (c *Conn[T]) SetBudget(b *budget.Budget) {
	if m := &c.memory; m.budget.Load() == nil {
		m.state.Store(b.Account(budget.Requests))
		c.Turns.account.Store(b.Account(budget.Requests))
		m.budget.Store(b)
	}
}

// reserveInput waits until the budget covers a read into a buffer with the given space, and returns how much may be read.
// The codec enlarges a buffer when it is full, so the charge includes the next one.
func (c *Conn[T]) reserveInput(space int) (int, error) {
	m := &c.memory
	b := m.budget.Load()
	if b == nil {
		return space, nil
	}
	var next int
	if m.received == 0 {
		m.buffer = (space + smallInput/2) &^ (smallInput - 1)
	} else {
		next = min(limits.BufferGrowth*(m.received+space), inputCopies*budget.FreeInput)
	}
	if m.input == nil {
		if m.received <= budget.FreeInput && c.chargeInput(m.buffer+next) {
			return space, nil
		}
		if m.received < smallInput {
			return min(space, smallInput/8), nil // short reads make the codec shrink its buffer
		}
		m.input = b.Hold(budget.Receive, c.Over)
		m.input.Watch(c.evict)
	}
	return space, m.input.Resize(max(inputCopies*m.received, next))
}

// chargeInput sets the reader's charge to n bytes, and reports whether the budget had room.
func (c *Conn[T]) chargeInput(n int) bool {
	switch more := int64(n) - c.memory.charged; {
	case more < 0:
		c.Turns.account.Load().Give(-more)
	case more > 0 && !c.Turns.account.Load().Take(more):
		return false
	}
	c.memory.charged = int64(n)
	return true
}

func (m *memory) count(input []byte, err error) {
	if err != nil { // the request will not be completed
		m.input.Release()
		m.input = nil
	}
	if m.received > 0 || len(bytes.TrimLeft(input, "\r\n")) > 0 { // STOMP's heartbeats belong to no request
		m.received += len(input)
		m.input.Moved(len(input))
	}
}

// Handle calls handle for the request that the reader has just completed, and then releases the
// request's memory. incomplete is the size of the requests that have only partly arrived.
func (c *Conn[T]) Handle(incomplete int, handle func()) {
	m := &c.memory
	size := m.received - incomplete
	c.shareProcessor(size)
	m.received, c.Turns.input = incomplete, nil
	ownsHold := m.input != nil && incomplete <= smallInput
	if ownsHold || size > smallInput/2 {
		held := &requestMemory{account: c.Turns.account.Load(), size: int64(max(size, 0))}
		if ownsHold {
			held.hold, m.input = m.input, nil
			held.hold.Watch(nil) // restarts the clock
			held.hold.Watch(held.yield)
		} else {
			held.account.Force(held.size) // in place of the reader's charge
		}
		c.Turns.input = held
		defer held.release()
	}
	if incomplete == 0 && m.charged > int64(m.buffer) {
		c.chargeInput(m.buffer)
	}
	handle()
}

// readerTurn is the bytes of requests after which a reader lets other goroutines run. A reader whose socket is never empty
// would otherwise use its whole time slice, and hundreds of them would delay each step of another client's request by seconds.
const readerTurn = 64 << 10

func (c *Conn[T]) shareProcessor(requestSize int) {
	if c.memory.inTurn += max(requestSize, 0) + overhead; c.memory.inTurn >= readerTurn {
		c.memory.inTurn = 0
		runtime.Gosched()
	}
}

// A requestMemory is the memory of a request that has arrived completely. It is in the hold, or else in the account.
type requestMemory struct {
	account *budget.Account

	size int64

	mu   sync.Mutex
	hold *budget.Hold // nil after yield or release
}

// yield moves a blocked request to the connection's account, which ends its turn. It may be waiting for a full
// queue whose consumer must first send a large message.
func (m *requestMemory) yield() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hold != nil && m.account.Take(m.size) {
		m.hold.Release()
		m.hold = nil
	}
}

func (m *requestMemory) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hold.Release(); m.hold == nil {
		m.account.Give(m.size)
	}
	m.hold = nil
}

func (c *Conn[T]) evict() {
	if c.opt.Leased() && !c.Turns.Closed() { // without the lease, the node has stalled and not the client
		c.Blame(budget.ErrStalled)
		c.End(budget.ErrStalled)
	}
}

// Reserve calls convert with a hold for a large conversion, which the writer releases after writing
// the result. Heartbeats continue meanwhile. A writer that has another hold must not wait for
// itself, so it gets budget.ErrCanceled if no memory is free.
func (c *Conn[T]) Reserve(convert func(*budget.Hold) error) (*budget.Hold, error) {
	leased := c.Leased
	if err := c.Flush(); err != nil {
		return nil, err
	}
	c.Leased = leased
	m, cancel, converted := &c.memory, c.Over, make(chan struct{})
	if m.output = slices.DeleteFunc(m.output, (*budget.Hold).Released); len(m.output) > 0 {
		cancel = make(chan struct{})
		close(cancel)
	}
	var beating sync.WaitGroup
	var beatErr error
	beating.Go(func() { beatErr = c.beatUntil(converted) })
	h := m.budget.Load().Hold(budget.Convert, cancel)
	m.output = append(m.output, h) // CleanUp releases it if convert panics
	err := func() error {
		defer beating.Wait()
		defer close(converted)
		defer h.Watch(c.evict)
		return convert(h)
	}()
	if err = errors.Join(err, beatErr); err != nil {
		h.Release()
		return nil, err
	}
	return h, nil
}

func (c *Conn[T]) beatUntil(done <-chan struct{}) error {
	poll := time.NewTicker(5 * leasePollInterval)
	defer poll.Stop()
	for {
		select {
		case <-done:
			return nil
		case <-poll.C:
			if err := c.beatIfDue(); err != nil {
				return err
			}
		}
	}
}

// A PartsWriter is a connection on which each write is one message, such as a WebSocket.
type PartsWriter interface {
	WriteParts(parts [][]byte, step int, written func(n int)) error
}

// EndFrame completes the frame in Buf with a body and a tail. A big body is written without copying
// it. h, which may be nil, has the memory of the body.
func (c *Conn[T]) EndFrame(body, tail []byte, h *budget.Hold) error {
	if len(body) < BigBody {
		c.Buf = append(append(c.Buf, body...), tail...)
		return nil
	}
	if w, ok := c.conn.(PartsWriter); ok {
		if err := c.awaitLease(); err != nil {
			return err
		}
		parts := [][]byte{c.Buf, body, slices.Clone(tail)}
		c.Buf = c.Buf[:0]
		moved := func(n int) {
			h.Moved(n)
			c.memory.beginWrite()
		}
		return c.timed(func() error { return w.WriteParts(parts, budget.Free, moved) })
	}
	for part := range slices.Chunk(body, budget.Free) {
		if err := c.Through(part); err != nil {
			return err
		}
		h.Moved(len(part))
	}
	c.Buf, c.partialFrame = append(c.Buf, tail...), len(tail) > 0
	return nil
}

// releaseMemory returns all memory. The reader and the writer have ended.
func (c *Conn[T]) releaseMemory() {
	m := &c.memory
	for _, h := range append(m.output, m.input) {
		h.Release()
	}
	for _, a := range []*budget.Account{m.state.Load(), c.Turns.account.Load()} {
		a.Give(a.Held())
	}
}
