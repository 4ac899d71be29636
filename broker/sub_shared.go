package broker

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/store"
)

// A sharing counts the consumers of a durable subscription that share its messages, as MQTT 5 and JMS 2.0 have it. Else it has
// one at a time.
type sharedConsumers struct {
	sync.Mutex
	n        int
	deleting chan struct{} // it is being deleted; closed when that has ended
}

// The store knows shared subscriptions by the client ids that they stand under. Those of passingBy end with their last consumer.
const (
	sharedPrefix           = "$share/"
	nonDurableSharedPrefix = "$share-live/"
)

// passingGrace is for how long subscriptions that end with their last consumer wait for one after a failover.
const nonDurableSharedGrace = time.Minute

// SharedBy returns the Spec.Group of a shared subscription of a client, or of all if client is empty. One that does not last ends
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

// enter lets a consumer take from a durable subscription. It reports false if another one does that does not share it, or if
// it is being deleted.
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

// exit follows the end of a consumer. It reports whether the subscription has to go: nobody enters it any more.
func (b *mailbox) release() (last bool) {
	b.shared.Lock()
	defer b.shared.Unlock()
	b.shared.n = max(b.shared.n-1, 0)
	b.active.Store(b.shared.n > 0)
	return isNonDurableShared(b.durable) && b.beginDeleteLocked()
}

// retire keeps consumers from a subscription that is about to be deleted. It reports false while it has some, or if somebody
// else deletes it.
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

// retired ends an attempt to delete the subscription. If it was not deleted, consumers may attach again.
func (b *mailbox) endDelete(deleted bool) {
	b.shared.Lock()
	defer b.shared.Unlock()
	close(b.shared.deleting)
	if !deleted {
		b.shared.deleting = nil
		b.active.Store(false)
	}
}

// going waits while the subscription is deleted, so that it can be made anew. It reports false if it is not.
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

// pass deletes a subscription whose last consumer has left. It does not block.
func (r *master) deleteShared(box *mailbox) {
	x := &exit{box: box, reason: ReasonSubscriberClosed}
	r.cfg.Store.Propose(x.batch(), func(res store.Result, err error) {
		var out *store.Outcome
		if err == nil {
			out = &res.Ops[0]
		}
		r.durableDeleted(x, out, err)
		if err != nil { // passOver tries again
			r.logFailure(err, "cannot delete a shared subscription that nobody uses", "client", box.durable.Client, "subscription", box.durable.Name)
		}
	})
}

// passOver deletes the subscriptions that end with their last consumer and have none: it has not come back since the last
// master, or it had gone before its subscription was there.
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

// rival returns the subscription that keeps another one from being made: one that is shared and one that is not cannot
// have the same name and client id [JMS 2.0 §8.3.4]. nil: there is none.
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

// owner returns the client id that a durable subscription of the connection stands under.
func (s *Subscription) owner() string { return cmp.Or(s.spec.Group, s.conn.info.ClientID) }
