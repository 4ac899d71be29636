package master

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Reason says why a message left a queue or a subscription, or why a confirmed message
// was not enqueued. The zero value is no reason. docs/reference/reasons.md lists all reasons.
type Reason uint8

// The reasons. Metrics and the JSON API use their names, see String.
const (
	ReasonAcknowledged Reason = iota + 1
	ReasonSkipped
	ReasonExpired
	ReasonRedeliveryLimit
	ReasonRejected
	ReasonQueueFull
	ReasonExpiredDiscarded
	ReasonFailedDiscarded
	ReasonQueueFullDiscarded
	ReasonDeadLetterTopic
	ReasonMoved
	ReasonRetried
	ReasonRemoved
	ReasonPurged
	ReasonDeleted
	ReasonUnsubscribed
	ReasonSubscriptionReplaced
	ReasonSubscriptionExpired
	ReasonSubscriberClosed
	ReasonSlowSubscriber
	ReasonTemporaryDeleted
	ReasonSpillLost

	ReasonDuplicate
	ReasonNoSubscription
	ReasonNoRoute
	ReasonDestinationDeleted
	ReasonUnroutable
	ReasonRefused

	ReasonNotHandedOver
	ReasonNotResumed
	ReasonOfflineSubscriber

	reasonLimit // one more than the last reason
)

// A fate says what happens to a message for a Reason.
type fate uint8

const (
	fateDestroyed   fate = iota + 1 // the message is not kept
	fateMoved                       // the message enters another queue in the same log entry
	fateBin                         // the message goes to the bin, unless the bin is disabled
	fateNotEnqueued                 // the message never entered the queue
)

// notLogged is the log level of a reason that is normal operation or that a user asked for.
const notLogged = slog.LevelDebug - 1

var reasons = [reasonLimit]struct {
	name        string
	fate        fate
	level       slog.Level
	description string
}{
	ReasonAcknowledged: {"acknowledged", fateDestroyed, notLogged,
		"A consumer acknowledged the message."},
	ReasonSkipped: {"skipped", fateDestroyed, notLogged,
		"The subscription does not apply to the message, or another subscription of the same consumer delivered it."},
	ReasonExpired: {"expired", fateMoved, slog.LevelInfo,
		"The message expired and was dead-lettered."},
	ReasonRedeliveryLimit: {"redelivery_limit", fateMoved, slog.LevelWarn,
		"The message exceeded the redelivery limit and was dead-lettered."},
	ReasonRejected: {"rejected", fateMoved, slog.LevelWarn,
		"A consumer rejected the message or could not take it, and the message was dead-lettered."},
	ReasonQueueFull: {"queue_full", fateMoved, slog.LevelWarn,
		"The queue exceeded its limit, and its oldest message was dead-lettered."},
	ReasonExpiredDiscarded: {"expired_discarded", fateDestroyed, slog.LevelInfo,
		"The message expired, and the dead letter policy does not keep it."},
	ReasonFailedDiscarded: {"failed_discarded", fateDestroyed, slog.LevelWarn,
		"The message was rejected or exceeded the redelivery limit, and the dead letter policy does not keep it. The bin keeps a persistent one that a Java client rejected as a duplicate."},
	ReasonQueueFullDiscarded: {"queue_full_discarded", fateDestroyed, slog.LevelWarn,
		"The queue exceeded its limit, and the dead letter policy does not keep its oldest message."},
	ReasonDeadLetterTopic: {"dead_letter_topic", fateBin, slog.LevelWarn,
		"The dead letter policy names a topic, and no durable subscription of that topic matches the message."},
	ReasonMoved: {"moved", fateMoved, notLogged,
		"An operator moved the message to another destination."},
	ReasonRetried: {"retried", fateMoved, notLogged,
		"An operator moved the dead letter back to its original destination."},
	ReasonRemoved: {"removed", fateBin, notLogged,
		"An operator removed the message."},
	ReasonPurged: {"purged", fateBin, notLogged,
		"An operator purged the queue."},
	ReasonDeleted: {"deleted", fateBin, slog.LevelInfo,
		"An operator deleted the queue or subscription, or a client deleted the queue."},
	ReasonUnsubscribed: {"unsubscribed", fateDestroyed, notLogged,
		"The owner deleted the durable subscription."},
	ReasonSubscriptionReplaced: {"subscription_replaced", fateBin, slog.LevelWarn,
		"The owner subscribed again with another topic, selector or noLocal flag."},
	ReasonSubscriptionExpired: {"subscription_expired", fateDestroyed, slog.LevelWarn,
		"The durable subscription was offline for longer than offlineDurableSubscriberTimeout."},
	ReasonSubscriberClosed: {"subscriber_closed", fateDestroyed, notLogged,
		"The last consumer of a non-durable subscription closed."},
	ReasonSlowSubscriber: {"slow_subscriber", fateDestroyed, slog.LevelWarn,
		"A non-durable subscription exceeded its pending message limit."},
	ReasonOfflineSubscriber: {"offline_subscriber", fateDestroyed, slog.LevelWarn,
		"The non-persistent message waited for an offline durable subscriber while temporary storage was running out."},
	ReasonTemporaryDeleted: {"temporary_deleted", fateDestroyed, notLogged,
		"The owner deleted the temporary queue or disconnected."},
	ReasonSpillLost: {"spill_lost", fateDestroyed, slog.LevelError,
		"A non-persistent message could not be read back from temporary storage."},
	ReasonNotHandedOver: {"not_handed_over", fateDestroyed, slog.LevelWarn,
		"A planned transfer could not pass the non-persistent message on: it exceeded the limit, or its client cannot resume its temporary queue or subscription."},
	ReasonNotResumed: {"not_resumed", fateDestroyed, slog.LevelWarn,
		"The client or bridge did not return in time to its temporary queue or non-durable subscription after a disconnect or change of master."},

	ReasonDuplicate: {"duplicate", fateNotEnqueued, slog.LevelInfo,
		"The producer sent the message again, or repeated a duplicate-id."},
	ReasonNoSubscription: {"no_subscription", fateNotEnqueued, notLogged,
		"No subscription of the topic matched the message."},
	ReasonNoRoute: {"no_route", fateNotEnqueued, slog.LevelWarn,
		"No filter of the composite destination matched the message."},
	ReasonDestinationDeleted: {"destination_deleted", fateNotEnqueued, slog.LevelWarn,
		"The queue or subscription was deleted before the message reached it."},
	ReasonUnroutable: {"unroutable", fateNotEnqueued, slog.LevelWarn,
		"When a scheduled message was due, its destination could not be created, or its user was no longer permitted to send it."},
	ReasonRefused: {"refused", fateNotEnqueued, slog.LevelWarn,
		"An MQTT client published to a forbidden or reserved topic and the protocol required a confirmation, or the user of a will was no longer permitted to send it."},
}

