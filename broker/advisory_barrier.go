package broker

import (
	"context"
	"sync/atomic"
)

// awaitDispatch waits until the advisories that are already queued for the advisory topic of e have
// been dispatched. It does not wait for a full prefetch window or for the renewal of a lapsed lease.
// The caller must hold no lock.
func (a *advisor) awaitDispatch(ctx context.Context, e Event) {
	if a.off || a.watchers[subject(&e)].Load() == 0 {
		return
	}
	a.awaitBarrier(ctx, e)
}

// awaitQueued waits until the queued events are published, if s will receive a replay of existing
// objects. Otherwise s would receive an advisory from such an event and another from the replay. The
// caller must hold no lock.
func (a *advisor) awaitQueued(ctx context.Context, s *Subscription) {
	if a.waiting.Load() > 0 && s.matchingSubjects().replayed() {
		a.awaitBarrier(ctx, Event{})
	}
}

// awaitBarrier queues e as a barrier and waits for passBarrier.
func (a *advisor) awaitBarrier(ctx context.Context, e Event) {
	e.dispatched = make(chan struct{})
	a.waiting.Add(1)
	a.inbox.post(e)
	select {
	case <-e.dispatched:
	case <-ctx.Done():
	case <-a.r.ctx.Done():
	}
}

// passBarrier closes e.dispatched after each shard with a subscriber has dispatched the earlier
// advisories. A barrier without an event kind waits for no shard.
func (a *advisor) passBarrier(e *Event) {
	if e.Kind == 0 {
		close(e.dispatched)
		return
	}
	t, watchers := a.subscribers(advisoryTopic(e))
	boxes := map[*shard]*mailbox{}
	for _, l := range append(t.listeners(), watchers...) {
		boxes[l.box.shard] = l.box
	}
	dispatched := e.dispatched // the advisor reuses e
	if len(boxes) == 0 {
		close(dispatched)
		return
	}
	var remaining atomic.Int64
	remaining.Store(int64(len(boxes)))
	for _, box := range boxes {
		afterDispatch(box, func() {
			if remaining.Add(-1) == 0 {
				close(dispatched)
			}
		})
	}
}

// afterDispatch calls f on the shard of box, after the shard has dispatched the messages that were
// posted to it earlier. A shard dispatches between two rounds of events, so f runs in the second.
func afterDispatch(box *mailbox, f func()) {
	inbox := &box.shard.inbox
	inbox.post(event{kind: evFunc, box: box, call: func() {
		inbox.post(event{kind: evFunc, box: box, call: f})
	}})
}
