package master

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// delayPrefix starts the key of a redelivery delay record.
//
// A message that waits for a delayed redelivery stays pending at its position in its queue. Its
// number of attempts and the end of the delay are a record of the queueState, with the key
// "m<lane>/<seq>" and the value "<attempts>/<milliseconds since 1970>". The record exists from the
// first delay until the message leaves the queue.
const delayPrefix = "m"

func delayKey(p queue.Place) string {
	return delayPrefix + strconv.Itoa(int(p.Lane)) + "/" + strconv.FormatUint(p.Seq, 10)
}

// parsePair decodes "<a>/<b>".
func parsePair(s string, firstBits int) (a, b uint64, ok bool) {
	first, second, _ := strings.Cut(s, "/")
	a, errA := strconv.ParseUint(first, 10, firstBits)
	b, errB := strconv.ParseUint(second, 10, 63)
	return a, b, errA == nil && errB == nil
}

// recordDelays stores the redelivery delays that the machine's current effects request. It logs the
// delivery counts first, because the client's confirmation waits only for the delay record, and
// restoreDelay ignores the record of a message that has no count.
func (s *shard) recordDelays(box *mailbox) {
	s.flushCounts()
	for i := range s.effects {
		if f := &s.effects[i]; f.Action == queue.Delay {
			s.master.retained.state.set(box.id, delayKey(f.Entry.Place), fmt.Sprintf("%d/%d", f.Entry.Attempts, s.master.now()+int64(f.N)))
		}
	}
}

// forgetDelay deletes the record of a message that has left its queue.
func (b *mailbox) forgetDelay(e *queue.Entry) {
	if (e.Attempts > 0 || e.Count > 0) && !e.Volatile { // without a delay in the policy, restoreDelay sets no attempts
		b.shard.master.retained.state.set(b.id, delayKey(e.Place), "")
	}
}

// restoreDelay applies the stored record to a message that was read from the store. The loader calls it.
func (b *mailbox) restoreDelay(e *queue.Entry) {
	ms := b.shard.master
	if e.Count == 0 || b.policy().RedeliveryDelay <= 0 {
		return
	}
	attempts, due, ok := parsePair(ms.retained.state.get(b.id, delayKey(e.Place)), 32)
	if !ok {
		return
	}
	e.Attempts = uint32(attempts)
	// Cap the remaining delay, because the clock of the previous master may have been ahead, or the
	// policy may have changed.
	now := ms.now()
	if until := min(int64(due), now+b.policy().DelayBefore(e.Attempts)); until > now {
		e.DelayUntil(until)
	}
}

// pruneDelays deletes the delay, pin and rejection records of messages that are no longer in their queue. A
// store from below format level 7 can have such records.
func (ret *retainedStore) pruneDelays() {
	if !ret.state.awaitLoaded() {
		return
	}
	list := ret.state.list
	for _, rec := range slices.Concat(list(delayPrefix), list(pinPrefix), list(rejectedPrefix)) {
		if ret.master.ctx.Err() != nil {
			return
		}
		lane, seq, ok := parsePair(rec.key[1:], 8)
		if !ok || seq == 0 {
			continue
		}
		st, err := walkQueue(ret.master.cfg.Store, rec.queue).at(store.Pos{Lane: store.Lane(lane), Seq: store.Seq(seq)})
		if err == nil && st == nil {
			ret.state.set(rec.queue, rec.key, "")
		}
	}
}

// withDelay returns m with the properties that ActiveMQ's redelivery plugin sets, if e was delayed.
func (b *mailbox) withDelay(m *message.Message, e *queue.Entry) *message.Message {
	if e.Attempts == 0 {
		return m
	}
	return m.With("redeliveryDelay", b.policy().DelayBefore(e.Attempts)).With(propJob, m.JMSMessageID())
}
