// Package budget has the one sum of memory from which a node pays for whatever grows with its clients.
//
// Each holder, such as a connection, has an Account. One rule limits them all: an account may hold three times the memory
// that is still free. A holder that has reached its limit waits or is refused, and the others go on.
//
// # Large messages
//
// Receiving, delivering, browsing, inflating, converting, moving and forwarding a large message takes a Hold. All holds
// share one account. A single message may need more than that has, so each Stage also has one overdraft, which work that
// does not fit takes in turns. The total is therefore at most the budget and one message for each stage. Work that fits
// never waits behind work that does not.
//
// The owner of an overdraft never waits for memory of its own stage, so work may grow step by step
// without a deadlock. If that owner waits for a stalled client while others need the overdraft, the
// client is disconnected. A client that is only slow is disconnected only for a fast one, because two slow
// clients would interrupt each other for ever. Bridges never interrupt each other for being slow.
//
// A consumer may stop reading while it works on an earlier message. Its delivery therefore moves from the overdraft to
// an account, and it is disconnected only if that has no room.
package budget

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
)

const (
	// Free is the size in bytes up to which the work for one delivery needs no Hold.
	Free = 256 << 10
	// FreeInput is the size in bytes up to which a request needs no Hold, unless many such requests arrive at once.
	FreeInput = 1 << 20

	// A client is slow if it has transferred less than minProgress bytes in StallTime. It has stalled if it
	// has transferred less than minSlowProgress bytes.
	minProgress     = 1 << 20
	minSlowProgress = 64 << 10

	// StallTime is the time after which a client without progress has stalled.
	StallTime = 10 * time.Second
)

// A Stage is a step in the path of a message. Work may wait for the work of later stages only.
type Stage int

// The stages.
const (
	Fetch Stage = iota // a bridge passes a message to this broker
	Receive
	Browse
	List    // an operator lists destinations or clients, which must not wait for the pages of others
	Operate // an operator copies, moves, removes or restores messages
	Deliver // a consumer's connection writes a message
	Convert
	Forward // a bridge passes a message to another broker
	Relay   // an edge gets a retained message from the master, which may be on the same node
	Load    // the master reads a stored message or copies one for a replay, and waits only for the store
)

var (
	// ErrCanceled means that the work has ended before it got its memory.
	ErrCanceled = errors.New("the wait for memory was canceled")
	// ErrStalled is the reason for disconnecting a stalled client.
	ErrStalled = errors.New("the client has stalled within a large message while other clients were waiting for its memory (broker.memory)")
)

// A Budget is the memory of one node. It is safe for concurrent use.
type Budget struct {
	memory  int64
	message int64 // see LimitMessages
	bodies  bodies

	size int64
	free atomic.Int64 // negative after Account.Force
	used [Uses]atomic.Int64

	lingering atomic.Int64 // see Linger

	mu        sync.Mutex
	pool      *Account // of all holds
	paused    *Account // of the deliveries that have left the overdraft
	requests  *Account // see Exchange
	overdraft [Load + 1]*claim
	waiting   []*claim // oldest first
	shared    []*claim
}

// A claim is the memory of one piece of work. Budget.mu guards it.
type claim struct {
	stage   Stage
	pooled  int // bytes taken from the pool; 0 for the owner of an overdraft
	paused  int // bytes taken from Budget.paused
	wanted  int
	granted chan struct{}
	holds   []*Hold

	// These fields are set for shared work. result is constant once built is closed.
	key    string
	source []byte
	built  chan struct{}
	result any // nil if the work has failed
}

// New returns the budget of a node whose broker.memory has the given number of bytes. With 0, it has the default size,
// and all holds take turns.
func New(memory int64) *Budget { return NewOfSize(memory, cmp.Or(memory, limits.BaseMemory)) }

// NewOfSize is New for a budget that differs from broker.memory; see limits.ClientMemory.
func NewOfSize(memory, size int64) *Budget {
	b := &Budget{memory: memory, message: limits.OneMessage.Base, size: size}
	b.free.Store(size)
	b.pool, b.paused, b.requests = b.Account(Large), b.Account(Deliveries), b.Account(Management)
	return b
}

// LimitMessages lowers the size of the largest message to n bytes. It must be called before b is used.
func (b *Budget) LimitMessages(n int64) { b.message = min(b.message, n) }

// LargestMessage returns the size in bytes of the largest message that the node accepts.
func (b *Budget) LargestMessage() int64 { return b.message }

// Of returns the bytes of a share on this node. A nil Budget stands for the default memory.
func (b *Budget) Of(s limits.Share) int64 {
	if b == nil {
		return s.Base
	}
	return s.Of(b.memory)
}

