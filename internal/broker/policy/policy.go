// Package policy describes how the broker treats destinations: the settings of each destination, and
// the virtual destinations that copy or forward its messages.
//
// A [Set] holds the configured entries, and chooses the [Policy] of a destination as ActiveMQ does.
// [Virtual] holds the virtual topics, composite destinations and mirrors. Both can explain their
// choices to an operator. Package config fills these values, and package master applies them. This
// package has no state, and must not import the store, because programs without a broker use config.
package policy

import (
	"cmp"
	"math"
	"time"

	"github.com/quorate/quorate/internal/broker/queue"
)

// A Policy is the complete set of settings for one destination. Start from Default. The attr
// tag of a field is the corresponding attribute of ActiveMQ's policyEntry, or else the name that is
// shown to operators.
type Policy struct {
	// Consumers.
	QueuePrefetch           int           `attr:"queuePrefetch"`
	TopicPrefetch           int           `attr:"topicPrefetch"`
	DurableTopicPrefetch    int           `attr:"durableTopicPrefetch"`
	QueueBrowserPrefetch    int           `attr:"queueBrowserPrefetch"`
	AllExclusive            bool          `attr:"allConsumersExclusiveByDefault"`
	ConsumersBeforeDispatch int           `attr:"consumersBeforeDispatchStarts"` // dispatch starts when this many consumers are attached
	TimeBeforeDispatch      time.Duration `attr:"timeBeforeDispatchStarts"`      // dispatch starts at the latest this long after the first consumer attaches; 0: no timeout
	UseConsumerPriority     bool          `attr:"useConsumerPriority"`

	// Consumers at other brokers of a network.
	Replay      Replay        `attr:"replayWhenNoConsumers"`
	ReplayDelay time.Duration `attr:"replayDelay"` // time from the close of a consumer to the replay of the messages that it selects

	// Order.
	Prioritized bool `attr:"prioritizedMessages"` // deliver higher priorities first; otherwise in order of arrival
	StrictOrder bool `attr:"strictOrderDispatch"` // a message with a delayed redelivery blocks the messages after it

	// Redelivery by the broker.
	MaxRedeliveries     int           `attr:"maximumRedeliveries"`    // redeliveries before a message is dead-lettered; -1: unlimited
	RedeliveryDelay     time.Duration `attr:"initialRedeliveryDelay"` // before the first redelivery
	NextRedeliveryDelay time.Duration `attr:"redeliveryDelay"`        // before later redeliveries, without back-off; 0: RedeliveryDelay
	RedeliveryBackOff   float64       `attr:"backOffMultiplier"`      // factor from one delay to the next; 1 or less: no back-off
	MaxRedeliveryDelay  time.Duration `attr:"maximumRedeliveryDelay"` // 0: no limit
	DeadLetter          DeadLetter

	// Expiry.
	Audit bool `attr:"enableAudit"` // a non-durable subscriber gets one copy of a message that goes to several of its topics, or that a bridge repeats

	ExpirePeriod time.Duration `attr:"expireMessagesPeriod"` // time between two expiry scans; 0: check expiry only at dispatch
	ExpirePage   int           `attr:"maxExpirePageSize"`    // messages per step of an expiry scan

	// Memory of the master.
	WindowMessages int `attr:"windowMessages"` // messages of a queue that are cached for dispatch
	WindowBytes    int `attr:"windowBytes"`    // size limit for the messages of a queue that are cached for dispatch
	PendingBytes   int `attr:"memoryLimit"`    // bytes of non-persistent messages that a queue or subscription keeps in memory before it spills; 0: only Limits.Memory applies

	// Limits on all pending messages of a queue. 0 means no limit.
	QueueMessages       int64    `attr:"maxQueueMessages"`
	QueueBytes          int64    `attr:"maxQueueBytes"`
	Overflow            Overflow `attr:"overflow"`
	ProducerFlowControl bool     `attr:"producerFlowControl"` // a full queue blocks senders, see Limits.SendTimeout; otherwise the send fails at once

	// Subscriptions to topics.
	PendingLimit      int           `attr:"pendingMessageLimit"`           // pending messages that a slow subscription may have; -1: no limit, messages beyond PendingBytes spill
	PendingRate       float64       `attr:"pendingMessageLimitMultiplier"` // if positive, the pending limit is this multiple of the prefetch
	Eviction          Eviction      `attr:"messageEvictionStrategy"`
	EvictionProperty  string        `attr:"evictionProperty"` // for EvictUniqueProperty
	Recovery          Recovery      `attr:"subscriptionRecoveryPolicy"`
	RecoverySize      int64         `attr:"recoverySize"` // messages for RecoverCount, bytes for RecoverBytes
	RecoveryTime      time.Duration `attr:"recoverDuration"`
	AlwaysRetroactive bool          `attr:"alwaysRetroactive"`

	Slow Slow

	// Housekeeping.
	GCInactive      bool          `attr:"gcInactiveDestinations"`
	InactiveTimeout time.Duration `attr:"inactiveTimeoutBeforeGC"`
	MaxDestinations int           `attr:"maxDestinations"` // limit for the destinations that match the entry; 0: no limit

	Advise Advise

	NoTrace   bool `attr:"disableMessageTrace"`   // the trace leaves this destination out
	NoHistory bool `attr:"disableMessageHistory"` // its consumed messages cannot be read again
}

