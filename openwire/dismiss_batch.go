package openwire

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// A Java client with optimizeAcknowledge, or a DUPS_OK topic subscriber, acknowledges in batches. If
// it is disconnected with an incomplete batch, it rejects all those messages as duplicates on its
// next connection. A ConsumerControl makes it send the batch before a planned disconnect.
//
// The ConsumerControl also makes a listener acknowledge the message that it is still processing. The
// last message of such an acknowledgement therefore stays unacknowledged, unless the acknowledgement
// is a DUPS_OK batch, which covers only processed messages.

const (
	flushTimeout = 250 * time.Millisecond // limit for the acknowledgement that a ConsumerControl provokes
	flushPoll    = 2 * time.Millisecond
)

// A flushState is the progress of that exchange for one consumer. consumer.calls guards it.
type flushState uint8

const (
	flushUnknown flushState = iota // the consumer has not shown how it acknowledges
	flushNever                     // the consumer acknowledges each message
	flushAsked
	flushAnswered
)

// flushBatches asks the consumers that may acknowledge in batches for their pending
// acknowledgements, and waits briefly for them.
func (c *connection) flushBatches(ctx context.Context) {
	asked := slices.DeleteFunc(c.consumersOf(nil), func(k *consumer) bool { return !k.askForBatch() })
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	for len(asked) > 0 {
		select {
		case <-time.After(flushPoll):
		case <-ctx.Done():
			return
		}
		asked = slices.DeleteFunc(asked, func(k *consumer) bool {
			k.calls.Lock()
			defer k.calls.Unlock()
			return k.flush == flushAnswered
		})
	}
}

// askForBatch sends the ConsumerControl, and reports whether it did. A single outstanding message
// needs none, because it would stay unacknowledged anyway.
func (k *consumer) askForBatch() bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	batches := k.batches.optimized || k.from.Kind.IsTopic() && k.flush != flushNever
	if !batches || k.sub == nil || k.browser || k.pooled() || k.prefetch.pulls || k.sub.Spec().Prefetch == 0 || k.sub.Outstanding() < 2 ||
		strings.HasPrefix(k.from.Name, "ActiveMQ.Advisory.") {
		return false
	}
	k.flush = flushAsked
	k.c.send(&wire.ConsumerControl{ConsumerID: &k.id, Destination: toDestination(k.from), Prefetch: int32(k.sub.Spec().Prefetch)})
	return true
}

// mayBeUnfinished reports whether the application may still be processing the last message of an
// acknowledgement. The caller holds k.calls.
func (k *consumer) mayBeUnfinished(a *wire.MessageAck, tx *broker.Tx) bool {
	single := a.MessageCount <= 1
	switch {
	case a.AckType != wire.AckStandard || tx != nil:
		return false
	case k.flush < flushAsked:
		if single {
			k.flush = flushNever
		}
		return false
	}
	if !k.batches.isFull(int(a.MessageCount)) { // a full batch may have crossed the ConsumerControl
		k.flush = flushAnswered
	}
	return single || k.batches.optimized
}

// isFull reports whether the Java client acknowledges a batch of n messages without being asked.
func (b *batchProbe) isFull(n int) bool {
	percent := 50
	if b.optimized {
		percent = 65
	}
	return n > 1 && int64(n)*100 >= int64(b.requested)*int64(percent)
}
