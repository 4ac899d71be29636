package queue

import (
	"cmp"
	"sync/atomic"
)

// A Room bounds, in bytes, what is handed to one receiver and has not left for
// it. Consumers share it, of whichever machine: while it is full they get
// nothing, whatever their credit, and what is for them alone waits where it is.
// A machine puts in the Size of each Entry that it delivers, the caller takes it
// out. It may be overfull by one message of each machine. Its methods may be
// called by any goroutine.
type Room struct {
	used   atomic.Int64
	full   atomic.Bool
	paused atomic.Bool
	limit  int64
	wake   func()

	shared    *Room        // the room that this one is a part of; nil: none
	suspended atomic.Int64 // bytes that the parts of this room have suspended
}

// NewRoom gives a room of limit bytes. wake, which may be nil, is called when a
// room that was full is half empty again, by whoever empties it: Wake is to be
// called for its consumers then. It must not block.
func NewRoom(limit int64, wake func()) *Room { return &Room{limit: limit, wake: wake} }

// Part returns the byte budget of one receiver among those that share the budget r. Fill and Empty of the part
// count in r. The part is full when r is full, or when it has suspended limit bytes.
func (r *Room) Part(limit int64, wake func()) *Room {
	return &Room{limit: limit, wake: wake, shared: r}
}

// Suspend moves n bytes from the shared room to the part r, where they stop no other receiver. It
// reports false and moves nothing if the parts have suspended most bytes together.
func (r *Room) Suspend(n, limit int64) bool {
	if r.shared.suspended.Load() >= limit {
		return false
	}
	r.shared.suspended.Add(n)
	r.fill(n)
	r.shared.Empty(n)
	return true
}

// Release takes n suspended bytes out of the part r.
func (r *Room) Release(n int64) {
	r.shared.suspended.Add(-n)
	r.used.Add(-n)
	r.reopen()
}

// Used gives the bytes in it.
func (r *Room) Used() int64 { return r.used.Load() }

// Fill puts n bytes into it.
func (r *Room) Fill(n int64) { cmp.Or(r.shared, r).fill(n) }

func (r *Room) fill(n int64) {
	if r.used.Add(n) >= r.limit {
		r.full.Store(true)
		r.reopen() // it may have been emptied meanwhile
	}
}

// Empty takes n bytes out of it.
func (r *Room) Empty(n int64) {
	r = cmp.Or(r.shared, r)
	r.used.Add(-n)
	r.reopen()
}

func (r *Room) reopen() {
	if r.used.Load() <= r.limit/2 && r.full.CompareAndSwap(true, false) && r.wake != nil {
		r.wake()
	}
}

// Pause makes r count as full whatever it holds, or ends that. The caller wakes the consumers afterwards.
func (r *Room) Pause(on bool) { r.paused.Store(on) }

// Paused reports whether Pause is in effect. r may be nil.
func (r *Room) Paused() bool { return r != nil && r.paused.Load() }

// Full reports whether nothing may be delivered; a nil one never is.
func (r *Room) Full() bool {
	return r != nil && (r.full.Load() || r.paused.Load() || r.shared != nil && r.shared.full.Load())
}

// Wake lets c have what it could not get while its room was full.
func (m *Machine) Wake(c *Consumer) {
	if c.view != nil && !c.removed {
		m.activate(c.view)
	}
}
