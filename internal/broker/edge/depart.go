package edge

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// In a planned disconnect, the deliveries to a client stop first. The edge then waits for their acknowledgements, so
// that the client's next connection receives no duplicates.

func (c *line) PrepareDisconnect(ctx context.Context) {
	c.expectReconnect()
	limit := departingTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if c.stopDeliveries(ctx) {
		c.ec.awaitSettled(ctx)
		c.awaitCatchUp(ctx)
	}
}

// stopDeliveries also updates the count of the messages that the disconnect would discard. It reports whether the master has
// answered in time.
func (c *line) stopDeliveries(ctx context.Context) bool {
	stopped := make(chan struct{})
	q := c.request(relaywire.CallStopDeliveries, relaywire.None{})
	q.update = c.ec.recordDiscarded
	q.done = func(error) { close(stopped) } // after an error, the connection has ended
	c.ec.e.mu.Lock()
	c.ec.departing = true
	c.ec.e.submit(q)
	select {
	case <-stopped:
		return true
	case <-ctx.Done():
		return false
	}
}

// awaitCatchUp gives a busy client time to finish the messages that its disconnect would discard.
func (c *line) awaitCatchUp(ctx context.Context) {
	for c.wouldDiscard() {
		if timing.Sleep(ctx, catchUpPoll) != nil || !c.stopDeliveries(ctx) {
			return
		}
	}
}

func (c *line) wouldDiscard() bool {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	return c.ec.discarded > 0 && !c.Ended.Load()
}

const (
	// departingTimeout limits the wait for the acknowledgements of a client, and departingQuiet ends that
	// wait if none has arrived for this long.
	departingTimeout = 2 * time.Second
	departingQuiet   = 500 * time.Millisecond
	departingPoll    = 2 * time.Millisecond
	catchUpPoll      = 50 * time.Millisecond
)

// awaitSettled waits until the stopped subscriptions have no outstanding deliveries.
func (ec *connection) awaitSettled(ctx context.Context) {
	poll := time.NewTicker(departingPoll)
	defer poll.Stop()
	for last, moved := -1, time.Now(); ; {
		n := ec.unsettled()
		if n != last {
			last, moved = n, time.Now()
		}
		if n == 0 || time.Since(moved) >= departingQuiet {
			return
		}
		select {
		case <-poll.C:
		case <-ec.main.Ctx.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

// unsettled counts the outstanding deliveries of the stopped subscriptions. It includes those that
// open transactions have acknowledged.
func (ec *connection) unsettled() (n int) {
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	for _, es := range ec.subs {
		if es.spec.OutlivesDisconnect(ec.main.Info()) {
			n += es.Counts().Unsettled
		}
	}
	return n
}