// A Hold is one client's use of the budget. Only one goroutine at a time may call Resize, Carry and Share, and Share not
// concurrently with Release. The other methods are safe for concurrent use, and accept a nil Hold.
type Hold struct {
	b      *Budget
	cancel <-chan struct{}

	// Guarded by Budget.mu.
	claim    *claim // nil after Release
	evict    func()
	deadline time.Time // the client is slow from then on
	stallsAt time.Time // a slow client has stalled from then on
	moved    int
	wasSlow  bool // the last minProgress bytes have missed their deadline
}

// Hold returns a hold without memory. Closing cancel ends its waits.
func (b *Budget) Hold(s Stage, cancel <-chan struct{}) *Hold {
	h := &Hold{b: b, cancel: cancel}
	h.claim = &claim{stage: s, holds: []*Hold{h}}
	return h
}

// Largest returns the number of bytes that converting one message may take.
func (h *Hold) Largest() int {
	if h == nil {
		return int(limits.ConversionMemory.Base)
	}
	return int(limits.Conversion(h.b.memory, h.b.message))
}

// Resize sets the memory of the hold to n bytes, and waits until they are available.
func (h *Hold) Resize(n int) error {
	b := h.b
	b.mu.Lock()
	defer b.mu.Unlock()
	c := h.claim
	if c == nil {
		return ErrCanceled
	}
	if c.wanted = n; b.grant(c) {
		b.serve()
		return nil
	}
	c.granted = make(chan struct{})
	b.waiting = append(b.waiting, c)
	b.mu.Unlock()
	err := h.await(c)
	b.mu.Lock()
	b.waiting = without(b.waiting, c)
	return err
}

func (h *Hold) await(c *claim) error {
	check := time.NewTicker(time.Second)
	defer check.Stop()
	for {
		select {
		case <-c.granted:
			return nil
		case <-h.cancel:
			return ErrCanceled
		case <-check.C:
			for _, evict := range h.stalled(c.stage) {
				evict()
			}
		}
	}
}

// grant gives a claim its wanted size from the pool or the overdraft, if either has room.
func (b *Budget) grant(c *claim) bool {
	owner := &b.overdraft[c.stage]
	switch {
	case c.wanted <= c.pooled || b.poolHasRoom(c.wanted-c.pooled):
		b.pool.Force(int64(c.wanted - c.pooled))
		c.pooled = c.wanted
		if *owner == c {
			*owner = nil
		}
	case *owner == nil, *owner == c:
		b.pool.Give(int64(c.pooled))
		*owner, c.pooled = c, 0
	default:
		return false
	}
	b.paused.Give(int64(c.paused))
	c.paused = 0
	return true
}

// poolHasRoom reports whether the holds may take n more bytes. They get at most half as much as stays free, and a fifth of
// broker.memory, because their work leaves garbage, and can take turns instead.
func (b *Budget) poolHasRoom(n int) bool {
	held := b.pool.Held()
	return b.memory > 0 && int64(n) <= min((b.free.Load()-2*held)/3, b.memory/5-held)
}

// pause moves a delivery from the overdraft to Budget.paused, and reports whether it fits.
func (b *Budget) pause(c *claim) bool {
	if c.stage != Deliver || !b.paused.Take(int64(c.wanted)) {
		return false
	}
	b.overdraft[Deliver], c.paused = nil, c.wanted
	b.serve()
	return true
}

// serve grants the waiting claims that now have room.
func (b *Budget) serve() {
	b.waiting = slices.DeleteFunc(b.waiting, func(c *claim) bool {
		if !b.grant(c) {
			return false
		}
		for _, h := range c.holds {
			h.restartClock() // the wait was not the client's fault
		}
		close(c.granted)
		return true
	})
}

// Share returns the result of build, which calls Resize for its memory. Holds with the same key and
// source share one result and its memory, so a message is converted once for all its subscribers.
// The hold gives up the memory that it had before.
func (h *Hold) Share(key string, source []byte, build func() (any, error)) (any, error) {
	for {
		c, first := h.join(key, source)
		if first {
			return h.build(c, build)
		}
		select {
		case <-c.built:
		case <-h.cancel:
		}
		select {
		case <-c.built:
		default:
			return nil, ErrCanceled
		}
		if c.result != nil {
			return c.result, nil
		}
	}
}

