package queue

import (
	"cmp"
	"sync/atomic"
)

// A ByteBudget is a byte budget for the messages that have been handed to one receiver and not yet sent
// to it. Consumers of any machine may share a ByteBudget. While it is full, they receive nothing
// regardless of their credit, and their messages stay in the queue.
//
// A machine adds the Size of each Entry that it delivers, and the caller subtracts it. Each machine
// may exceed the limit by one message. A ByteBudget is safe for concurrent use.
type ByteBudget struct {
	used   atomic.Int64
	full   atomic.Bool
	paused atomic.Bool
	closed atomic.Bool
	waits  atomic.Int32 // see Wait
	limit  int64
	wake   func()

	shared    *ByteBudget  // the budget that this one is a part of, or nil
	suspended atomic.Int64 // bytes that the parts of this budget have suspended

	all     *Deliveries // nil unless r has joined them
	pending meter       // used plus suspended, less the exempt bytes
	unacked meter
}

// NewByteBudget returns a budget of limit bytes. wake, which may be nil, is called when a full budget has
// drained to half of the limit, on the goroutine that drained it. wake must arrange calls to
// Machine.Wake for the consumers and must not block.
func NewByteBudget(limit int64, wake func()) *ByteBudget {
	return &ByteBudget{limit: limit, wake: wake}
}

// Part returns the byte budget of one receiver among those that share the budget r. The part's Fill
// and Empty methods change the usage of r. The part is full when r is full, or when Suspend has
// moved limit bytes to the part.
func (r *ByteBudget) Part(limit int64, wake func()) *ByteBudget {
	return &ByteBudget{limit: limit, wake: wake, shared: r}
}

// Suspend moves n bytes from the shared budget to the part r, where they do not block other
// receivers. If the parts have already suspended more than fits into the node's memory, it moves nothing
// and returns false.
func (r *ByteBudget) Suspend(n int64) bool {
	if !r.Affords(r.shared.suspended.Load()) {
		return false
	}
	r.shared.suspended.Add(n)
	r.shared.pending.add(n)
	r.fill(n)
	r.shared.Empty(n)
	return true
}

// Release takes n suspended bytes out of the part r.
func (r *ByteBudget) Release(n int64) {
	r.shared.suspended.Add(-n)
	r.shared.pending.add(-n)
	r.used.Add(-n)
	r.reopen()
}

// Used returns the number of bytes in use.
func (r *ByteBudget) Used() int64 { return r.used.Load() }

// Fill adds n bytes to the usage.
func (r *ByteBudget) Fill(n int64) {
	r = cmp.Or(r.shared, r)
	r.pending.add(n)
	r.fill(n)
}

func (r *ByteBudget) fill(n int64) {
	if used := r.used.Add(n); used >= r.leastLimit() && used >= r.Limit() {
		r.full.Store(true)
		r.reopen() // the budget may have been drained concurrently
	}
}

// Empty subtracts n bytes from the usage.
func (r *ByteBudget) Empty(n int64) {
	r = cmp.Or(r.shared, r)
	r.pending.add(-n)
	r.used.Add(-n)
	r.reopen()
}

func (r *ByteBudget) reopen() {
	drained := r.full.Load() && r.used.Load() <= r.Limit()/2
	if drained && r.full.CompareAndSwap(true, false) && r.wake != nil {
		r.wake()
	}
}

// Pause sets whether r counts as full regardless of its usage. After resuming, the caller must wake
// the consumers.
func (r *ByteBudget) Pause(on bool) { r.paused.Store(on) }

// Paused reports whether Pause is in effect. r may be nil.
func (r *ByteBudget) Paused() bool { return r != nil && r.paused.Load() }

// Wait makes r count as full until end is called. After that, the caller must wake the consumers.
func (r *ByteBudget) Wait() (end func()) {
	r.waits.Add(1)
	return func() { r.waits.Add(-1) }
}

// Close makes r count as full from now on, regardless of Pause. Its memory returns to the node.
func (r *ByteBudget) Close() {
	if !r.closed.Swap(true) {
		r.pending.close()
		r.unacked.close()
	}
}

// Full reports whether deliveries must wait. A nil ByteBudget is never full.
func (r *ByteBudget) Full() bool {
	if r == nil {
		return false
	}
	held := r.paused.Load() || r.closed.Load() || r.waits.Load() > 0
	totalFull := r.shared != nil && r.shared.full.Load()
	return held || r.full.Load() || totalFull
}

// Wake resumes deliveries to c after its byte budget was full.
func (m *Machine) Wake(c *Consumer) {
	if c.view != nil && !c.removed {
		m.activate(c.view)
	}
}
