package broker

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/store"
)

// sharedConsumers counts the consumers of a shared subscription, as defined by MQTT 5 and JMS 2.0.
// An unshared durable subscription has one consumer at a time.
type sharedConsumers struct {
	sync.Mutex
	n        int
	deleting chan struct{} // set while the subscription is being deleted; closed when the attempt ends
}

// A shared subscription is stored under a client id with one of these prefixes. A non-durable
// shared subscription ends with its last consumer.
const (
	sharedPrefix           = "$share/"
	nonDurableSharedPrefix = "$share-live/"
)

// nonDurableSharedGrace is how long a non-durable shared subscription waits for a consumer after a
// failover.
const nonDurableSharedGrace = time.Minute

// SharedBy returns the Spec.Group of a shared subscription that belongs to a client id. An empty
// client means a global subscription. If lasts is false, the subscription is non-durable and ends
// with its last consumer.
func SharedBy(client string, lasts bool) string {
	if lasts {
		return sharedPrefix + client
	}
	return nonDurableSharedPrefix + client
}

// IsShared reports whether consumers share the messages of a durable subscription.
func IsShared(s *store.Subscription) bool {
	return strings.HasPrefix(s.Client, sharedPrefix) || isNonDurableShared(s)
}

func isNonDurableShared(s *store.Subscription) bool {
	return s != nil && strings.HasPrefix(s.Client, nonDurableSharedPrefix)
}

// acquire admits a consumer to a durable subscription. It reports false if the subscription is
// being deleted. It also reports false if the subscription already has a consumer, unless both that
// consumer and the new one share the subscription.
func (b *mailbox) acquire(shares bool) bool {
	b.shared.Lock()
	defer b.shared.Unlock()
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
func (b *mailbox) release() (last bool) {
	b.shared.Lock()
	defer b.shared.Unlock()
	b.shared.n = max(b.shared.n-1, 0)
	b.active.Store(b.shared.n > 0)
	return isNonDurableShared(b.durable) && b.beginDeleteLocked()
}

// beginDelete blocks new consumers of a subscription that is about to be deleted. It reports false
// if the subscription has consumers or is already being deleted.
func (b *mailbox) beginDelete() bool {
	b.shared.Lock()
	defer b.shared.Unlock()
	return b.beginDeleteLocked()
}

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
func (r *master) deleteShared(box *mailbox) {
	x := &exit{box: box, reason: ReasonSubscriberClosed}
	r.cfg.Store.Propose(x.batch(), func(res store.Result, err error) {
		var out *store.Outcome
		if err == nil {
			out = &res.Ops[0]
		}
		r.durableDeleted(x, out, err)
		if err != nil { // sharedCleanupLoop retries the deletion
			r.logFailure(err, "Cannot delete an unused shared subscription", "client", box.durable.Client, "subscription", box.durable.Name)
		}
	})
}

// sharedCleanupLoop deletes non-durable shared subscriptions without a consumer. They remain if no
// consumer reconnects after a failover, or if the consumer disconnected while the subscription was
// being created.
func (r *master) sharedCleanupLoop() {
	t := time.NewTicker(nonDurableSharedGrace)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-r.ctx.Done():
			return
		}
		for _, b := range r.registry.boxes() {
			if isNonDurableShared(b.durable) && b.beginDelete() {
				r.deleteShared(b)
			}
		}
	}
}

// conflictingDurable returns the subscription that prevents the creation of want, or nil. A shared
// and an unshared subscription cannot have the same name and client id [JMS 2.0 §8.3.4].
func (r *master) conflictingDurable(want *store.Subscription) *mailbox {
	client, shared := strings.CutPrefix(want.Client, sharedPrefix)
	if !shared {
		client = sharedPrefix + client
	}
	reg := &r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return reg.subs[subscriber{client, want.Name}]
}

// owner returns the client id under which the durable subscription is stored.
func (s *Subscription) owner() string { return cmp.Or(s.spec.Group, s.conn.info.ClientID) }
