package client

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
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
	settled   bool        // the application has settled a delivery of conn
	failed    uint64      // the deliveries up to this number belong to a failed transaction
	returned  uint64      // the deliveries up to this number are back at the broker; see returnFailedBatch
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
		u.conn, u.list, u.settled = d.conn, nil, false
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
	u.settled = true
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
		for _, r := range taken {
			if r.number > u.returned {
				u.list, u.failed = append(u.list, r), max(u.failed, r.number)
			}
		}
		slices.SortFunc(u.list, func(a, b received) int { return cmp.Compare(a.number, b.number) })
	}
}

// fail marks the listed deliveries as the batch of a lost transaction. Unless the transaction is known to use the
// subscription, a settlement since the reconnect shows that the application has begun a new batch.
func (u *unsettled) fail(usedByTx bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if usedByTx || !u.settled {
		u.failed = u.count
	}
}

// takeFailed empties the list if it has a delivery of a failed transaction, and then returns its connection.
func (u *unsettled) takeFailed() *connection {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.list) == 0 || u.list[0].number > u.failed || u.conn.isBroken() {
		return nil
	}
	u.list, u.returned = nil, u.count
	return u.conn
}

// errReturned refuses the settlement of a delivery that returnFailedBatch has returned.
var errReturned = fmt.Errorf("%w: the delivery was returned with the batch of a failed transaction", ErrLost)

// check returns errReturned if the delivery with the given number has been returned. 0 is no such number.
func (u *unsettled) check(number uint64) error {
	if number == 0 {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if number <= u.returned {
		return errReturned
	}
	return nil
}

// returnFailedBatch precedes each Receive of a cumulative subscription. If the application moves on without settling the
// deliveries of a failed transaction, its next acknowledgement would consume them. Only the end of the subscription
// returns them in every protocol, so the client unsubscribes and subscribes again.
func (s *Subscription) returnFailedBatch() {
	if !s.spec.keepsMessages() {
		return
	}
	l := s.unsettled.takeFailed()
	if l == nil {
		return
	}
	s.mu.Lock()
	ended := s.mu.err != nil
	if !ended {
		s.mu.inbox, s.mu.returning = nil, l
	}
	s.mu.Unlock()
	if !ended { // after an error, the next connection restores the subscription
		_ = l.callAsync(func(r receipt) packet { return s.c.protocol.unsubscribe(s, false, r) }, func(err error) { s.resume(l, err) })
	}
}

// resume subscribes again after returnFailedBatch has unsubscribed with the outcome err.
func (s *Subscription) resume(l *connection, err error) {
	if err != nil {
		l.fail(err)
		return
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if !slices.Contains(s.c.mu.subs, s) {
		return
	}
	s.mu.Lock()
	s.mu.returning = nil
	s.mu.Unlock()
	l.request(s.receipt, s.packet, func(err error) { s.c.handleResubscribe(s, err) })
}

// isReturning reports whether returnFailedBatch has ended the subscription on l, and resume has not followed.
func (s *Subscription) isReturning(l *connection) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.returning == l
}

// keepsMessages reports whether the end of the subscription returns its messages to a queue or a durable subscription.
func (spec *Spec) keepsMessages() bool {
	onlyTopics := strings.Contains(spec.Destination, "topic/") && !strings.Contains(spec.Destination, "queue/")
	return !spec.Browse && (spec.Durable != "" || !onlyTopics)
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
	d.settled.Store(true)
	d.tx.Store(tx)
	var covered []received
	if d.sub.spec.Cumulative {
		covered = d.sub.unsettled.take(d, refused)
	}
	return settlement{d.sub, d.number, d.conn.c.protocol.settle(d, covered, refused, tx, r)}, covered
}
