package client

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// An unsettled lists the deliveries that the next acknowledgement of a cumulative subscription covers.
type unsettled struct {
	commits atomic.Int32 // unanswered commits with acknowledgements of the subscription

	mu        sync.Mutex
	conn      *connection // of the list
	list      []received  // in the order of Receive
	count     uint64
	abandoned *connection // the last connection that was lost with a non-empty list
}

// A received identifies a delivery without keeping its message in memory.
type received struct {
	number uint64
	handle any
}

// add records a delivery that Receive returns.
func (u *unsettled) add(d *Delivery) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.conn != d.conn {
		if len(u.list) > 0 {
			u.abandoned = u.conn
		}
		u.conn, u.list = d.conn, nil
	}
	u.count++
	d.number = u.count
	u.list = append(u.list, received{d.number, d.handle})
}

// take removes and returns the deliveries that a settlement of d covers. A rejection covers only d.
func (u *unsettled) take(d *Delivery, refused bool) []received {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.conn != d.conn {
		return nil
	}
	from := 0
	to, found := slices.BinarySearchFunc(u.list, d.number, func(r received, n uint64) int { return cmp.Compare(r.number, n) })
	if refused {
		from = to
	}
	if found {
		to++
	}
	taken := slices.Clone(u.list[from:to])
	u.list = slices.Delete(u.list, from, to)
	return taken
}

// restore is the inverse of take, for a transaction that was aborted on l.
func (u *unsettled) restore(l *connection, taken []received) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.conn == l {
		u.list = append(u.list, taken...)
		slices.SortFunc(u.list, func(a, b received) int { return cmp.Compare(a.number, b.number) })
	}
}

// abandonedSince reports whether l or a later connection was lost while the application held deliveries.
func (u *unsettled) abandonedSince(l *connection) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.abandoned != nil && u.abandoned.number >= l.number
}

// settlement returns the packet that acknowledges or rejects d, and the deliveries of a cumulative subscription that it
// covers. tx may be nil.
func (d *Delivery) settlement(refused bool, tx *Tx, r receipt) (packet, []received) {
	var covered []received
	if d.sub.spec.Cumulative {
		covered = d.sub.unsettled.take(d, refused)
	}
	return settlement{d.sub, d.conn.c.protocol.settle(d, covered, refused, tx, r)}, covered
}
