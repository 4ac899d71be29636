package master

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A Policy is the complete set of settings for one destination. Start from DefaultPolicy. The attr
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
	Replay      bool          `attr:"replayWhenNoConsumers"` // while there is no local consumer, messages may return to a broker that they have passed through
	ReplayDelay time.Duration `attr:"replayDelay"`           // time from the close of the last local consumer to the replay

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
	ProducerFlowControl bool     `attr:"producerFlowControl"` // a full queue blocks senders for up to Limits.SendTimeout; otherwise the send fails at once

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

	NoTrace bool `attr:"disableMessageTrace"` // the history of message events leaves this destination out
}

// pendingBytes returns PendingBytes as an upper limit. If it is 0, only the broker's memory limit
// applies.
func (p *Policy) pendingBytes() int {
	if p.PendingBytes == 0 {
		return math.MaxInt
	}
	return p.PendingBytes
}

// Overflow determines what happens when a message is sent to a full queue.
type Overflow string

// The overflow strategies.
const (
	OverflowReject     Overflow = "reject"     // the send fails
	OverflowDropOldest Overflow = "dropOldest" // the oldest message is dead-lettered or discarded, according to the dead letter policy
)

// A DeadLetterKind is one of ActiveMQ's dead letter strategies.
type DeadLetterKind string

// The strategies.
const (
	DeadLetterShared     DeadLetterKind = "shared"
	DeadLetterIndividual DeadLetterKind = "individual"
	DeadLetterDiscard    DeadLetterKind = "discarding"
)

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
	ProcessNonPersistent bool           `attr:"processNonPersistent"`
	Expiration           time.Duration  `attr:"deadLetterExpiration"` // time to live of a dead letter; 0: unlimited
}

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

// DefaultPolicy returns the default policy. It uses ActiveMQ's defaults where they exist.
func DefaultPolicy() Policy {
	return Policy{
		QueuePrefetch: 1000, TopicPrefetch: 32767, DurableTopicPrefetch: 100, QueueBrowserPrefetch: 500,
		UseConsumerPriority: true,
		MaxRedeliveries:     6, RedeliveryBackOff: 1,
		DeadLetter: DeadLetter{
			Kind: DeadLetterShared, Queue: "ActiveMQ.DLQ",
			QueuePrefix: "ActiveMQ.DLQ.Queue.", TopicPrefix: "ActiveMQ.DLQ.Topic.",
			ProcessFailed: true, ProcessExpired: true,
		},
		ExpirePeriod: 30 * time.Second, ExpirePage: 400,
		WindowMessages: 2000, WindowBytes: 4 << 20, PendingBytes: 4 << 20,
		Overflow: OverflowReject, ProducerFlowControl: true,
		PendingLimit: -1, Eviction: EvictOldest, Recovery: RecoverNothing,
		Slow:            Slow{MaxDuration: 30 * time.Second, CheckPeriod: 30 * time.Second, IgnoreIdle: true, IgnoreNetworking: true},
		InactiveTimeout: time.Minute,
	}
}

// An Entry attaches a Policy to the destinations that match Pattern, with "."
// between elements, "*" for one element and ">" for the rest.
type Entry struct {
	Kind    message.Kind // Queue or Topic; temporary destinations use their kinds; zero: any
	Pattern string
	Policy  Policy
	// Said maps each attribute that the entry sets to its location in the configuration, for
	// Explain. The keys are the attr tags of Policy. At is the location of the entry itself.
	Said map[string]string
	At   string

	Interceptor Interceptor
}

// A Redelivery is an entry of ActiveMQ's redeliveryPlugin. It overrides the redelivery fields of a
// Policy, and its fields have the same meanings as those.
type Redelivery struct {
	Kind     message.Kind
	Pattern  string
	Max      int
	Delay    time.Duration
	Next     time.Duration
	BackOff  float64
	MaxDelay time.Duration
	Said     map[string]string
	At       string
}

