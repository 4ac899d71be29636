package master

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// An admission limits the bytes in flight: proposals that the log has not applied, and messages
// that have not reached their shard. Waiting senders are admitted in FIFO order. A connection
// requests one message at a time, so no connection can starve the others.
//
// One message for many subscribers can keep the bytes above the limit for minutes, while its copies are spilled. Meanwhile,
// the senders that throttle themselves pass the others. They wait again below the limit, or a large message would never get its turn.
type admission struct {
	limit int64

	unspilled atomic.Int64 // the part of used that the spill has refused

	mu      sync.Mutex
	used    int64
	waiters []*waiter
	passers int   // the waiters that may pass
	passed  int64 // all bytes that have passed since used was last within the limit
}

type waiter struct {
	n      int64
	passes bool
	grant  chan struct{}
}

// modestSend is the largest weight in bytes of a send that may pass the waiting ones.
const modestSend = 16 << 10

// acquireInFlight reserves the bytes of a connection's request. That may pass others if it is small, needs only the log,
// and is alone in its pipeline.
func (c *localConn) acquireInFlight(w requestWeight) error {
	onlyLogged := w.logged == w.disk && !w.spills
	return c.master.admission.enter(c.Ctx, w.inFlight, func() bool { return onlyLogged && w.inFlight <= modestSend && c.pipe.isEmpty() })
}

// acquire reserves n bytes, and blocks until they are available. A message larger than the limit is
// admitted when nothing else is in flight.
func (a *admission) acquire(ctx context.Context, n int64) error {
	return a.enter(ctx, n, func() bool { return false })
}

// enter is acquire for a sender that may be allowed to pass.
func (a *admission) enter(ctx context.Context, n int64, passes func() bool) error {
	a.mu.Lock()
	if len(a.waiters) == 0 && a.fits(n) {
		a.used += n
		a.mu.Unlock()
		return nil
	}
	a.mu.Unlock()
	w := &waiter{n, passes(), make(chan struct{})}
	a.mu.Lock()
	if a.waiters = append(a.waiters, w); w.passes {
		a.passers++
	}
	a.serve()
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
			a.forget(w)
			a.serve()
			return ctx.Err()
		}
	}
	a.used -= n // granted at the same moment
	a.serve()
	return ctx.Err()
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
		a.grant(a.waiters[0])
		a.waiters = a.waiters[1:]
	}
	if a.used <= a.limit {
		a.passed = 0
	}
	if a.passers > 0 && a.used-a.passed > a.limit { // many passers could otherwise keep used above the limit themselves
		a.waiters = slices.DeleteFunc(a.waiters, func(w *waiter) bool {
			if w.passes {
				a.passed += w.n
				a.grant(w)
			}
			return w.passes
		})
	}
}

func (a *admission) grant(w *waiter) {
	a.forget(w)
	a.used += w.n
	close(w.grant)
}

func (a *admission) forget(w *waiter) {
	if w.passes {
		a.passers--
	}
}

func (a *admission) inFlight() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.used
}
