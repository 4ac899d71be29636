package broker

import (
	"context"
	"sync/atomic"
)

// awaitDispatch waits until the advisories that are already queued for the advisory topic of e have
// been dispatched. A subscriber whose prefetch window is full does not delay it. The caller must
// hold no lock.
func (a *advisor) awaitDispatch(ctx context.Context, e Event) {
	if a.off || a.watchers[subject(&e)].Load() == 0 {
		return
	}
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
// advisories.
func (a *advisor) passBarrier(e *Event) {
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