// Drop selects the destinations whose dead letters are discarded regardless of their policy, as
// ActiveMQ's discardingDLQBrokerPlugin does. The zero value selects none.
type Drop struct {
	All        bool
	TempQueues bool
	TempTopics bool
	Only       []*regexp.Regexp // patterns for whole destination names
	Said       string           // location in the configuration
}

// Policies holds the configured destination policies.
type Policies struct {
	Default *Entry // applies if no entry matches; nil means DefaultPolicy
	Entries []Entry

	DefaultRedelivery *Redelivery // applies if no Redelivery matches; if nil, the Policy's own values apply
	Redelivery        []Redelivery
	// If non-empty, these fields discard messages that exceed the redelivery limit. DropExceeded
	// applies to destinations with a Redelivery, and DropUnmatched to the others. The value is the
	// location in the configuration.
	DropExceeded, DropUnmatched string

	Drop Drop
}

// For returns the policy of d. It uses only the one matching entry that ActiveMQ would choose. Of
// two entries with the same pattern, the later wins. The Redelivery is chosen separately, by the
// same rules. A list has the policy of its first part.
func (ps *Policies) For(d message.Destination) Policy {
	d = firstPart(d)
	p := DefaultPolicy()
	if e := ps.entry(d); e != nil {
		p = e.Policy
	}
	r := ps.redelivery(d)
	if r != nil {
		r.replace(&p)
	}
	if ps.dropFailed(r) != "" {
		p.DeadLetter.ProcessFailed = false
	}
	if ps.Drop.takes(d) {
		p.DeadLetter.Kind = DeadLetterDiscard
	}
	return p
}

// uniform reports whether the same policy applies to all destinations.
func (ps *Policies) uniform() bool {
	x := &ps.Drop
	return len(ps.Entries) == 0 && len(ps.Redelivery) == 0 && !x.TempQueues && !x.TempTopics && len(x.Only) == 0
}

// entry returns the entry that applies to d, or nil.
func (ps *Policies) entry(d message.Destination) *Entry {
	if d = firstPart(d); broker.IsMigrationQueue(d) {
		return nil
	}
	var best *Entry
	for i := range ps.Entries {
		e := &ps.Entries[i]
		if matches(e.Kind, e.Pattern, d) && (best == nil || wildcard.PolicyOverrides(e.Pattern, best.Pattern, d.Name)) {
			best = e
		}
	}
	if best == nil {
		return ps.Default
	}
	return best
}

// redelivery returns the Redelivery that applies to d, or nil.
func (ps *Policies) redelivery(d message.Destination) *Redelivery {
	var best *Redelivery
	for i := range ps.Redelivery {
		r := &ps.Redelivery[i]
		if matches(r.Kind, r.Pattern, d) && (best == nil || wildcard.PolicyOverrides(r.Pattern, best.Pattern, d.Name)) {
			best = r
		}
	}
	if best == nil {
		return ps.DefaultRedelivery
	}
	return best
}

// dropFailed returns the location of the setting that discards messages beyond the redelivery
// limit, or "". r is the Redelivery that applies.
func (ps *Policies) dropFailed(r *Redelivery) string {
	if r == nil {
		return ps.DropUnmatched
	}
	return ps.DropExceeded
}

func matches(kind message.Kind, pattern string, d message.Destination) bool {
	return (kind == 0 || kind == d.Kind) && Match(pattern, d.Name)
}

// redeliveryNames are the attributes that a Redelivery replaces.
var redeliveryNames = []string{"maximumRedeliveries", "initialRedeliveryDelay", "redeliveryDelay", "backOffMultiplier", "maximumRedeliveryDelay"}

// RedeliveryNames returns the attributes that a Redelivery overrides, as spelled in the attr tags
// of Policy.
func RedeliveryNames() []string { return slices.Clone(redeliveryNames) }

