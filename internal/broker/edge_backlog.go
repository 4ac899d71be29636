package broker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// A planned disconnect ends the temporary queues and non-durable subscriptions of a client that cannot resume them.
// Only the master knows their backlog, so an edge asks before a drain, and receives the count with each disconnect.

// endingMailboxes returns the mailboxes that a planned disconnect of c would delete.
func (c *localConn) endingMailboxes() (all []*mailbox) {
	for _, s := range c.subscriptions() {
		if box := s.topicMailbox(); box != nil && !s.readsAdvisories() && !(c.returns() && s.resumable()) {
			all = append(all, box)
		}
	}
	if c.returns() || c.info.Via != "" { // see endTempWithConn
		return all
	}
	c.mu.Lock()
	temps := slices.Collect(maps.Keys(c.mu.temps))
	c.mu.Unlock()
	c.r.registry.mu.RLock()
	defer c.r.registry.mu.RUnlock()
	for _, d := range temps {
		if box, ok := c.r.registry.temps[d].(*mailbox); ok {
			all = append(all, box)
		}
	}
	return all
}

// countDiscarded returns the number of messages that a planned disconnect discards, including those that Leave has
// already discarded. It returns 0 for any other disconnect.
func (c *localConn) countDiscarded() (n int64) {
	if !c.expected.Load() {
		return 0
	}
	boxes := c.endingMailboxes()
	if len(boxes) > 0 {
		_ = c.r.countArrivals(c.r.ctx) // it fails only at the end of the term
	}
	for _, box := range boxes {
		n += max(box.stats.volatile.Load(), 0)
	}
	return max(n, c.discarded.Load())
}

// recordDiscarded records the result of the call StopDeliveries or Close. The first stands if the node stops before
// the connection is closed. Edge.mu is held.
func (ec *edgeConn) recordDiscarded(a *answer) {
	if n, err := callClose.result(a); err == nil {
		ec.e.discarded.Add(n - ec.discarded)
		ec.discarded = n
	}
}

// countLostSend counts a failed send whose client expects no reply, if a disconnect has caused the failure or hides it.
func (e *Edge) countLostSend(q *edgeRequest, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if (q.Producer.NoReply || q.done == nil) && q.inTx == nil && !q.logged && (endsConnection(err) || q.ec.departing && KindOf(err) == KindResourceLimit) {
		e.discarded.Add(1)
	}
}

// Discarded returns the number of messages in temporary queues and non-durable subscriptions that planned disconnects
// have discarded since ResetDiscarded. The number includes the sends that
// were lost with their connection, if their client expected no reply.
func (e *Edge) Discarded() int64 { return max(e.discarded.Load(), 0) }

// ResetDiscarded restarts the count of Discarded.
func (e *Edge) ResetDiscarded() { e.discarded.Store(0) }

// Backlog returns the number of undelivered messages that a planned disconnect of all clients would discard. It first
// gives the consumers the time wait to take them.
func (e *Edge) Backlog(ctx context.Context, wait time.Duration) (int64, error) {
	e.mu.Lock()
	carrier := e.newConn(ConnInfo{}, nil, discardOutlet{})
	q := callEdgeBacklog.request(carrier, wait)
	q.waiter = make(chan *answer, 1)
	q.update = func(*answer) { delete(e.conns, carrier.ec.number) }
	e.submit(q)
	select {
	case a := <-q.waiter:
		return callEdgeBacklog.result(a)
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// backlog serves Edge.Backlog. As in WatchHandover, a mailbox counts only until it is done with its present messages.
func (rl *relay) backlog(wait time.Duration) (int64, error) {
	if err := rl.r.countArrivals(rl.ctx); err != nil {
		return 0, err
	}
	goals := map[*mailbox]backlogMark{}
	for _, rc := range rl.connections() {
		if c := rc.conn.Load(); c != nil {
			for _, box := range c.endingMailboxes() {
				goals[box] = box.markBacklog()
			}
		}
	}
	for end := time.Now().Add(wait); ; {
		var total int64
		for box, goal := range goals {
			if n := box.undeliveredVolatile(); n > 0 && !box.hasPassed(goal) && !box.deleted.Load() {
				total += n
			} else {
				delete(goals, box)
			}
		}
		if total == 0 || !time.Now().Before(end) || rl.frozen.Load() || timing.Sleep(rl.ctx, freezeGrace) != nil {
			return total, nil
		}
	}
}
