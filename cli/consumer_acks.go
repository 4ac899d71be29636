package cli

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/client"
)

// An ackBook keeps the acknowledgements of one subscription: how many have no outcome
// yet, and for which messages the outcome is unknown, because the connection broke.
type ackTracker struct {
	confirmed, unconfirmed *atomic.Uint64
	batch                  int            // how many are acknowledged at once
	client                 *client.Client // if they are acknowledged in a transaction, else nil

	batched []*client.Delivery

	inFlight sync.WaitGroup
	mu       sync.Mutex
	unknown  map[string]struct{} // ids of messages
}

// ack acknowledges a message without waiting, with others if they are to be acknowledged
// at once.
func (b *ackTracker) ack(d *client.Delivery) {
	if b.batched = append(b.batched, d); len(b.batched) >= b.batch {
		b.flush()
	}
}

// flush acknowledges what was gathered.
func (b *ackTracker) flush() {
	all := b.batched
	b.batched = nil
	if b.client != nil && len(all) > 0 {
		b.ackInTransaction(all)
		return
	}
	for _, d := range all {
		done := b.outcomeHandler(d)
		if err := d.AckAsync(done); err != nil {
			done(err)
		}
	}
}

// transaction acknowledges all or, if one of them came on an earlier connection, none.
func (b *ackTracker) ackInTransaction(all []*client.Delivery) {
	ctx := context.Background() // it ends with the connection
	tx, err := b.client.Begin(ctx)
	for _, d := range all {
		if err == nil {
			err = tx.Ack(d)
		}
	}
	if err == nil {
		err = tx.Commit(ctx)
	} else if tx != nil {
		err = errors.Join(err, tx.Abort(ctx))
	}
	for _, d := range all {
		b.outcomeHandler(d)(err)
	}
}

// expect returns what takes the outcome of an acknowledgement.
func (b *ackTracker) outcomeHandler(d *client.Delivery) func(error) {
	id := d.Header("message-id")
	b.inFlight.Add(1)
	return func(err error) {
		defer b.inFlight.Done()
		if err == nil {
			b.confirmed.Add(1)
			return
		}
		b.unconfirmed.Add(1)
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.unknown == nil {
			b.unknown = map[string]struct{}{}
		}
		b.unknown[id] = struct{}{}
	}
}

// again reports whether a message was acknowledged before, with an unknown outcome, or was
// about to be. That outcome is now known: the acknowledgement was lost.
func (b *ackTracker) isRepeat(d *client.Delivery) bool {
	id := d.Header("message-id")
	if d.Redelivered() {
		for i, o := range b.batched {
			if o.Header("message-id") == id {
				b.batched = slices.Delete(b.batched, i, i+1)
				return true
			}
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	_, known := b.unknown[id]
	if known {
		delete(b.unknown, id)
		b.unconfirmed.Add(^uint64(0))
	}
	return known
}

// wait waits until no acknowledgement is under way and returns for how many the outcome is
// unknown.
func (b *ackTracker) wait() int {
	b.flush()
	b.inFlight.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.unknown)
}

// settled notes that the messages of unknown outcome did not come again: the broker had
// their acknowledgements.
func (b *ackTracker) assumeConfirmed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := uint64(len(b.unknown))
	b.confirmed.Add(n)
	b.unconfirmed.Add(^(n - 1))
	b.unknown = nil
}
