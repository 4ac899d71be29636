package queue

import (
	"container/list"
	"sync"
	"sync/atomic"
)

// A Pool is credit that consumers of several machines share: a subscription
// with a wildcard has one prefetch, whichever queue its messages come from. Who
// has something and finds no credit waits in a line. What comes back is lent to
// the first in it, one credit each, so that no queue starves another one and a
// credit wakes one machine, however many take part. Its methods may be called by
// any goroutine.
type Pool struct {
	room *Room
	wake func(*Consumer)
	free atomic.Int64 // changed under mu; below 0 if the consumers have more than they should

	mu         sync.Mutex
	flowCredit int       // of the credit, what does not come back when a delivery is settled
	waiters    list.List // consumers that wait; while there are any, free is 0 or the room full
}

// NewPool gives a pool of n credits for consumers that all have this room, which
// may be nil. wake is called when credit was lent to a consumer that waited, by
// whoever brings it: its machine is to Dispatch then. It must not block.
func NewPool(n int, room *Room, wake func(*Consumer)) *Pool {
	p := &Pool{room: room, wake: wake}
	p.free.Store(int64(n))
	return p
}

// Free gives the credit that is left for whoever comes first.
func (p *Pool) Free() int { return int(p.free.Load()) }

// Flow is Machine.Flow for all consumers of the pool together.
func (p *Pool) Flow(n int) {
	p.mu.Lock()
	p.free.Add(int64(n - p.flowCredit))
	p.flowCredit = n
	p.lend()
}

// Flowing returns how many deliveries are left of Flow.
func (p *Pool) Flowing() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flowCredit
}

// Give puts n credits back, or takes as many if n is below 0.
func (p *Pool) Give(n int) {
	p.mu.Lock()
	p.free.Add(int64(n))
	p.lend()
}

// Reopened tells that there is space in the room again.
func (p *Pool) Reopened() { p.Give(0) }

// lend lends what is free to those who wait, and unlocks the pool.
func (p *Pool) lend() {
	var one [1]*Consumer
	woken := one[:0]
	for p.free.Load() > 0 && p.waiters.Len() > 0 && !p.room.Full() {
		c := p.waiters.Remove(p.waiters.Front()).(*Consumer)
		c.waitElem = nil
		c.lent.Add(1)
		c.machine.borrowed.Store(true)
		p.free.Add(-1)
		woken = append(woken, c)
	}
	p.mu.Unlock()
	for _, c := range woken {
		p.wake(c)
	}
}

// take takes one credit for c if there is one, as Machine.take does.
func (p *Pool) take(c *Consumer) (ok, owed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if debt := min(-p.free.Load(), c.lent.Load()); debt > 0 { // taken back after it was lent
		c.lent.Add(-debt)
		p.free.Add(debt)
	}
	switch {
	case c.lent.Load() > 0:
		c.lent.Add(-1)
	case p.free.Load() > 0:
		p.free.Add(-1)
	default:
		return false, false
	}
	if p.flowCredit > 0 {
		p.flowCredit--
		return true, false
	}
	return true, true
}

// wait puts c at the end of the line, unless it stands there. It reports false
// if there is credit for it now.
func (p *Pool) wait(c *Consumer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.lent.Load() > 0 || p.free.Load() > 0 && !p.room.Full() {
		return false
	}
	if c.waitElem == nil {
		c.waitElem = p.waiters.PushBack(c)
	}
	return true
}

// back returns what was lent to c and not used.
func (p *Pool) returnLoan(c *Consumer) {
	if c.lent.Load() == 0 {
		return
	}
	p.mu.Lock()
	p.free.Add(c.lent.Swap(0))
	p.lend()
}

// leave takes c, which is done, out of the line. Nothing is lent to it any more.
func (p *Pool) leave(c *Consumer) {
	p.mu.Lock()
	if c.waitElem != nil {
		p.waiters.Remove(c.waitElem)
		c.waitElem = nil
	}
	p.mu.Unlock()
	p.returnLoan(c)
}