// MemoryLimit returns PendingBytes as an upper limit. If it is 0, only the broker's memory limit
// applies.
func (p *Policy) MemoryLimit() int {
	if p.PendingBytes == 0 {
		return math.MaxInt
	}
	return p.PendingBytes
}

// Replay determines where a message that no local consumer selects may return to.
type Replay string

// The choices of replayWhenNoConsumers.
const (
	ReplayNever      Replay = "false"
	ReplayNegotiated Replay = ""     // to the Quorate clusters that are known by their lineage
	ReplayAlways     Replay = "true" // to any broker
)

// String returns the value that operators see.
func (r Replay) String() string { return cmp.Or(string(r), "negotiated") }

// Reaches reports whether messages may return to a broker.
func (r Replay) Reaches(negotiated bool) bool {
	return r == ReplayAlways || r == ReplayNegotiated && negotiated
}

// Overflow determines what happens when a message is sent to a full queue.
type Overflow string

// The overflow strategies.
const (
	OverflowReject     Overflow = "reject"     // the send fails
	OverflowDropOldest Overflow = "dropOldest" // the oldest message is dead-lettered or discarded, according to the dead letter policy
)

// Eviction selects the message that is dropped when a subscription exceeds its pending limit.
type Eviction string

// The strategies.
const (
	EvictOldest         Eviction = "oldestMessageEvictionStrategy"
	EvictOldestLowest   Eviction = "oldestMessageWithLowestPriorityEvictionStrategy"
	EvictUniqueProperty Eviction = "uniquePropertyMessageEvictionStrategy"
)

// Recovery selects the earlier messages of a topic that a new retroactive subscription receives.
type Recovery string

// The policies.
const (
	RecoverNothing Recovery = "noSubscriptionRecoveryPolicy"
	RecoverLast    Recovery = "lastImageSubscriptionRecoveryPolicy"
	RecoverCount   Recovery = "fixedCountSubscriptionRecoveryPolicy"
	RecoverBytes   Recovery = "fixedSizedSubscriptionRecoveryPolicy"
	RecoverTimed   Recovery = "timedSubscriptionRecoveryPolicy"
)

