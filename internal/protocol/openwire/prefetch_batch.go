package openwire

import (
	"sync/atomic"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

const (
	probePeriod = 500 * time.Millisecond // interval between checks of a consumer that is at its prefetch limit
	probeAfter  = 4                      // checks without an acknowledgement before a topic consumer is probed
	probeBytes  = 16 << 20               // bytes that a subscriber gets at once beyond its limit
	probeRefill = 256 << 10              // further bytes for each check
)

// A batchProbe detects message listeners that acknowledge only full batches. The client computes
// the batch size from its own prefetch, so a lower limit from a policy would stall such a listener
// forever. The broker cannot distinguish a stalled listener from a slow consumer, because a
// listener never pulls. It therefore provokes an acknowledgement, and restores the client's own
// prefetch if the acknowledgement covers a batch. The broker sends one of these, depending on the
// consumer:
//
//	optimizeAcknowledge    up to three more messages, which trigger the acknowledgement because its timeout has passed
//	DUPS_OK                enough messages to complete the batch
//
// A batch above probeBytes fills slowly, because a busy listener keeps the messages in its heap.
// DUPS_OK queue consumers need no probe, because they do not batch.
//
// consumer.calls guards all fields except the atomic ones.
type batchProbe struct {
	armed   atomic.Bool  // the next delivery starts the checks
	filling atomic.Bool  // the next delivery continues fillBatch
	filled  atomic.Int64 // bytes of those deliveries

	active      bool // the consumer may acknowledge in batches
	optimized   bool // the consumer uses optimizeAcknowledge
	unknownMode bool // the Java client omits optimizeAcknowledge when it restores a consumer with a prefetch of 0
	requested   int  // the client's prefetch
	checks      int  // checks since the last acknowledgement
	extra       bool // the consumer was granted credit beyond its limit
}

// watchBatches enables or disables the periodic checks for a stalled listener (see batchProbe)
// after a consumer has requested a prefetch. The caller holds k.calls.
func (k *consumer) watchBatches(requested int) {
	b, p := &k.batches, &k.prefetch
	b.requested, b.checks = requested, 0
	b.active = p.active && p.limit > 0 && p.limit < requested && !k.browser && !k.pooled() && !k.c.out.outgoing.quorateClient &&
		(b.optimized || b.unknownMode || k.from.Kind.IsTopic())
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
	if !k.isProbed() {
		return
	}
	b.armed.Store(true)
	if k.sub.Outstanding() < p.limit {
		b.checks = 0
		return
	}
	b.checks++
	switch mayBeDupsOK := !b.optimized && k.from.Kind.IsTopic() && !k.flush.singly; {
	case mayBeDupsOK && b.checks >= probeAfter:
		if b.filled.Load() >= probeBytes {
			b.filled.Add(-probeRefill)
		}
		k.fillBatch()
	case !mayBeDupsOK && b.checks%2 == 0 && k.sub.Outstanding() < p.limit+3: // the first one after a reconnect may trigger nothing
		k.grantOne()
	}
	k.scheduleProbe()
}

// fillBatch requests the next message of an incomplete batch. The caller holds k.calls.
func (k *consumer) fillBatch() {
	// A batch is half of the client's prefetch, but a failed message starts it again.
	if b := &k.batches; k.sub.Outstanding() < b.requested && b.filled.Load() < probeBytes {
		b.filling.Store(true)
		k.grantOne()
	}
}

// grantOne allows one delivery beyond the limit. The caller holds k.calls.
func (k *consumer) grantOne() {
	k.batches.extra = true
	_ = k.sub.Flow(1, -1, func() {}) // an error means that the consumer has closed
}

// continueProbe starts the checks or continues fillBatch after a delivery. It does not block.
func (k *consumer) continueProbe(m *message.Message) {
	k.scheduleProbe()
	b := &k.batches
	if !b.filling.Load() || !b.filling.Swap(false) {
		return
	}
	b.filled.Add(int64(m.Size()))
	time.AfterFunc(0, func() {
		k.calls.Lock()
		defer k.calls.Unlock()
		if k.isProbed() {
			k.fillBatch()
		}
	})
}

// isProbed reports whether the consumer may be a stalled listener. The caller holds k.calls.
func (k *consumer) isProbed() bool {
	return k.batches.active && k.sub != nil && !k.closed.Load() && k.pull == nil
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
	// An optimizeAcknowledge client also acknowledges single messages when they are far apart. A consumer
	// of unknown mode counts as one until it has answered a probe without a batch.
	b.active = b.optimized || b.unknownMode && !b.extra && a.AckType == wire.AckStandard && a.TransactionID == nil
	b.checks, b.extra = 0, false
	if int(a.MessageCount) > p.limit {
		b.active, p.limit, p.pullOnly = false, b.requested, false
		k.sub.SetPrefetch(p.limit)
	}
}
