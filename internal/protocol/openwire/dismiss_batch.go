package openwire

import (
	"context"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A Java client with optimizeAcknowledge, or a DUPS_OK topic subscriber, acknowledges in batches. If
// it is disconnected with an incomplete batch, it rejects all those messages as duplicates on its
// next connection. A ConsumerControl makes it send the batch before a planned disconnect. The request
// is repeated while the client works through its prefetched messages.
//
// The ConsumerControl also makes a listener acknowledge the message that it is still processing, and
// the client does not report a later failure of that message. The last message of such an
// acknowledgement therefore stays unacknowledged, unless the acknowledgement is a DUPS_OK batch, which
// covers only processed messages. The client never waits for a response to such an acknowledgement.

const (
	flushTimeout = 2 * time.Second // limit for all requests together
	flushQuiet   = time.Second     // a consumer that acknowledges nothing for this long is given up
	flushPoll    = 2 * time.Millisecond
	flushRepeat  = 50 * time.Millisecond // time between two requests to a DUPS_OK subscriber
	// optimizedQuiet exceeds the client's default optimizeAcknowledgeTimeOut. A busy consumer
	// acknowledges within that time by itself, which leaves no message unacknowledged.
	optimizedQuiet = 400 * time.Millisecond
	// lastRequest is the time before the limit at which even a busy consumer is asked.
	lastRequest = 100 * time.Millisecond
)

// A flushState is the progress of that exchange for one consumer. consumer.calls guards it.
type flushState struct {
	singly, batched bool // the consumer has acknowledged one message, or several, outside a transaction

	asked      time.Time // of the latest request
	acked      time.Time // of the latest batch
	unfinished int       // messages that stay unacknowledged, because the application may be processing them
}

// mayHaveProvoked reports whether a may be the answer to a request.
func (f *flushState) mayHaveProvoked(a *wire.MessageAck) bool {
	return !f.asked.IsZero() && !a.ResponseRequired && a.AckType == wire.AckStandard && a.TransactionID == nil
}

// flushBatches asks the consumers that may acknowledge in batches for their pending
// acknowledgements, and waits for them. It uses at most half of the time that ctx has left.
func (c *connection) flushBatches(ctx context.Context) {
	began, limit, all := time.Now(), flushTimeout, c.consumersOf(nil)
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	for time.Since(began) < limit {
		waits := false
		for _, k := range all {
			waits = k.askForBatch(began, began.Add(limit-lastRequest)) || waits
		}
		if !waits {
			return
		}
		select {
		case <-time.After(flushPoll):
		case <-c.Over:
			return
		case <-ctx.Done():
			return
		}
	}
}

// askForBatch sends a ConsumerControl if one is due. It reports whether an acknowledgement may follow.
func (k *consumer) askForBatch(began, last time.Time) bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	f, now := &k.flush, time.Now()
	if !k.mayHoldBatch() || min(now.Sub(began), now.Sub(f.acked)) >= flushQuiet {
		return false
	}
	due := f.asked.IsZero() || f.batched && now.Sub(f.asked) >= flushRepeat
	if k.batches.optimized {
		due = min(now.Sub(f.acked), now.Sub(f.asked)) >= optimizedQuiet || now.After(last) && f.asked.Before(last)
	}
	if due {
		f.asked = now
		k.doubtsOldCopies.Store(true)
		k.sendPrefetch()
	}
	return true
}

// mayHoldBatch reports whether a ConsumerControl may make the client consume messages. The caller
// holds k.calls.
func (k *consumer) mayHoldBatch() bool {
	if k.sub == nil || k.browser || k.pooled() || k.batches.requested == 0 || k.c.bridge != "" || k.c.out.outgoing.quorateClient ||
		k.c.xaReplay.usesXA.Load() || k.progress.Load() == progressTransacted || strings.HasPrefix(k.from.Name, "ActiveMQ.Advisory.") {
		return false
	}
	f := &k.flush
	switch n := k.sub.Outstanding() - f.unfinished; {
	case k.batches.optimized:
		return n > 1 // a single message would stay unacknowledged anyway
	case !k.from.Kind.IsTopic() || f.singly:
		return false
	default:
		return n > 1 || n == 1 && f.batched
	}
}

// mayBelongToBranch reports whether a may cover the messages of an XA branch that began while the request was on its way.
func (k *consumer) mayBelongToBranch(a *wire.MessageAck) bool {
	if !k.c.xaReplay.usesXA.Load() {
		return false
	}
	k.calls.Lock()
	defer k.calls.Unlock()
	return k.flush.mayHaveProvoked(a)
}

// mayBeUnfinished reports whether the application may still be processing the last message of an
// acknowledgement. The caller holds k.calls.
func (k *consumer) mayBeUnfinished(a *wire.MessageAck, tx broker.Tx) bool {
	f := &k.flush
	if a.AckType != wire.AckStandard || tx != nil {
		return false
	}
	if a.MessageCount > 1 || k.batches.optimized {
		f.batched, f.acked = true, time.Now()
	}
	f.singly = f.singly || !f.batched
	unfinished := f.mayHaveProvoked(a) && (k.batches.optimized || f.singly || k.batches.unknownMode)
	if unfinished {
		f.unfinished++
	}
	return unfinished
}
