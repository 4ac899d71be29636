package master

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// A purge, removal or move must not overlap the export. The next master would import messages that
// the operation has removed, and would miss those that are on their way to another queue.

// beginRemoval registers an operation that takes messages out of a queue. Unless it returns an
// error, the caller must call endRemoval.
func (h *handoverProgress) beginRemoval(op string) error {
	h.removals.Add(1) // first, so that HandOver cannot miss an operation that is allowed
	if h.sealed.Load() {
		h.endRemoval()
		return transferError(op)
	}
	return nil
}

func (h *handoverProgress) endRemoval() { h.removals.Add(-1) }

// awaitRemovals waits until the running operations have finished their current steps, and until no
// non-persistent message is being dead-lettered. Flow control may block a move, so the wait uses at most
// a quarter of the time that ctx has left.
func (h *handoverProgress) awaitRemovals(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.master.ctx, cancel)()
	if h.master.syncLog(ctx) != nil || h.master.syncShards(ctx) != nil { // a send in flight can start a resend
		return
	}
	limit := timing.Timeout(handoverRemovals)
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) / 4
	}
	defer time.AfterFunc(limit, cancel).Stop()
	for h.removals.Load() > 0 || h.movesVolatile(ctx) {
		select {
		case <-time.After(handoverPoll):
		case <-ctx.Done():
			return
		}
	}
}

// movesVolatile reports whether a mailbox with non-persistent messages has pending moves.
func (h *handoverProgress) movesVolatile(ctx context.Context) bool {
	var moving atomic.Bool
	for _, s := range h.master.shards {
		if s.runAndWait(ctx, func() {
			for box := range s.boxes {
				if box.stats.volatile.Load() > 0 {
					s.releaseHeld(box)
					if s.perform(box); box.pendingMoves > 0 {
						s.mark(box) // the dispatch proposes the moves
						moving.Store(true)
					}
				}
			}
		}) != nil {
			return false
		}
	}
	return moving.Load()
}

// fence refuses all further changes of messages, and waits until the earlier ones are submitted. A later
// change could leave a confirmed message in the memory of this master, after the export has read it.
func (h *handoverProgress) fence(ctx context.Context) error {
	h.fenced.Store(true)
	for h.changing.Load() > 0 {
		if err := timing.Sleep(ctx, handoverPoll); err != nil {
			return err
		}
	}
	return nil
}

// unlessFenced calls submit and reports true, unless the export has begun.
func (h *handoverProgress) unlessFenced(submit func()) bool {
	h.changing.Add(1) // first, so that fence cannot miss a call that is allowed
	defer h.changing.Add(-1)
	open := !h.fenced.Load()
	if open {
		submit()
	}
	return open
}

// propose is Store.Propose for a batch that may add or remove messages.
func (ms *master) propose(b *store.Batch, done func(store.Result, error)) {
	if !ms.handover.unlessFenced(func() { ms.cfg.Store.Propose(b, done) }) {
		done(store.Result{}, store.ErrRefused)
	}
}

// transferError returns the error for a request that a sealed master refuses.
func transferError(op string) error {
	return &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "leadership is being transferred"}
}