// Reasons returns all reasons: first those of exits, then those of messages that were not enqueued.
func Reasons() iter.Seq[Reason] {
	return func(yield func(Reason) bool) {
		for _, exits := range []bool{true, false} {
			for r := ReasonAcknowledged; r < reasonLimit; r++ {
				if r.IsExit() == exits && !yield(r) {
					return
				}
			}
		}
	}
}

// String returns the name of the reason, such as "redelivery_limit", or "" for the zero value.
func (r Reason) String() string {
	if r >= reasonLimit {
		return ""
	}
	return reasons[r].name
}

// Description returns one sentence that explains the reason to an operator.
func (r Reason) Description() string {
	if r >= reasonLimit {
		return ""
	}
	return reasons[r].description
}

// IsExit reports whether messages with this reason were enqueued and have left.
func (r Reason) IsExit() bool { return r > 0 && r < reasonLimit && r.fate() != fateNotEnqueued }

func (r Reason) fate() fate { return reasons[r].fate }

// A Balance accounts for the messages of a destination since this node became master:
//
//	Enqueued = Pending + the sum of all exits
//
// An exit is a message that has left the destination for any Reason. Pending is read from the store
// and the queue, and is not derived from the counters. The values are not read at one instant, so
// the equation is exact only while no message moves.
//
// The balance of a topic is the sum of the balances of the subscriptions that name only this topic,
// so each subscription's copy of a message counts separately. A subscription with a wildcard or
// several topics is part of no topic's balance.
type Balance struct {
	Enqueued  uint64 // includes Recovered
	Recovered uint64 // messages that were pending when this node became master
	Pending   uint64
	counts    [reasonLimit]uint64
}

// Count returns the number of messages that were counted under reason r.
func (b Balance) Count(r Reason) uint64 {
	if r >= reasonLimit {
		return 0
	}
	return b.counts[r]
}

// Exits returns the exit reasons that have occurred, with their numbers of messages.
func (b Balance) Exits() iter.Seq2[Reason, uint64] { return b.occurred(true) }

// NotEnqueued returns the reasons for which confirmed messages were not enqueued, with their
// numbers of messages. Reasons that have not occurred are omitted.
func (b Balance) NotEnqueued() iter.Seq2[Reason, uint64] { return b.occurred(false) }

func (b Balance) occurred(exits bool) iter.Seq2[Reason, uint64] {
	return func(yield func(Reason, uint64) bool) {
		for r := range Reasons() {
			if n := b.counts[r]; n > 0 && r.IsExit() == exits && !yield(r, n) {
				return
			}
		}
	}
}

