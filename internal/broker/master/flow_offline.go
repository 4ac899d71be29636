package master

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/broker/session"
)

// A subscriber that never returns must not use up the space that the publishers of other topics need. Its
// non-persistent messages are discarded. Its persistent messages are confirmed, so only the reserve limits them.

// The thresholds, in percent of a limit.
const (
	discardFrom   = 60 // usage at which offline subscriptions lose non-persistent messages
	discardDownTo = 20 // their share that is never discarded
)

// outlivesSubscriber reports whether the mailbox collects the messages of topics for an offline client.
func (b *mailbox) outlivesSubscriber() bool {
	if b.durable == nil {
		return session.IsQueue(b.name)
	}
	return b.retained == nil
}

// volatileLimit returns the usage and the limit of the space for non-persistent messages.
func (u *usage) volatileLimit() (used, limit int64) {
	if u.master.cfg.Spill == nil {
		return u.memory.Load(), u.master.cfg.Limits.Memory
	}
	l := u.tempLimit()
	return l.used + u.master.admission.unspilled.Load(), l.max
}

// checkOffline starts discardOffline if it is needed.
func (u *usage) checkOffline() {
	if used, limit := u.volatileLimit(); used > 0 && percent(used, limit) >= discardFrom && u.discarding.CompareAndSwap(false, true) {
		u.master.wg.Go(func() {
			defer u.discarding.Store(false)
			u.master.usage.discardOffline(limit / 100 * discardDownTo)
		})
	}
}

// discardOffline halves the largest non-persistent backlogs of offline subscriptions, until all of them
// together have at most keep bytes. It discards the oldest messages.
func (u *usage) discardOffline(keep int64) {
	ms := u.master
	var all []relaywire.Pair[*mailbox, int64]
	excess := -keep
	for _, box := range ms.registry.boxes() {
		if n := box.stats.volatileBytes.Load(); n > 0 && box.stats.consumers.Load() == 0 && box.outlivesSubscriber() {
			all, excess = append(all, relaywire.PairOf(box, n)), excess+n
		}
	}
	slices.SortFunc(all, func(a, b relaywire.Pair[*mailbox, int64]) int {
		return cmp.Or(cmp.Compare(b.B, a.B), cmp.Compare(a.A.id, b.A.id))
	})
	for _, p := range all {
		box := p.A
		if excess <= 0 || p.B < all[0].B/2 || ms.ctx.Err() != nil {
			return // the next measurement continues
		}
		if excess -= p.B / 2; box.stats.consumers.Load() == 0 {
			half := Selection{Most: int(box.stats.volatile.Load()/2 + 1)}
			z := &bulkOp{box: box, reason: ledger.OfflineSubscriber, memory: true, urgent: true}
			_, _ = z.run(ms.ctx, "discard", half) // fails only if the mailbox or the term ends
		}
	}
}
