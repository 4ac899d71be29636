package master

import (
	"context"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/storage/store"
)

// A pendingStep receives the outcome of one asynchronous step of the log or of a shard.
type pendingStep chan error

func (p pendingStep) wait(ctx context.Context) error {
	select {
	case err := <-p:
		return err
	case <-ctx.Done():
		return &broker.Error{Kind: broker.KindUnknown, Op: handoverOp, Err: ctx.Err()}
	}
}

// proposeBatch proposes a batch without waiting for its outcome.
func (ms *master) proposeBatch(b *store.Batch) pendingStep {
	p := make(pendingStep, 1)
	ms.cfg.Store.Propose(b, func(_ store.Result, err error) { p <- storeError(handoverOp, err) })
	return p
}

// syncLog waits until the log has applied all earlier proposals.
func (ms *master) syncLog(ctx context.Context) error {
	return ms.proposeBatch(new(store.Batch)).wait(ctx)
}

// hurryLog ends the delay of the earlier proposals; see store.Batch.Later.
func (ms *master) hurryLog() {
	ms.cfg.Store.Propose(new(store.Batch), func(store.Result, error) {}) // each of them learns of a failure by itself
}

// syncShards waits until each shard has handled its earlier events, and has received the pages that
// it had requested.
func (ms *master) syncShards(ctx context.Context) error {
	for _, s := range ms.shards {
		if _, err := s.readPage(ctx, request{box: &mailbox{shard: s}, query: new(queue.Query)}); err != nil {
			return err
		}
	}
	return nil
}

// countArrivals waits until the shards have handled their earlier events, and have thus counted the confirmed messages.
func (ms *master) countArrivals(ctx context.Context) error {
	for _, s := range ms.shards {
		if err := s.runAndWait(ctx, func() {}); err != nil {
			return err
		}
	}
	return nil
}

// runAndWait calls f on the shard's goroutine and waits for it.
func (s *shard) runAndWait(ctx context.Context, f func()) error {
	p := make(pendingStep, 1)
	s.inbox.post(event{kind: evFunc, call: func() {
		f()
		p <- nil
	}})
	return s.await(ctx, p)
}

// await waits for a step of the shard, which never completes after the end of the term.
func (s *shard) await(ctx context.Context, p pendingStep) error {
	select {
	case err := <-p:
		return err
	case <-ctx.Done():
		return p.wait(ctx)
	case <-s.master.ctx.Done():
		return broker.NotServing()
	}
}

// readPage passes a request to the loader after the shard's earlier events, and waits for the page.
func (s *shard) readPage(ctx context.Context, q request) (*page, error) {
	var result *page
	done := make(pendingStep, 1)
	q.then = func(p *page) {
		result = p
		done <- p.err
	}
	s.inbox.post(event{kind: evFunc, call: func() { s.loader.inbox.post(q) }})
	if err := s.await(ctx, done); err != nil {
		return nil, err
	}
	return result, nil
}
