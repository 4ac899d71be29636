package ledger

import "sync/atomic"

// Counters are the source of a Balance. Any goroutine may add to them, and they are never reset.
type Counters struct {
	enqueued     atomic.Uint64
	recovered    atomic.Uint64
	acknowledged atomic.Uint64
	others       atomic.Pointer[[ReasonLimit]atomic.Uint64] // allocated on first use: most queues never need them

	sampledEnqueued, sampledLeft Mark // see Sample
}

// AddEnqueued counts one message that has entered the destination.
func (c *Counters) AddEnqueued() { c.enqueued.Add(1) }

// AddRecovered counts the messages that earlier masters left in the destination.
func (c *Counters) AddRecovered(n uint64) { c.recovered.Add(n) }

// Add counts n messages under a reason.
func (c *Counters) Add(r Reason, n uint64) {
	if r == Acknowledged {
		c.acknowledged.Add(n)
		return
	}
	if c.others.Load() == nil {
		c.others.CompareAndSwap(nil, new([ReasonLimit]atomic.Uint64))
	}
	c.others.Load()[r].Add(n)
}

// Balance returns the counts, with the given number of pending messages.
func (c *Counters) Balance(pending uint64) Balance {
	b := Balance{Pending: pending, Recovered: c.recovered.Load()}
	if others := c.others.Load(); others != nil {
		for r := range others {
			b.counts[r] = others[r].Load()
		}
	}
	b.counts[Acknowledged] = c.acknowledged.Load()
	b.Enqueued = b.Recovered + c.enqueued.Load()
	return b
}

// Sample sets exits, which is indexed by Reason, to the counts of the exits. It returns the number of
// pending messages according to the counts, and how many messages were enqueued and have left since the
// previous call. It can therefore have only one caller.
func (c *Counters) Sample(exits []uint64) (pending, enqueued, left uint64) {
	clear(exits)
	left = c.acknowledged.Load()
	exits[Acknowledged] = left
	if others := c.others.Load(); others != nil {
		for r := Acknowledged + 1; r < ReasonLimit; r++ {
			if n := others[r].Load(); n > 0 && r.IsExit() {
				exits[r] = n
				left += n
			}
		}
	}
	enqueued = c.enqueued.Load()
	entered := enqueued + c.recovered.Load()
	return entered - min(left, entered), c.sampledEnqueued.Advance(enqueued), c.sampledLeft.Advance(left)
}

// A Mark holds the value of a counter at the previous sample.
type Mark struct{ atomic.Uint64 }

// Advance returns the growth of the counter. A counter that was reset has grown from 0.
func (m *Mark) Advance(now uint64) uint64 {
	before := m.Load()
	if now == before {
		return 0
	}
	m.Store(now)
	if now < before {
		return now
	}
	return now - before
}