// Unaccounted returns Enqueued minus Pending and all exits. It is 0 while no message moves.
func (b Balance) Unaccounted() int64 {
	n := int64(b.Enqueued) - int64(b.Pending)
	for r := range reasonLimit { // Exits would allocate, and the audit visits every mailbox
		if b.counts[r] > 0 && r.IsExit() {
			n -= int64(b.counts[r])
		}
	}
	return n
}

// A ledger holds the counters of a Balance. ResetStatistics does not change them.
type ledger struct {
	enqueued     atomic.Uint64
	recovered    atomic.Uint64
	acknowledged atomic.Uint64
	others       atomic.Pointer[[reasonLimit]atomic.Uint64] // allocated on first use: most queues never need them

	sampledEnqueued, sampledLeft sampleMark // see SampleActivity
}

func (l *ledger) add(r Reason, n uint64) {
	if r == ReasonAcknowledged {
		l.acknowledged.Add(n)
		return
	}
	if l.others.Load() == nil {
		l.others.CompareAndSwap(nil, new([reasonLimit]atomic.Uint64))
	}
	l.others.Load()[r].Add(n)
}

func (l *ledger) balance(pending uint64) Balance {
	b := Balance{Pending: pending, Recovered: l.recovered.Load()}
	if others := l.others.Load(); others != nil {
		for r := range others {
			b.counts[r] = others[r].Load()
		}
	}
	b.counts[ReasonAcknowledged] = l.acknowledged.Load()
	b.Enqueued = b.Recovered + l.enqueued.Load()
	return b
}

// Totals returns the counts by reason of the whole broker since this node became master,
// including destinations that were deleted. Enqueued, Recovered and Pending are not set.
func (b *Broker) Totals() Balance {
	if ms := b.current(); ms != nil {
		return ms.totals.balance(0)
	}
	return Balance{}
}

// countEnqueued counts one message that has entered the mailbox.
func (b *mailbox) countEnqueued() {
	b.ledger.enqueued.Add(1)
	if b.topicLedger != nil {
		b.topicLedger.enqueued.Add(1)
	}
}

// countRecovered counts the messages that earlier masters left in the mailbox.
func (b *mailbox) countRecovered(n uint64) {
	b.ledger.recovered.Add(n)
	if b.topicLedger != nil {
		b.topicLedger.recovered.Add(n)
	}
}

// enqueued records that the store has added a message to the mailbox at seq. It is called in
// log order. from is the producer's connection, nil if the broker moved the message. at is the
// time for the trace, or 0 if the caller has not read the clock.
func (b *mailbox) enqueued(m *message.Message, bare bool, seq store.Seq, from *localConn, at int64) {
	b.stats.accept(m, bare)
	b.countEnqueued()
	b.shard.master.trace.enqueued(b, m, seq, from, at)
}

// enqueueVolatile hands a non-persistent message to the mailbox. The shard counts it.
func (b *mailbox) enqueueVolatile(m *message.Message, from *localConn, admitted int64) {
	b.stats.accept(m, false)
	b.shard.arrive(event{kind: evVolatile, box: b, msg: m, from: from, bytes: admitted})
}

// pending returns the number of messages in the mailbox, stored and non-persistent.
func (b *mailbox) pending() uint64 { return uint64(b.volume().messages) }

// balance returns the balance of a topic, given its durable subscriptions.
func (t *topic) balance(durables []*mailbox) Balance {
	pending := uint64(0)
	for _, box := range durables {
		if box.topicLedger == &t.ledger {
			pending += box.pending()
		}
	}
	for _, l := range t.listeners() {
		if l.box.topicLedger == &t.ledger {
			pending += l.box.pending()
		}
	}
	return t.ledger.balance(pending)
}

// notEnqueued counts a confirmed message that did not enter a destination. l is the ledger
// of that destination, nil if the destination does not exist.
func (ms *master) notEnqueued(reason Reason, to message.Destination, l *ledger, m *message.Message, from *localConn) {
	if l != nil {
		l.add(reason, 1)
	}
	ms.totals.add(reason, 1)
	ms.trace.notEnqueued(reason, to, m, from)
	if reasons[reason].level != notLogged {
		ms.exitLog.note(exitLogKey{destination: to, reason: reason}, 1, m)
	}
}

func (c *localConn) CountRefused(m *message.Message) {
	c.master.notEnqueued(ReasonRefused, m.Destination, c.master.ledgerOf(m.Destination), m, c)
}

// ledgerOf returns the ledger of a destination, nil if the destination does not exist.
func (ms *master) ledgerOf(d message.Destination) *ledger {
	switch q, t := ms.find(d); {
	case q != nil:
		return &q.ledger
	case t != nil:
		return &t.ledger
	}
	return nil
}

