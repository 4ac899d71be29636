package master

import (
	"math"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
)

// termMemory has the accounts in which a master pays for the state that all its clients share. Transactions and
// deliveries are in the accounts of their connections instead.
//
// A shared account stands for many clients, so it must not be stopped as the largest holder whenever transactions or deliveries
// take memory. The budget's rule therefore compares it with what the other shared accounts leave, until the budget is
// overdrawn. Each account leaves room for the others, so stored objects cannot lock out connections and consumers.
type termMemory struct {
	budget *budget.Budget
	all    []*sharedAccount
	total  atomic.Int64
}

// The parts of the available memory that a sharedAccount may take, in percent.
const (
	neededPart   = 75 // the budget's rule
	optionalPart = 20 // for state that the master can do without
)

// leastDivisor defines the part of the budget that each shared account may always hold.
const leastDivisor = 64

// A sharedAccount is safe for concurrent use.
type sharedAccount struct {
	memory  *termMemory
	account *budget.Account
	part    int64
	bytes   atomic.Int64 // far below zero after the end of the term
}

// open returns a new account. Only the start of a master calls it.
func (m *termMemory) open(use budget.Use, part int64) *sharedAccount {
	a := &sharedAccount{memory: m, account: m.budget.Account(use), part: part}
	m.all = append(m.all, a)
	return a
}

// overdrawn reports whether more than the whole budget is used, by about a twelfth. A smaller excess must not lock out
// new clients: it comes from what each connection may always receive and deliver.
func (m *termMemory) overdrawn() bool {
	return !m.budget.Account(budget.Objects).Fits(-m.budget.Size() / 16)
}

// close returns all memory to the budget. Later changes of the accounts have no effect.
func (m *termMemory) close() {
	for _, a := range m.all {
		if a.bytes.Load() >= 0 {
			a.add(math.MinInt64 / 2)
		}
	}
}

// returnMemory follows the end of the term. A relayed connection is not closed then, because it continues at the next master.
func (c *localConn) returnMemory() {
	if !c.relayed() {
		return
	}
	c.room.Close()
	for _, t := range c.transactions() {
		g, _ := t.take()
		c.txMemory.Give(g.memory)
	}
}

// capacity returns the limit of the account on an otherwise idle node.
func (a *sharedAccount) capacity() int64 { return a.memory.budget.Size() * a.part / 100 }

// add counts n bytes, which may be negative. The budget pays for at most the capacity, because a node with more memory
// may have stored the objects, and clients must still be able to consume them.
func (a *sharedAccount) add(n int64) {
	paid := func(bytes int64) int64 { return min(max(bytes, 0), a.capacity()) }
	bytes := a.bytes.Add(n)
	if change := paid(bytes) - paid(bytes-n); change != 0 {
		a.account.Force(change)
		a.memory.total.Add(change)
	}
}

// limit returns the bytes that the account may hold now.
func (a *sharedAccount) limit() int64 {
	b := a.memory.budget
	least := b.Size() / leastDivisor
	if a.memory.overdrawn() {
		return least
	}
	others := a.memory.total.Load() - a.account.Held()
	return max((b.Size()-others)*a.part/100, least)
}

func (a *sharedAccount) fits(n int) bool { return a.bytes.Load()+int64(n) <= a.limit() }

// check returns an error unless n more bytes fit.
func (a *sharedAccount) check(op string, n int) error {
	if a.fits(n) {
		return nil
	}
	return broker.Errorf(broker.KindResourceLimit, op, "%s", a.account.Shortage())
}
