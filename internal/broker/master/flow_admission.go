package master

import (
	"context"
	"sync"
	"sync/atomic"
)

// An admission limits the bytes in flight: proposals that the log has not applied, and messages
// that have not reached their shard. Waiting senders are admitted in FIFO order, except in acquireInFlight. A connection
// requests one message at a time, so no connection can starve the others.
type admission struct {
	limit int64

	unspilled atomic.Int64 // the part of used that the spill has refused

	mu      sync.Mutex
	used    int64
	waiters []*waiter
}

type waiter struct {
	n     int64
	grant chan struct{}
}

// acquire reserves n bytes, and blocks until they are available. A message larger than the limit is
// admitted when nothing else is in flight.
func (a *admission) acquire(ctx context.Context, n int64) error {
	a.mu.Lock()
	if a.acquireAtOnce(n) {
		a.mu.Unlock()
		return nil
	}
	w := &waiter{n, make(chan struct{})}
	a.waiters = append(a.waiters, w)
	a.mu.Unlock()
	select {
	case <-w.grant:
		return nil
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, o := range a.waiters {
		if o == w {
			a.waiters = append(a.waiters[:i], a.waiters[i+1:]...)
			a.serve()
			return ctx.Err()
		}
	}
	a.used -= n // granted at the same moment
	a.serve()
	return ctx.Err()
}

// modestSend is the largest weight in bytes of a send that may overtake the waiting ones.
const modestSend = 16 << 10

// acquireInFlight reserves the bytes of a connection's request. A small request that only the log must handle does not
// wait if the connection has nothing else in its pipeline. Its client throttles itself, and one message for many
// subscribers may take minutes to spill.
func (c *localConn) acquireInFlight(w requestWeight) error {
	a := &c.master.admission
	if a.tryAcquire(w.inFlight) {
		return nil
	}
	if onlyLogged := w.logged == w.disk && !w.spills; onlyLogged && w.inFlight <= modestSend && c.pipe.isEmpty() {
		a.take(w.inFlight)
		return nil
	}
	return a.acquire(c.Ctx, w.inFlight)
}

// tryAcquire reserves n bytes if that needs no wait.
func (a *admission) tryAcquire(n int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.acquireAtOnce(n)
}

func (a *admission) acquireAtOnce(n int64) bool {
	ok := len(a.waiters) == 0 && a.fits(n)
	if ok {
		a.used += n
	}
	return ok
}

// awaitRoom waits until the bytes in flight are within the limit, or until ctx ends.
func (a *admission) awaitRoom(ctx context.Context) { _ = a.acquire(ctx, 0) }

// take reserves n bytes without waiting, even beyond the limit.
func (a *admission) take(n int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.used += n
}

// fits reports whether n bytes can be admitted. The messages that the spill has refused have a second
// allowance of the same size, so that a failed spill does not block persistent messages.
func (a *admission) fits(n int64) bool {
	used := a.used - min(a.unspilled.Load(), a.limit)
	return used <= 0 || used+n <= a.limit
}

// addUnspilled changes the number of reserved bytes that the spill has refused.
func (a *admission) addUnspilled(n int64) {
	a.unspilled.Add(n)
	a.release(0)
}

func (a *admission) release(n int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.used -= n
	a.serve()
}

func (a *admission) serve() {
	for len(a.waiters) > 0 && a.fits(a.waiters[0].n) {
		w := a.waiters[0]
		a.waiters = a.waiters[1:]
		a.used += w.n
		close(w.grant)
	}
}

func (a *admission) inFlight() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.used
}
