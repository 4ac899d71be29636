package duplex

import (
	"bytes"
	"errors"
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

// inputCopies is the memory of a request relative to its size, because the codecs grow their buffers.
const inputCopies = 2

// smallInput is the size in bytes up to which a request is never counted. It exceeds the read buffers.
const smallInput = 128 << 10

// mediumTurn is how long a request of up to budget.FreeInput bytes keeps its hold after it has arrived. That throttles the
// senders while the log is the bottleneck. A request that takes longer is blocked, and the broker then limits its memory.
const mediumTurn = time.Second

// mediumUsed counts budget.FreeInput bytes for each request above smallInput that has no hold.
var mediumUsed atomic.Int64

// memory is a connection's use of the node's budget.
type memory struct {
	state int // bytes charged to stateUsed

	// Used only by the reader.
	received int // bytes of incomplete requests
	input    *budget.Hold
	medium   bool // the request counts in mediumUsed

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

// SetBudget makes the connection's large messages draw on b.
func (c *Conn[T]) SetBudget(b *budget.Budget) { c.Turns.budget.Store(b) }

// reserveInput waits until the budget covers the part of a large request that has arrived.
func (c *Conn[T]) reserveInput() error {
	m := &c.memory
	b := c.Turns.budget.Load()
	if m.received <= smallInput || b == nil {
		return nil
	}
	if m.input == nil {
		if m.received <= budget.FreeInput && m.takeMedium(b) {
			return nil
		}
		m.input = b.Hold(budget.Receive, c.Over)
		m.input.Watch(c.evict)
	}
	return m.input.Resize(inputCopies * m.received)
}

// takeMedium reports whether the request may grow to budget.FreeInput bytes without a hold.
func (m *memory) takeMedium(b *budget.Budget) bool {
	m.medium = m.medium || take(&mediumUsed, budget.FreeInput, 0, b.Of(limits.InFlightMemory))
	return m.medium
}

func releaseMedium() { mediumUsed.Add(-budget.FreeInput) }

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
	size := m.received
	m.received, c.Turns.input = incomplete, nil
	if m.medium && incomplete <= smallInput {
		m.medium = false
		defer releaseMedium()
	}
	if m.input != nil && incomplete <= budget.FreeInput {
		if size <= budget.FreeInput {
			defer time.AfterFunc(mediumTurn, m.input.Release).Stop()
		}
		held := new(&requestMemory{budget: c.Turns.budget.Load(), hold: m.input, size: size})
		m.input.Watch(nil) // restarts the clock
		m.input.Watch((*held).yield)
		m.input, c.Turns.input = nil, held
		defer func() { (*held).release() }()
	}
	handle()
}

// A requestMemory is the memory of a large request that has arrived completely.
type requestMemory struct {
	size int

	mu     sync.Mutex
	budget *budget.Budget
	hold   *budget.Hold // nil after yield or release
	shared bool         // size is charged to sharedUsed
}

// yield charges a blocked request to sharedUsed, and ends its turn. It may be waiting for a full
// queue whose consumer must first send a large message.
func (m *requestMemory) yield() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hold != nil && takeShared(m.size, 0, m.budget) {
		m.hold.Release()
		m.hold, m.shared = nil, true
	}
}

// release returns the memory. m may be nil.
func (m *requestMemory) release() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hold.Release(); m.shared {
		sharedUsed.Add(-int64(m.size))
	}
	m.hold, m.shared = nil, false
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
	h := c.Turns.budget.Load().Hold(budget.Convert, cancel)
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

// release returns all memory. The reader and the writer have ended.
func (m *memory) release() {
	for _, h := range append(m.output, m.input) {
		h.Release()
	}
	if m.medium {
		releaseMedium()
	}
	stateUsed.Add(int64(-m.state))
	m.state, m.medium = 0, false
}