// Slow configures the detection and disconnection of slow consumers. A zero duration or count
// disables its criterion.
type Slow struct {
	Abort            bool          `attr:"slowConsumerStrategy"`
	MaxCount         int           `attr:"maxSlowCount"`        // consecutive checks that find the consumer slow
	MaxDuration      time.Duration `attr:"maxSlowDuration"`     // how long the consumer may stay slow
	MaxSinceAck      time.Duration `attr:"maxTimeSinceLastAck"` // for abortSlowAckConsumerStrategy
	CheckPeriod      time.Duration `attr:"checkPeriod"`
	AbortConnection  bool          `attr:"abortConnection"` // close the whole connection instead of only the subscription
	IgnoreIdle       bool          `attr:"ignoreIdleConsumers"`
	IgnoreNetworking bool          `attr:"ignoreNetworkConsumers"`
}

// Advise enables the optional advisories.
type Advise struct {
	SlowConsumers bool `attr:"advisoryForSlowConsumers"`
	FastProducers bool `attr:"advisoryForFastProducers"`
	Discarding    bool `attr:"advisoryForDiscardingMessages"`
	Delivery      bool `attr:"advisoryForDelivery"`
	Dispatched    bool `attr:"advisoryForDispatched"`
	Consumed      bool `attr:"advisoryForConsumed"`
	WhenFull      bool `attr:"advisoryWhenFull"`
	IfNoConsumers bool `attr:"sendAdvisoryIfNoConsumers"`
	IncludeBody   bool `attr:"includeBodyForAdvisory"`
}

// Default returns the default policy. It uses ActiveMQ's defaults where they exist.
func Default() Policy {
	return Policy{
		QueuePrefetch: 1000, TopicPrefetch: 32767, DurableTopicPrefetch: 100, QueueBrowserPrefetch: 500,
		UseConsumerPriority: true, ReplayDelay: 5 * time.Second,
		MaxRedeliveries: 6, RedeliveryBackOff: 1,
		DeadLetter: DeadLetter{
			Kind: DeadLetterShared, Queue: "ActiveMQ.DLQ",
			QueuePrefix: "ActiveMQ.DLQ.Queue.", TopicPrefix: "ActiveMQ.DLQ.Topic.",
			ProcessFailed: true, ProcessExpired: true, ProcessNonPersistent: KeepFailed,
		},
		ExpirePeriod: 30 * time.Second, ExpirePage: 400,
		WindowMessages: 2000, WindowBytes: 4 << 20, PendingBytes: 4 << 20,
		Overflow: OverflowReject, ProducerFlowControl: true,
		PendingLimit: -1, Eviction: EvictOldest, Recovery: RecoverNothing,
		Slow:            Slow{MaxDuration: 30 * time.Second, CheckPeriod: 30 * time.Second, IgnoreIdle: true, IgnoreNetworking: true},
		InactiveTimeout: time.Minute,
	}
}

// DropsOldest reports whether a full queue drops messages.
func (p *Policy) DropsOldest() bool {
	return p.Overflow == OverflowDropOldest && (p.QueueMessages > 0 || p.QueueBytes > 0)
}

// LimitTo lowers the queue limits of p to those of other. The limit of another queue drops no message.
func (p *Policy) LimitTo(other *Policy) {
	lower := func(own *int64, limit int64) {
		if limit > 0 && (*own == 0 || limit < *own) {
			*own, p.Overflow, p.ProducerFlowControl = limit, OverflowReject, other.ProducerFlowControl
		}
	}
	lower(&p.QueueMessages, other.QueueMessages)
	lower(&p.QueueBytes, other.QueueBytes)
}

// DelayBefore returns the delay before the n-th redelivery in milliseconds.
func (p *Policy) DelayBefore(n uint32) int64 {
	l := queue.Limits{
		RedeliveryDelay: p.RedeliveryDelay.Milliseconds(), NextRedeliveryDelay: p.NextRedeliveryDelay.Milliseconds(),
		RedeliveryBackOff: p.RedeliveryBackOff, MaxRedeliveryDelay: p.MaxRedeliveryDelay.Milliseconds(),
	}
	return l.Delay(n)
}

// Untraced reports whether the trace leaves the destination out.
func (p *Policy) Untraced() bool { return p.NoTrace || p.NoHistory }
