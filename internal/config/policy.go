package config

import "time"

// A Kind is one of ActiveMQ's kinds of destination.
type Kind string

// The destination kinds.
const (
	Queue     Kind = "queue"
	Topic     Kind = "topic"
	TempQueue Kind = "tempQueue"
	TempTopic Kind = "tempTopic"
)

// A Policy is a policyEntry: the settings for the destinations of one kind whose names match
// Pattern. All defaults are applied, and Said records which attributes the file sets. Operators see
// the fields under the names of the "policy." keys.
type Policy struct {
	Kind    Kind   // empty in the default entry
	Pattern string // ActiveMQ's wildcards: . separates, * is one element, > the rest
	Line    int    // of the element
	Said    Said

	// Consumers.
	QueuePrefetch           int
	TopicPrefetch           int
	DurableTopicPrefetch    int
	QueueBrowserPrefetch    int
	AllExclusive            bool
	ConsumersBeforeDispatch int           // dispatch starts when the queue has this many consumers,
	TimeBeforeDispatch      time.Duration // or this long after the first consumer
	UseConsumerPriority     bool

	// Consumers at other brokers of a network.
	Replay      bool // send messages back to a broker they came from while there is no local consumer
	ReplayDelay time.Duration

	// Order.
	Prioritized bool
	StrictOrder bool

	// Redelivery by the broker. A Redelivery entry that matches the destination takes precedence.
	MaxRedeliveries     int // redeliveries before a message is dead-lettered; -1 means no limit
	RedeliveryDelay     time.Duration
	NextRedeliveryDelay time.Duration // from the second redelivery on; 0 means RedeliveryDelay
	RedeliveryBackOff   float64       // factor from one delay to the next; 1 keeps the delay constant
	MaxRedeliveryDelay  time.Duration // 0 means no limit
	DeadLetter          DeadLetter

	// Expiry.
	ExpirePeriod time.Duration // between scans; 0 disables them
	ExpirePage   int           // messages per scan

	Audit bool // enableAudit

	// Limits on the master's memory.
	WindowMessages int
	WindowBytes    int64
	PendingBytes   int64 // memory for a destination's non-persistent messages before they spill to disk

	// Limits of a queue. 0 means no limit.
	QueueMessages       int
	QueueBytes          int64
	Overflow            string // reject or dropOldest
	ProducerFlowControl bool

	// Subscriptions to topics.
	PendingLimit      int     // messages; -1 means no limit
	PendingRate       float64 // if positive, the limit is this multiple of the prefetch
	Eviction          string  // name of the strategy's element
	EvictionProperty  string
	Recovery          string // name of the policy's element
	RecoverySize      int64  // messages or bytes
	RecoveryTime      time.Duration
	AlwaysRetroactive bool
	NoTrace           bool // the message trace leaves the destination out

	Slow Slow

	// Housekeeping.
	GCInactive      bool
	InactiveTimeout time.Duration
	MaxDestinations int // 0 means no limit

	Advise Advise
}

// Said maps each attribute that the file sets to its line. The map key is the last part of the
// configuration key's name.
type Said map[string]int

// DeadLetter configures where undeliverable messages go.
type DeadLetter struct {
	Kind                 string // shared, individual or discarding
	Queue                string // for the shared strategy
	QueuePrefix          string // this and the next six fields are for the individual strategy
	QueueSuffix          string
	TopicPrefix          string
	TopicSuffix          string
	TopicForQueues       bool
	TopicForTopics       bool
	PerDurable           bool
	ProcessFailed        bool // dead-letter messages that were rejected or exceeded the redelivery limit
	ProcessExpired       bool
	ProcessNonPersistent bool
	Expiration           time.Duration // time to live in the DLQ; 0 means no expiry
}

// Slow configures when a slow consumer is disconnected. A zero limit disables its criterion.
type Slow struct {
	Abort            bool
	MaxCount         int
	MaxDuration      time.Duration
	MaxSinceAck      time.Duration
	CheckPeriod      time.Duration
	AbortConnection  bool
	IgnoreIdle       bool
	IgnoreNetworking bool
}

// Advise selects the optional advisories.
type Advise struct {
	SlowConsumers bool
	FastProducers bool
	Discarding    bool
	Delivery      bool
	Dispatched    bool
	Consumed      bool
	WhenFull      bool
	IfNoConsumers bool
	IncludeBody   bool
}

// A Redelivery is an entry of the redeliveryPlugin. It sets the number and the delays of
// redeliveries for the matching destinations.
type Redelivery struct {
	Kind    Kind // empty in the default entry
	Pattern string
	Line    int
	Said    Said

	Max      int           // redeliveries; -1 means no limit
	Delay    time.Duration // before the first redelivery
	Next     time.Duration // before later redeliveries, without back-off
	BackOff  float64       // factor from one delay to the next; 1: none
	MaxDelay time.Duration // 0 means no limit

	exponential bool // useExponentialBackOff; BackOff has no effect without it
}
