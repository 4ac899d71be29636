package master

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/storage/store"
)

// sharedConsumers counts the consumers of a shared subscription, as defined by MQTT 5 and JMS 2.0.
// An unshared durable subscription has one consumer at a time.
type sharedConsumers struct {
	sync.Mutex
	n        int
	closing  int           // resumed consumers that are closing, beside the one that holds the subscription
	deleting chan struct{} // set while the subscription is being deleted; closed when the attempt ends

	fresh       bool      // this master has created the subscription
	interrupted time.Time // when the broker last disconnected a consumer
}

// nonDurableSharedGrace is how long a non-durable shared subscription waits for a consumer after a
// change of master, or after the broker has disconnected one.
const nonDurableSharedGrace = time.Minute

// acquire admits a consumer to a durable subscription. It reports false if the subscription is
// being deleted. It also reports false if the subscription already has a consumer, unless both that
// consumer and the new one share the subscription, or the new one is closing.
func (b *mailbox) acquire(shares, closing bool) bool {
	b.shared.Lock()
	defer b.shared.Unlock()
	consumed := b.active.Load() && b.shared.deleting == nil
	if closing && !shares && consumed {
		b.shared.closing++
		return true
	}
	if (!shares || b.shared.n == 0) && !b.active.CompareAndSwap(false, true) {
		return false
	}
	if shares {
		b.shared.n++
	}
	return true
}

// release removes a consumer. It reports true if the subscription must now be deleted, and then
// admits no further consumers.
func (b *mailbox) release(interrupted bool) (last bool) {
	b.shared.Lock()
	defer b.shared.Unlock()
	if interrupted {
		b.shared.interrupted = time.Now()
	}
	if b.shared.closing > 0 {
		b.shared.closing--
		return false
	}
	b.shared.n = max(b.shared.n-1, 0)
	b.active.Store(b.shared.n > 0)
	return broker.IsNonDurableShared(b.durable) && !b.inGraceLocked(nonDurableSharedGrace) && b.beginDeleteLocked()
}

// inGraceLocked reports whether the broker may have disconnected a consumer within the period. A change of master counts
// as a disconnect, because the previous master's consumers are unknown.
func (b *mailbox) inGraceLocked(period time.Duration) bool {
	now := time.Now()
	return now.Sub(b.shared.interrupted) <= period || !b.shared.fresh && b.shard.master.edgeGate.openFor(now) < period
}

// beginDeleteAfter is like beginDelete, but also reports false during the grace period, which may be 0.
func (b *mailbox) beginDeleteAfter(grace time.Duration) bool {
	b.shared.Lock()
	defer b.shared.Unlock()
	return (grace == 0 || !b.inGraceLocked(grace)) && b.beginDeleteLocked()
}

// beginDelete blocks new consumers of a subscription that is about to be deleted. It reports false
// if the subscription has consumers or is already being deleted.
func (b *mailbox) beginDelete() bool { return b.beginDeleteAfter(0) }

func (b *mailbox) beginDeleteLocked() bool {
	if b.shared.deleting != nil || !b.active.CompareAndSwap(false, true) {
		return false
	}
	b.shared.deleting = make(chan struct{})
	return true
}

// endDelete ends an attempt to delete the subscription. If it was not deleted, consumers may attach
// again.
func (b *mailbox) endDelete(deleted bool) {
	b.shared.Lock()
	defer b.shared.Unlock()
	close(b.shared.deleting)
	if !deleted {
		b.shared.deleting = nil
		b.active.Store(false)
	}
}

// awaitDelete waits for a running deletion of the subscription, so that the caller can create it
// again. It reports false if no deletion is running.
func (b *mailbox) awaitDelete(ctx context.Context) bool {
	b.shared.Lock()
	deleting := b.shared.deleting
	b.shared.Unlock()
	if deleting == nil {
		return false
	}
	select {
	case <-deleting:
	case <-ctx.Done():
	}
	return true
}

// deleteShared deletes a non-durable shared subscription whose last consumer has closed. It does
// not block.
func (ds *durables) deleteShared(box *mailbox) {
	x := &exit{box: box, reason: ledger.SubscriberClosed}
	ds.master.propose(x.batch(), func(res store.Result, err error) {
		var out *store.Outcome
		if err == nil {
			out = &res.Ops[0]
		}
		ds.deleted(x, out, err)
		if err != nil { // sharedCleanupLoop retries the deletion
			ds.master.logFailure(err, "Cannot delete an unused shared subscription", "client", box.durable.Client, "subscription", box.durable.Name)
		}
	})
}

// sharedCleanupLoop deletes non-durable shared subscriptions without a consumer. They remain after
// a grace period, or if the consumer disconnected while the subscription was
// being created.
func (ds *durables) sharedCleanupLoop() {
	ms := ds.master
	t := time.NewTicker(nonDurableSharedGrace)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ms.ctx.Done():
			return
		}
		for _, b := range ms.registry.boxes() {
			if !broker.IsNonDurableShared(b.durable) || b.inBackfill() || ms.stopping.Load() {
				continue
			}
			if b.beginDeleteAfter(nonDurableSharedGrace) {
				ds.deleteShared(b)
			}
		}
	}
}