// firstPart returns the first part of a valid list, or else d.
func firstPart(d message.Destination) message.Destination {
	if d.Composite() {
		if all, err := d.Split(); err == nil {
			return all[0]
		}
	}
	return d
}

// replace overrides the redelivery fields of p. It keeps the delay above 0, because a positive
// delay makes the broker redeliver rejected messages too.
func (r *Redelivery) replace(p *Policy) {
	p.MaxRedeliveries, p.RedeliveryDelay, p.NextRedeliveryDelay = r.Max, max(r.Delay, time.Millisecond), r.Next
	p.RedeliveryBackOff, p.MaxRedeliveryDelay = r.BackOff, r.MaxDelay
}

func (x *Drop) takes(d message.Destination) bool {
	if x.All || x.TempQueues && d.Kind == message.TempQueue || x.TempTopics && d.Kind == message.TempTopic {
		return true
	}
	for _, re := range x.Only {
		if re.MatchString(d.Name) {
			return true
		}
	}
	return false
}

// Match reports whether name matches an ActiveMQ wildcard pattern. Elements are
// separated by ".". "*" matches one element, and a final ">" matches the rest of the name.
func Match(pattern, name string) bool { return wildcard.Match(pattern, name) }

// A Setting is one value of a policy, with its origin.
type Setting struct {
	Name    string // the attribute name
	Value   string // in configuration syntax
	Default string
	From    string // location in the configuration; empty for the default
}

// An Explanation is the effective policy of one destination.
type Explanation struct {
	Destination message.Destination
	Entry       Held   // the policy entry that applies
	Redelivery  Held   // the Redelivery that applies
	Others      []Held // other matching entries, which a more specific or later entry overrides
	Settings    []Setting
}

// Held identifies a policy entry by its pattern. The zero value means no entry.
type Held struct {
	Pattern string // empty for a default entry
	At      string // location in the configuration
}

// Explain returns the effective policy of d and the origin of each value. The settings are in the
// order of the fields of Policy.
func (ps *Policies) Explain(d message.Destination) Explanation {
	x := Explanation{Destination: d}
	origins := map[string]string{}
	chosen := ps.entry(d)
	if chosen != nil {
		maps.Copy(origins, chosen.Said)
		x.Entry = Held{chosen.Pattern, chosen.At}
	}
	for i := range ps.Entries {
		if e := &ps.Entries[i]; e != chosen && matches(e.Kind, e.Pattern, d) {
			x.Others = append(x.Others, Held{e.Pattern, e.At})
		}
	}
	r := ps.redelivery(d)
	if from := ps.dropFailed(r); from != "" {
		origins["processFailed"] = from
	}
	if r != nil {
		for _, name := range redeliveryNames {
			delete(origins, name)
		}
		maps.Copy(origins, r.Said)
		x.Redelivery = Held{r.Pattern, r.At}
	}
	if ps.Drop.takes(d) {
		origins["deadLetterStrategy"] = ps.Drop.Said
	}
	x.add(reflect.ValueOf(ps.For(d)), reflect.ValueOf(DefaultPolicy()), origins)
	return x
}

// add appends the fields of a Policy or of one of its nested structs.
func (x *Explanation) add(v, def reflect.Value, origins map[string]string) {
	for i := range v.NumField() {
		name, ok := v.Type().Field(i).Tag.Lookup("attr")
		if !ok {
			x.add(v.Field(i), def.Field(i), origins)
			continue
		}
		x.Settings = append(x.Settings, Setting{Name: name, Value: formatValue(v.Field(i).Interface()),
			Default: formatValue(def.Field(i).Interface()), From: origins[name]})
	}
}

func formatValue(v any) string {
	d, ok := v.(time.Duration)
	switch {
	case !ok:
		return fmt.Sprint(v)
	case d == 0:
		return "0"
	}
	text := d.String()
	for _, zero := range []string{"m0s", "h0m"} { // print 1h0m0s as 1h
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}
