package broker

import (
	"context"
	"time"

	"github.com/quorate/quorate/store"
)

// deletionTimeout is how long a sender waits for the outcome of a queue's deletion. A deletion
// normally takes one log flush.
const deletionTimeout = time.Second

// deleteQueue deletes the queue x.box. A concurrent sender to the queue waits for the outcome of
// the deletion, and then creates the queue again.
func (r *master) deleteQueue(ctx context.Context, op string, x *exit) (store.Outcome, error) {
	box, ended := x.box, make(chan struct{})
	if !box.deletion.CompareAndSwap(nil, &ended) {
		return store.Outcome{}, errorf(KindInUse, op, "%s is already being deleted", box.dest)
	}
	return r.proposeAndWait(ctx, op, x.batch(), func(out store.Outcome, err error) {
		defer close(ended)
		if err != nil || out.Code == store.NotEmpty || out.Code == store.Locked {
			box.deletion.Store(nil)
			return
		}
		x.applied(&out)
		r.queueDeleted(box.dest.Name, box)
	})
}

// awaitDeletions waits while one of the message's queues is being deleted. It reports
// false if that takes too long.
func (s *outgoing) awaitDeletions(ctx context.Context) bool {
	for _, b := range s.boxes {
		ended := b.deletion.Load()
		if ended == nil {
			continue
		}
		timeout := time.NewTimer(deletionTimeout)
		defer timeout.Stop()
		select {
		case <-*ended:
		case <-ctx.Done():
			return false
		case <-timeout.C:
			return false
		}
	}
	return true
}
