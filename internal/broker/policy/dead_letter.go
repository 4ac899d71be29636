package policy

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A DeadLetterKind is one of ActiveMQ's dead letter strategies.
type DeadLetterKind string

// The strategies.
const (
	DeadLetterShared     DeadLetterKind = "shared"
	DeadLetterIndividual DeadLetterKind = "individual"
	DeadLetterDiscard    DeadLetterKind = "discarding"
)

// A Keep says which undeliverable non-persistent messages are dead-lettered.
type Keep string

// The values of processNonPersistent. ActiveMQ has only the last two.
const (
	KeepFailed Keep = "failed" // those that were rejected or exceeded the redelivery limit
	KeepAll    Keep = "true"
	KeepNone   Keep = "false"
)

func (k Keep) covers(cause queue.Cause) bool {
	return k == KeepAll || k == KeepFailed && (cause == queue.Rejected || cause == queue.Exhausted)
}

// DeadLetter configures the handling of undeliverable messages.
type DeadLetter struct {
	Kind                 DeadLetterKind `attr:"deadLetterStrategy"`
	Queue                string         `attr:"deadLetterQueue"` // for DeadLetterShared
	QueuePrefix          string         `attr:"queuePrefix"`     // this field and the next four are for DeadLetterIndividual
	QueueSuffix          string         `attr:"queueSuffix"`
	TopicPrefix          string         `attr:"topicPrefix"`
	TopicSuffix          string         `attr:"topicSuffix"`
	TopicForQueues       bool           `attr:"useTopicForQueueMessages"` // send a queue's dead letters to a topic; ActiveMQ's useQueueForQueueMessages="false"
	TopicForTopics       bool           `attr:"useTopicForTopicMessages"`
	PerDurable           bool           `attr:"destinationPerDurableSubscriber"` // append the client id and subscription name for a durable subscription
	ProcessFailed        bool           `attr:"processFailed"`                   // keep messages that were rejected or exceeded the redelivery limit
	ProcessExpired       bool           `attr:"processExpired"`
	ProcessNonPersistent Keep           `attr:"processNonPersistent"`
	Expiration           time.Duration  `attr:"deadLetterExpiration"` // time to live of a dead letter; 0: unlimited
}

// Discards reports whether p discards an undeliverable message.
func (p *DeadLetter) Discards(volatile bool, cause queue.Cause) bool {
	switch {
	case p.Kind == DeadLetterDiscard, volatile && !p.ProcessNonPersistent.covers(cause):
		return true
	case cause == queue.Expired:
		return !p.ProcessExpired
	}
	return !p.ProcessFailed
}

// KeepsLonger reports whether p keeps the dead letter of a topic longer than other does. A dead letter topic may have
// no subscriber.
func (p *DeadLetter) KeepsLonger(other *DeadLetter) bool {
	toTopic := func(p *DeadLetter) bool { return p.Kind == DeadLetterIndividual && p.TopicForTopics }
	if toTopic(p) != toTopic(other) {
		return toTopic(other)
	}
	return other.Expiration > 0 && (p.Expiration <= 0 || p.Expiration > other.Expiration)
}

// Uses reports whether p can send dead letters to d.
func (p *DeadLetter) Uses(d message.Destination) bool {
	switch topic := d.Kind.IsTopic(); p.Kind {
	case DeadLetterDiscard:
		return false
	case DeadLetterIndividual:
		forQueue := p.TopicForQueues == topic && hasAffixes(d.Name, p.QueuePrefix, p.QueueSuffix)
		forTopic := p.TopicForTopics == topic && hasAffixes(d.Name, p.TopicPrefix, p.TopicSuffix)
		return forQueue || forTopic
	}
	return d == message.Destination{Kind: message.Queue, Name: p.Queue}
}

// hasAffixes reports whether name has the prefix and the suffix. At least one of the two must be
// non-empty.
func hasAffixes(name, prefix, suffix string) bool {
	_, ok := trimAffixes(name, prefix, suffix)
	return ok && (prefix != "" || suffix != "")
}

// DestroysOverflow reports whether the messages that OverflowDropOldest drops from d have no dead letter queue.
func (p *Policy) DestroysOverflow(d message.Destination) bool {
	dl := &p.DeadLetter
	return dl.Kind == DeadLetterDiscard || !dl.ProcessFailed || dl.Uses(message.Destination{Kind: message.Queue, Name: d.Name})
}

// IsDLQ reports whether any policy sends dead letters to the named queue.
func (ps *Set) IsDLQ(name string) bool {
	return ps.DeadLetterTo(message.Destination{Kind: message.Queue, Name: name})
}

// DeadLetterTo reports whether any policy sends dead letters to a queue or topic.
func (ps *Set) DeadLetterTo(d message.Destination) bool {
	if ps.Default == nil {
		p := Default()
		if p.DeadLetter.Uses(d) {
			return true
		}
	} else if ps.Default.Policy.DeadLetter.Uses(d) {
		return true
	}
	return slices.ContainsFunc(ps.strategies(), func(e *Entry) bool { return e.Policy.DeadLetter.Uses(d) })
}
