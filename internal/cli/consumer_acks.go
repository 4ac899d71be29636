package cli

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/client"
)

// An ackTracker tracks the acknowledgements of one subscription. It records which are still in
// flight, and which have an unknown outcome because the connection broke.
type ackTracker struct {
	confirmed, unconfirmed *atomic.Uint64
	batch                  int            // number of messages that are acknowledged together
	client                 *client.Client // set only if acknowledgements are sent in transactions

	batched []*client.Delivery

	inFlight sync.WaitGroup
	mu       sync.Mutex
	unknown  map[deliveryKey]bool // the messages whose acknowledgement is not confirmed; true if it may have arrived
}

// A deliveryKey recognizes the redelivery of a message. The id is not enough, because copies share it and a sender can reuse it.
type deliveryKey struct {
	id, sent, destination, original string
	body                            [sha256.Size]byte
}

func keyOf(d *client.Delivery) deliveryKey {
	return deliveryKey{d.Header("message-id"), d.Header("timestamp"), d.Header("destination"), d.Header("original-destination"), sha256.Sum256(d.Body)}
}

// ack adds a message to the current batch, and sends the batch when it is full.
func (b *ackTracker) ack(d *client.Delivery) {
	if b.batched = append(b.batched, d); len(b.batched) >= b.batch {
		b.flush()
	}
}

// flush acknowledges the current batch.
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

// ackInTransaction acknowledges the messages in one transaction, except those of an earlier connection.
func (b *ackTracker) ackInTransaction(all []*client.Delivery) {
	ctx := context.Background() // no timeout is needed, because the calls return when the connection closes
	atOnce, cancel := context.WithCancel(ctx)
	cancel() // Begin must not wait for the next connection, which could not acknowledge these messages
	tx, err := b.client.Begin(atOnce)
	all = slices.DeleteFunc(all, func(d *client.Delivery) bool {
		if err != nil {
			return false
		}
		if err = tx.Ack(d); !errors.Is(err, client.ErrLost) {
			return false
		}
		b.outcomeHandler(d)(err)
		err = nil // an abort would not return the other messages
		return true
	})
	if err == nil {
		err = tx.Commit(ctx)
	} else if tx != nil {
		err = errors.Join(err, tx.Abort(ctx))
	}
	for _, d := range all {
		b.outcomeHandler(d)(err)
	}
}

// outcomeHandler registers an acknowledgement as in flight, and returns the callback that records
// its outcome.
func (b *ackTracker) outcomeHandler(d *client.Delivery) func(error) {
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
			b.unknown = map[deliveryKey]bool{}
		}
		b.unknown[keyOf(d)] = errors.Is(err, client.ErrUnknown)
	}
}

// isRepeat reports whether d is a redelivery of a message that is in the current batch, or whose
// acknowledgement has an unknown outcome. The redelivery proves that the broker did not receive
// that acknowledgement, so isRepeat stops tracking it.
func (b *ackTracker) isRepeat(d *client.Delivery) bool {
	id := d.Header("message-id")
	if d.Redelivered() {
		for i, o := range b.batched {
			if o.Header("message-id") == id && keyOf(o) == keyOf(d) {
				b.batched = slices.Delete(b.batched, i, i+1)
				return true
			}
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.unknown) == 0 {
		return false
	}
	key := keyOf(d)
	_, known := b.unknown[key]
	if known {
		delete(b.unknown, key)
		b.unconfirmed.Add(^uint64(0))
	}
	return known
}

// wait flushes the batch and waits until no acknowledgement is in flight. It returns the number of
// unknown outcomes.
func (b *ackTracker) wait() int {
	b.flush()
	b.inFlight.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.unknown)
}

// assumeConfirmed counts the acknowledgements that may have arrived as confirmed. The caller has observed that the broker
// did not redeliver those messages.
func (b *ackTracker) assumeConfirmed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, sent := range b.unknown {
		if sent {
			b.confirmed.Add(1)
			b.unconfirmed.Add(^uint64(0))
		}
	}
	b.unknown = nil
}