// Carry makes h a hold of the stage Deliver for body, which is in memory already. Holds for the same body share its
// memory. Carry does not wait: if it reports false, the caller may call Resize, and then Carry again.
func (h *Hold) Carry(body []byte) bool {
	b, key := h.b, fmt.Sprintf("%p", body)
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-h.cancel:
		return true // the last Release may be over
	default:
	}
	i := slices.IndexFunc(b.shared, func(c *claim) bool { return c.stage == Deliver && c.key == key })
	if i >= 0 {
		if c := b.shared[i]; c != h.claim {
			h.leave()
			h.claim, c.holds = c, append(c.holds, h)
		}
		return true
	}
	if h.claim == nil || h.claim.key != "" {
		h.leave()
		h.claim = &claim{stage: Deliver, holds: []*Hold{h}}
	}
	c := h.claim
	if c.wanted = len(body); !b.grant(c) {
		return false
	}
	c.key, b.shared = key, append(b.shared, c)
	b.serve()
	return true
}

func (h *Hold) join(key string, source []byte) (c *claim, first bool) {
	b := h.b
	b.mu.Lock()
	defer b.mu.Unlock()
	stage := h.claim.stage
	h.leave()
	i := slices.IndexFunc(b.shared, func(c *claim) bool { return c.stage == stage && c.key == key && bytes.Equal(c.source, source) })
	if first = i < 0; first {
		i, b.shared = len(b.shared), append(b.shared, &claim{stage: stage, key: key, source: source, built: make(chan struct{})})
	}
	c = b.shared[i]
	h.claim, c.holds = c, append(c.holds, h)
	return c, first
}

func (h *Hold) build(c *claim, build func() (any, error)) (result any, err error) {
	defer func() { // also after a panic
		h.b.mu.Lock()
		defer h.b.mu.Unlock()
		if c.result = result; result == nil {
			h.b.shared = without(h.b.shared, c) // another hold starts again
		}
		close(c.built)
	}()
	if result, err = build(); err != nil {
		return nil, err
	}
	return result, nil
}

// Release returns the memory. It may be called more than once.
func (h *Hold) Release() { h.locked(h.leave) }

// Released reports whether Release has been called.
func (h *Hold) Released() (released bool) {
	h.locked(func() { released = h.claim == nil })
	return released
}

func (h *Hold) leave() {
	b, c := h.b, h.claim
	if h.claim = nil; c == nil {
		return
	}
	if c.holds = without(c.holds, h); len(c.holds) == 0 {
		c.wanted, b.shared = 0, without(b.shared, c)
		b.grant(c)
		b.serve()
	}
}

// Watch reports that the work now waits for its client. evict ends its turn, usually by a disconnect.
// It must not block, and may be called repeatedly. Watch(nil) reports that the work waits for the node again.
func (h *Hold) Watch(evict func()) {
	h.locked(func() {
		if h.evict == nil {
			h.restartClock()
		}
		h.evict = evict
	})
}

// Moved reports that the client has transferred n bytes.
func (h *Hold) Moved(n int) {
	h.locked(func() {
		before := h.moved
		if h.moved += n; h.moved/minSlowProgress > before/minSlowProgress {
			h.stallsAt = time.Now().Add(timing.Timeout(StallTime))
		}
		if h.moved >= minProgress {
			h.wasSlow = h.evict != nil && time.Now().After(h.deadline)
			h.restartClock()
		}
	})
}

// Expect gives a watched client the time for n bytes, if its progress cannot be observed.
func (h *Hold) Expect(n int) {
	h.locked(func() { h.deadline = h.deadline.Add(time.Duration(n/minProgress) * time.Second) })
}

func (h *Hold) restartClock() { h.moved, h.deadline = 0, time.Now().Add(timing.Timeout(StallTime)) }

func (h *Hold) locked(f func()) {
	if h != nil {
		h.b.mu.Lock()
		defer h.b.mu.Unlock()
		f()
	}
}

// stalled returns the functions that disconnect the clients which must yield an overdraft to h.
func (h *Hold) stalled(s Stage) (evictions []func()) {
	b := h.b
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.overdraft[s]
	if c == nil {
		return nil
	}
	if b.grant(c); b.overdraft[s] == nil { // the pool has room for it by now
		b.serve()
		return nil
	}
	now, patient := time.Now(), h.wasSlow || s == Fetch || s == Forward
	for _, owner := range c.holds {
		if owner.evict != nil && now.After(owner.deadline) && (!patient || now.After(owner.stallsAt)) {
			evictions = append(evictions, owner.evict)
		}
	}
	if len(evictions) > 0 && b.pause(c) {
		return nil
	}
	return evictions
}

func without[T comparable](all []T, v T) []T {
	return slices.DeleteFunc(all, func(o T) bool { return o == v })
}