// auditPeriod is the time between two checks of all balances.
const auditPeriod = 30 * time.Second

// A balanceAudit logs an error for a queue or subscription whose balance is wrong. Messages in
// motion can cause a temporary difference, so a balance is wrong only if two consecutive checks
// find a difference and exactly the same counts.
type balanceAudit struct {
	master   *master
	suspects map[*mailbox]suspect
}

type suspect struct {
	balance Balance
	logged  bool
}

func (a *balanceAudit) check() {
	next := map[*mailbox]suspect{}
	for _, box := range a.master.registry.boxes() {
		now := suspect{balance: box.ledger.balance(box.pending())}
		if now.balance.Unaccounted() == 0 {
			continue
		}
		if before, ok := a.suspects[box]; ok && before.balance == now.balance {
			if now.logged = true; !before.logged {
				a.master.cfg.Logger.Error("The message balance is wrong: enqueued is not pending plus exits", "destination", box.dest.String(), "name", box.name,
					"enqueued", now.balance.Enqueued, "pending", now.balance.Pending, "unaccounted", now.balance.Unaccounted())
			}
		}
		next[box] = now
	}
	a.suspects = next
}

// auditLoop periodically checks the balances and flushes the exit log, until the node stops being
// master.
func (ms *master) auditLoop() {
	audit, strands, virtual := balanceAudit{master: ms}, strandAudit{master: ms}, virtualAudit{master: ms}
	t := time.NewTicker(auditPeriod)
	defer t.Stop()
	for {
		select {
		case <-ms.ctx.Done():
			return
		case <-t.C:
			ms.exitLog.flush()
			audit.check()
			strands.check()
			virtual.check()
			ms.branches.pruneEpochs()
		}
	}
}

// logDiscardedAtStop logs the non-persistent messages that are lost because this node stops being master.
func (ms *master) logDiscardedAtStop() {
	messages, destinations := ms.countVolatile()
	if messages -= ms.handover.passed.Load(); messages > 0 {
		ms.cfg.Logger.Warn("Discarding messages that are only in memory: this node is no longer master", "messages", messages, "destinations", destinations)
	}
}

// maxExitLogKeys is how many pairs of destination and reason get log lines of their own in one
// period. The other destinations share one line for each reason.
const maxExitLogKeys = 100

// An exitLog writes rate-limited log lines about messages that left their destination, or were not
// enqueued, although no user asked for that. The first message for each destination and reason is
// logged at once. Further messages are counted, and the next flush logs their number.
type exitLog struct {
	logger *slog.Logger

	mu   sync.Mutex
	open map[exitLogKey]uint64 // messages since the last line
}

type exitLogKey struct {
	destination message.Destination // zero: all destinations beyond maxExitLogKeys
	durable     *store.Subscription
	reason      Reason
	inBin       bool
}

// note logs n messages, or adds them to the next line. example is one of them, or nil.
func (l *exitLog) note(key exitLogKey, n uint64, example *message.Message) {
	l.mu.Lock()
	if l.open == nil {
		l.open = map[exitLogKey]uint64{}
	}
	_, limited := l.open[key]
	if !limited && len(l.open) >= maxExitLogKeys {
		key, limited = exitLogKey{reason: key.reason, inBin: key.inBin}, true
	}
	if limited {
		l.open[key] += n
	} else {
		l.open[key] = 0
	}
	l.mu.Unlock()
	if !limited {
		l.write(key, n, example)
	}
}

// flush logs the accumulated message counts. A key stays rate-limited until a whole period between
// two flushes passes without a message.
func (l *exitLog) flush() {
	sums := map[exitLogKey]uint64{}
	l.mu.Lock()
	for key, n := range l.open {
		if n == 0 {
			delete(l.open, key)
			continue
		}
		sums[key], l.open[key] = n, 0
	}
	l.mu.Unlock()
	for key, n := range sums {
		l.write(key, n, nil)
	}
}

func (l *exitLog) write(key exitLogKey, n uint64, example *message.Message) {
	text, destination := "Messages left a destination without being consumed", key.destination.String()
	if !key.reason.IsExit() {
		text = "Messages were confirmed but not enqueued"
	}
	if key.destination.IsZero() {
		destination = "(others)"
	}
	args := []any{"destination", destination, "reason", key.reason.String(), "messages", n}
	if d := key.durable; d != nil {
		args = append(args, "client", d.Client, "subscription", d.Name)
	}
	if key.inBin {
		args = append(args, "keptIn", "bin")
	}
	if example != nil {
		args = append(args, "id", example.JMSMessageID())
	}
	l.logger.Log(logging.Complete(context.Background()), reasons[key.reason].level, text, args...)
}
