// Package ledger accounts for messages. Each message that leaves a destination, or is confirmed without
// entering one, has a [Reason]. [Counters] count the messages by reason and yield a [Balance], which
// shows whether any message is unaccounted for. A [Log] reports the removals that no user asked for.
package ledger

import (
	"iter"
	"log/slog"
)

// A Reason says why a message left a queue or a subscription, or why a confirmed message
// was not enqueued. The zero value is no reason. docs/reference/reasons.md lists all reasons.
type Reason uint8

// The reasons. Metrics and the JSON API use their names, see String. The log has their numbers.
const (
	Acknowledged Reason = iota + 1
	Skipped
	Expired
	RedeliveryLimit
	Rejected
	QueueFull
	ExpiredDiscarded
	FailedDiscarded
	QueueFullDiscarded
	DeadLetterTopic
	Moved
	Retried
	Removed
	Purged
	Deleted
	Unsubscribed
	SubscriptionReplaced
	SubscriptionExpired
	SubscriberClosed
	SlowSubscriber
	TemporaryDeleted
	SpillLost

	Duplicate
	NoSubscription
	NoRoute
	DestinationDeleted
	Unroutable
	Refused

	NotHandedOver
	NotResumed
	OfflineSubscriber

	// ReasonLimit is one more than the last reason.
	ReasonLimit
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

var reasons = [ReasonLimit]struct {
	name        string
	fate        fate
	level       slog.Level
	description string
}{
	Acknowledged: {"acknowledged", fateDestroyed, notLogged,
		"A consumer acknowledged the message."},
	Skipped: {"skipped", fateDestroyed, notLogged,
		"The subscription does not apply to the message, or another subscription of the same consumer delivered it."},
	Expired: {"expired", fateMoved, slog.LevelInfo,
		"The message expired and was dead-lettered."},
	RedeliveryLimit: {"redelivery_limit", fateMoved, slog.LevelWarn,
		"The message exceeded the redelivery limit and was dead-lettered."},
	Rejected: {"rejected", fateMoved, slog.LevelWarn,
		"A consumer rejected the message or could not take it, and the message was dead-lettered."},
	QueueFull: {"queue_full", fateMoved, slog.LevelWarn,
		"The queue exceeded its limit, and its oldest message was dead-lettered."},
	ExpiredDiscarded: {"expired_discarded", fateDestroyed, slog.LevelInfo,
		"The message expired, and the dead letter policy does not keep it."},
	FailedDiscarded: {"failed_discarded", fateDestroyed, slog.LevelWarn,
		"The message was rejected or exceeded the redelivery limit, and the dead letter policy does not keep it. The bin keeps a persistent one that a Java client rejected as a duplicate."},
	QueueFullDiscarded: {"queue_full_discarded", fateDestroyed, slog.LevelWarn,
		"The queue exceeded its limit, and the dead letter policy does not keep its oldest message."},
	DeadLetterTopic: {"dead_letter_topic", fateBin, slog.LevelWarn,
		"The dead letter policy names a topic, and no durable subscription of that topic matches the message."},
	Moved: {"moved", fateMoved, notLogged,
		"An operator moved the message to another destination."},
	Retried: {"retried", fateMoved, notLogged,
		"An operator moved the dead letter back to its original destination."},
	Removed: {"removed", fateBin, notLogged,
		"An operator removed the message."},
	Purged: {"purged", fateBin, notLogged,
		"An operator purged the queue."},
	Deleted: {"deleted", fateBin, slog.LevelInfo,
		"An operator deleted the queue or subscription, or a client deleted the queue."},
	Unsubscribed: {"unsubscribed", fateDestroyed, notLogged,
		"The owner deleted the durable subscription."},
	SubscriptionReplaced: {"subscription_replaced", fateBin, slog.LevelWarn,
		"The owner subscribed again with another topic, selector or noLocal flag."},
	SubscriptionExpired: {"subscription_expired", fateDestroyed, slog.LevelWarn,
		"The durable subscription was offline for longer than offlineDurableSubscriberTimeout."},
	SubscriberClosed: {"subscriber_closed", fateDestroyed, notLogged,
		"The last consumer of a non-durable subscription closed."},
	SlowSubscriber: {"slow_subscriber", fateDestroyed, slog.LevelWarn,
		"A non-durable subscription exceeded its pending message limit."},
	OfflineSubscriber: {"offline_subscriber", fateDestroyed, slog.LevelWarn,
		"The non-persistent message waited for an offline durable subscriber while temporary storage was running out."},
	TemporaryDeleted: {"temporary_deleted", fateDestroyed, notLogged,
		"The owner deleted the temporary queue or disconnected."},
	SpillLost: {"spill_lost", fateDestroyed, slog.LevelError,
		"A non-persistent message could not be read back from temporary storage."},
	NotHandedOver: {"not_handed_over", fateDestroyed, slog.LevelWarn,
		"A planned transfer could not pass the non-persistent message on: it exceeded the limit, or its client cannot resume its temporary queue or subscription."},
	NotResumed: {"not_resumed", fateDestroyed, slog.LevelWarn,
		"The client or bridge did not return in time to its temporary queue or non-durable subscription after a disconnect or change of master."},

	Duplicate: {"duplicate", fateNotEnqueued, slog.LevelInfo,
		"The producer sent the message again, or repeated a duplicate-id."},
	NoSubscription: {"no_subscription", fateNotEnqueued, notLogged,
		"No subscription of the topic matched the message."},
	NoRoute: {"no_route", fateNotEnqueued, slog.LevelWarn,
		"No filter of the composite destination matched the message."},
	DestinationDeleted: {"destination_deleted", fateNotEnqueued, slog.LevelWarn,
		"The queue or subscription was deleted before the message reached it."},
	Unroutable: {"unroutable", fateNotEnqueued, slog.LevelWarn,
		"When a scheduled message was due, its destination could not be created, or its user was no longer permitted to send it."},
	Refused: {"refused", fateNotEnqueued, slog.LevelWarn,
		"An MQTT client published to a forbidden or reserved topic and the protocol required a confirmation, or the user of a will was no longer permitted to send it."},
}

// Reasons returns all reasons: first those of exits, then those of messages that were not enqueued.
func Reasons() iter.Seq[Reason] {
	return func(yield func(Reason) bool) {
		for _, exits := range []bool{true, false} {
			for r := Acknowledged; r < ReasonLimit; r++ {
				if r.IsExit() == exits && !yield(r) {
					return
				}
			}
		}
	}
}

// String returns the name of the reason, such as "redelivery_limit", or "" for the zero value.
func (r Reason) String() string {
	if r >= ReasonLimit {
		return ""
	}
	return reasons[r].name
}

// Description returns one sentence that explains the reason to an operator.
func (r Reason) Description() string {
	if r >= ReasonLimit {
		return ""
	}
	return reasons[r].description
}

// IsExit reports whether messages with this reason were enqueued and have left.
func (r Reason) IsExit() bool { return r > 0 && r < ReasonLimit && reasons[r].fate != fateNotEnqueued }

// IsMove reports whether the message enters another queue in the log entry that removes it.
func (r Reason) IsMove() bool { return reasons[r].fate == fateMoved }

// GoesToBin reports whether the bin keeps the message, unless the bin is disabled.
func (r Reason) GoesToBin() bool { return reasons[r].fate == fateBin }
