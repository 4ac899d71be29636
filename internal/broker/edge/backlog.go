package edge

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// A planned disconnect ends the temporary queues and non-durable subscriptions of a client that cannot resume them.
// Only the master knows their backlog, so an edge asks before a drain, and receives the count with each disconnect.

// recordDiscarded records the result of the call StopDeliveries or Close. The first stands if the node stops before
// the connection is closed. Edge.mu is held.
func (ec *connection) recordDiscarded(a *answer) {
	if n, err := a.decode(relaywire.CallClose); err == nil {
		ec.e.discarded.Add(n - ec.discarded)
		ec.discarded = n
	}
}

// countLostSend counts a failed send whose client expects no reply, if a disconnect has caused the failure or hides it.
func (e *Edge) countLostSend(q *request, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if q.inTx != nil || q.logged {
		return
	}
	expectsNoReply := q.Producer.NoReply || q.done == nil
	lostInDisconnect := broker.EndsConnection(err) || q.ec.departing && broker.KindOf(err) == broker.KindResourceLimit
	if expectsNoReply && lostInDisconnect {
		e.discarded.Add(1)
	}
}

// Discarded returns the number of messages in temporary queues and non-durable subscriptions that planned disconnects
// have discarded since ResetDiscarded. The number includes the sends that were lost with their connection, if their
// client expected no reply.
func (e *Edge) Discarded() int64 { return max(e.discarded.Load(), 0) }

// ResetDiscarded restarts the count of Discarded.
func (e *Edge) ResetDiscarded() { e.discarded.Store(0) }

// Backlog returns the number of unacknowledged messages that a planned disconnect of all clients would discard. It first
// gives the consumers the time wait to take them.
func (e *Edge) Backlog(ctx context.Context, wait time.Duration) (int64, error) {
	e.mu.Lock()
	carrier := e.newConn(broker.ConnInfo{}, nil, broker.DiscardOutlet{})
	q := carrier.request(relaywire.CallEdgeBacklog, wait)
	q.waiter = make(chan *answer, 1)
	q.update = func(*answer) { delete(e.conns, carrier.ec.number) }
	e.submit(q)
	select {
	case a := <-q.waiter:
		return a.decode(relaywire.CallEdgeBacklog)
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
