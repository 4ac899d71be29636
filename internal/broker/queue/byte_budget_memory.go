package queue

import (
	"cmp"
	"math"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/budget"
)

// Deliveries pays for the deliveries of all byte budgets with the node's memory. It is safe for concurrent use.
//
// Consumers fill their sockets and their prefetch, and enough of them would use up any amount of memory. Both only
// speed up the dispatch, so they yield long before the node has to refuse something: see Limit and MayHold.
type Deliveries struct {
	budget    *budget.Budget
	unwritten *budget.Account // of all connections
	holders   atomic.Int64    // the consumers with at least a meterStep of unacknowledged deliveries
}

// NewDeliveries returns the Deliveries of a node.
func NewDeliveries(b *budget.Budget) *Deliveries {
	return &Deliveries{budget: b, unwritten: b.Account(budget.Deliveries)}
}

// MinByteBudget is the limit in bytes of a budget while memory is scarce.
const MinByteBudget = 16 << 10

// Join makes r, which is the budget of a connection, pay for its deliveries. It must be called before r is used.
func (r *ByteBudget) Join(all *Deliveries) {
	r.all, r.pending.account, r.unacked.account = all, all.unwritten, all.budget.Account(budget.Deliveries)
}

// Limit returns the bytes at which r currently becomes full.
func (r *ByteBudget) Limit() int64 {
	if r.Scarce() {
		return r.leastLimit()
	}
	return r.limit
}

func (r *ByteBudget) leastLimit() int64 {
	if r.shared != nil {
		return 1
	}
	return min(r.limit, MinByteBudget)
}

// Scarce reports whether the unwritten deliveries exceed a third of the free memory, or one dispatch up to
// the limit could exceed what MayHold allows.
func (r *ByteBudget) Scarce() bool {
	r = cmp.Or(r.shared, r)
	unwritten := r.pending.account
	return !unwritten.Fits(2*unwritten.Held()) || !r.MayHold(2*r.limit)
}

// Affords reports whether n more bytes fit into the account of r's connection.
func (r *ByteBudget) Affords(n int64) bool { return cmp.Or(r.shared, r).unacked.account.Fits(n) }

// MayHold reports whether a consumer with n unacknowledged bytes may get more. All deliveries together may take about half
// of the available memory. Beyond that, a consumer goes on only if they would fit if no consumer held more than this one.
func (r *ByteBudget) MayHold(n int64) bool {
	all := cmp.Or(r.shared, r).all
	return all == nil || r.Affords(min(all.budget.Used(budget.Deliveries), max(all.holders.Load(), 1)*n)/2)
}

// CountUnacked pays for a change of the unacknowledged bytes of the part r.
func (r *ByteBudget) CountUnacked(before, now int64) {
	r.shared.unacked.add(now - before)
	if change := min(now/meterStep, 1) - min(before/meterStep, 1); change != 0 {
		r.shared.all.holders.Add(change)
	}
}

// Exempt stops paying for n bytes that have other memory. A negative n reverts that.
func (r *ByteBudget) Exempt(n int64) { r.pending.add(-n) }

// meterStep is the unit in which a meter pays. Most messages thus leave the counters of the node untouched. It covers
// the written bytes that an edge has not reported.
const meterStep = MinByteBudget / 2

// A meter pays for a number of bytes, rounded down.
type meter struct {
	account *budget.Account // may be nil
	bytes   atomic.Int64
}

func (m *meter) add(n int64) {
	bytes := m.bytes.Add(n)
	if steps := max(bytes, 0)/meterStep - max(bytes-n, 0)/meterStep; steps != 0 {
		m.account.Force(steps * meterStep)
	}
}

// close returns the memory. Later changes have no effect.
func (m *meter) close() { m.add(math.MinInt64 / 2) }
