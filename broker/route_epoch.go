package broker

import (
	"context"
	"sync/atomic"
)

// A message is assigned to stored subscriptions when it is routed, and to non-durable subscriptions
// when it is published. If a stored subscription replaced a non-durable one in between, neither
// would receive the message.

// A routeEpoch counts the unpublished topic messages that were routed between two such replacements.
// A send joins its epoch after flow control, so that a blocked producer delays no subscriber. If
// the epoch has ended by then, the message is routed again.
type routeEpoch struct {
	refs  atomic.Int64 // the sends, plus one while the epoch is current, plus one until the previous epoch has ended
	next  *routeEpoch
	ended chan struct{}
}

func newRouteEpoch(refs int64) *routeEpoch {
	e := &routeEpoch{ended: make(chan struct{})}
	e.refs.Store(refs)
	return e
}

// join adds a reference. It reports false if the epoch has ended.
func (e *routeEpoch) join() bool {
	for n := e.refs.Load(); n > 0; n = e.refs.Load() {
		if e.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// leave drops a reference. e may be nil.
func (e *routeEpoch) leave() {
	for ; e != nil && e.refs.Add(-1) == 0; e = e.next {
		close(e.ended)
	}
}

// awaitRouted waits until no send can publish a message with a route from before the call.
func (d *registry) awaitRouted(ctx context.Context) error {
	next := newRouteEpoch(2)
	old := d.epoch.Swap(next)
	old.next = next
	old.leave()
	select {
	case <-old.ended:
		return nil
	case <-ctx.Done():
		return closedError("subscribe")
	}
}
