package openwire

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

const (
	probePeriod = 500 * time.Millisecond // interval between checks of a consumer that is at its prefetch limit
	probeAfter  = 4                      // checks without an acknowledgement before a topic consumer is probed
)

// A batchProbe detects message listeners that acknowledge only full batches. The client computes
// the batch size from its own prefetch, so a lower limit from a policy would stall such a listener
// forever. The broker cannot distinguish a stalled listener from a slow consumer, because a
// listener never pulls. It therefore provokes an acknowledgement, and restores the client's own
// prefetch if the acknowledgement covers a batch. The broker sends one of these, depending on the
// consumer:
//
//	optimizeAcknowledge    one more message, which triggers the acknowledgement because its timeout has passed
//	DUPS_OK                enough messages to complete the batch
//
// DUPS_OK queue consumers need no probe, because they do not batch.
//
// consumer.calls guards all fields except armed.
type batchProbe struct {
	armed atomic.Bool // the next delivery starts the checks

	active    bool // the consumer may acknowledge in batches
	optimized bool // the consumer uses optimizeAcknowledge
	requested int  // the client's prefetch
	checks    int  // checks since the last acknowledgement
	extra     bool // the consumer was granted credit beyond its limit
}

// watchBatches enables or disables the periodic checks for a stalled listener (see batchProbe)
// after a consumer has requested a prefetch. The caller holds k.calls.
func (k *consumer) watchBatches(requested int) {
	b, p := &k.batches, &k.prefetch
	b.requested, b.checks = requested, 0
	b.active = p.active && p.limit > 0 && p.limit < requested && !k.browser && !k.pooled() && !k.c.out.outgoing.quorateClient &&
		(b.optimized || k.from.Kind.IsTopic())
	b.armed.Store(b.active)
}

// scheduleProbe starts the timer for the next check, unless the timer is already running or is not
// needed.
func (k *consumer) scheduleProbe() {
	if w := &k.batches.armed; w.Load() && w.CompareAndSwap(true, false) {
		time.AfterFunc(probePeriod, k.probe)
	}
}

// probe provokes an acknowledgement from a consumer that has been at its limit for long enough.
func (k *consumer) probe() {
	k.calls.Lock()
	defer k.calls.Unlock()
	b, p := &k.batches, &k.prefetch
	if !b.active || k.sub == nil || k.closed.Load() || k.pull != nil {
		return
	}
	b.armed.Store(true)
	if k.sub.Outstanding() < p.limit {
		b.checks = 0
		return
	}
	b.checks++
	more := 0
	switch {
	case b.optimized:
		if b.checks == 2 {
			more = 1
		}
	case b.checks == probeAfter:
		more = (b.requested+1)/2 - p.limit
	}
	if more > 0 {
		b.extra = true
		_ = k.sub.Flow(more, -1, func() {}) // an error means that the consumer has closed
	}
	k.scheduleProbe()
}

// noteBatch restores the client's own prefetch if an acknowledgement shows that the consumer
// acknowledges in batches. The caller holds k.calls.
func (k *consumer) noteBatch(a *wire.MessageAck) {
	b, p := &k.batches, &k.prefetch
	if !b.active || k.pull != nil || a.AckType != wire.AckStandard && a.AckType != wire.AckDelivered && a.AckType != wire.AckIndividual {
		return
	}
	if b.extra {
		_ = k.sub.Flow(0, -1, func() {}) // withdraws the unused credit
	}
	b.checks, b.extra = 0, false
	b.active = b.optimized // keep watching an optimizeAcknowledge client, because it also acknowledges single messages when they are far apart
	if int(a.MessageCount) > p.limit {
		b.active, p.limit, p.pullOnly = false, b.requested, false
		k.sub.SetPrefetch(p.limit)
	}
}
