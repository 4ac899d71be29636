package queue

import (
	"container/list"
	"sync"
	"sync/atomic"
)

// A Pool is credit shared by consumers of several machines. A wildcard subscription uses a Pool to
// have one prefetch for all of its queues.
//
// A consumer that has messages available but finds no credit joins a FIFO list of waiters. Returned
// credit is lent to the first waiters, one credit each. No queue can therefore starve another, and
// one credit wakes only one machine. A Pool is safe for concurrent use.
type Pool struct {
	budget *ByteBudget
	wake   func(*Consumer)
	free   atomic.Int64 // modified under mu; negative if the consumers are overdrawn

	mu         sync.Mutex
	flowCredit int       // the part of the credit that is not returned when a delivery is settled
	waiters    list.List // of *Consumer; non-empty only if there is no free credit or the byte budget is full
}

// NewPool returns a pool of n credits for consumers that share a byte budget, which may be
// nil. wake is called when credit is lent to a waiting consumer, on the goroutine that returned the
// credit. wake must arrange a Dispatch of the consumer's machine and must not block.
func NewPool(n int, budget *ByteBudget, wake func(*Consumer)) *Pool {
	p := &Pool{budget: budget, wake: wake}
	p.free.Store(int64(n))
	return p
}

// Free returns the credit that is not lent to any consumer.
func (p *Pool) Free() int { return int(p.free.Load()) }

// offers reports whether the pool has a credit for c.
func (p *Pool) offers(c *Consumer) bool { return c.lent.Load() > 0 || p.Free() > 0 }

// Flow is Machine.Flow for all consumers of the pool together.
func (p *Pool) Flow(n int) {
	p.mu.Lock()
	p.free.Add(int64(n - p.flowCredit))
	p.flowCredit = n
	p.lend()
}

// Flowing returns the number of unused credits from the last call of Flow.
func (p *Pool) Flowing() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flowCredit
}

// Give adds n credits to the pool. A negative n removes credits.
func (p *Pool) Give(n int) {
	p.mu.Lock()
	p.free.Add(int64(n))
	p.lend()
}

// Reopened notifies the pool that its byte budget is available again.
func (p *Pool) Reopened() { p.Give(0) }

// lend lends the free credit to the waiters. It is called with p.mu held and unlocks it.
func (p *Pool) lend() {
	var one [1]*Consumer
	woken := one[:0]
	for p.free.Load() > 0 && p.waiters.Len() > 0 && !p.budget.Full() {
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
	if debt := min(-p.free.Load(), c.lent.Load()); debt > 0 { // the credit was revoked after it had been lent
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

// wait appends c to the waiters unless it is already waiting. It returns false if credit is
// available for c now.
func (p *Pool) wait(c *Consumer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.lent.Load() > 0 || p.free.Load() > 0 && !p.budget.Full() {
		return false
	}
	if c.waitElem == nil {
		c.waitElem = p.waiters.PushBack(c)
	}
	if c.refused { // it has had its turn, and needs the credit together with its memory
		p.waiters.MoveToFront(c.waitElem)
	}
	return true
}

// returnLoan returns c's unused loaned credit to the pool.
func (p *Pool) returnLoan(c *Consumer) {
	if c.lent.Load() == 0 {
		return
	}
	p.mu.Lock()
	p.free.Add(c.lent.Swap(0))
	p.lend()
}

// leave removes c from the waiters and takes back its loans.
func (p *Pool) leave(c *Consumer) {
	p.mu.Lock()
	if c.waitElem != nil {
		p.waiters.Remove(c.waitElem)
		c.waitElem = nil
	}
	p.mu.Unlock()
	p.returnLoan(c)
}
