package config

import (
	"math"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
)

// Element paths of a policyEntry.
const (
	pathPolicyMap     = "broker/destinationPolicy/policyMap"
	pathPolicy        = pathPolicyMap + "/policyEntries/policyEntry"
	pathDefaultPolicy = pathPolicyMap + "/defaultEntry/policyEntry" // looked up as pathPolicy
	pathDeadLetter    = pathPolicy + "/deadLetterStrategy"
	pathShared        = pathDeadLetter + "/sharedDeadLetterStrategy"
	pathIndividual    = pathDeadLetter + "/individualDeadLetterStrategy"
	pathDiscarding    = pathDeadLetter + "/discarding"
	pathPending       = pathPolicy + "/pendingMessageLimitStrategy"
	pathConstant      = pathPending + "/constantPendingMessageLimitStrategy"
	pathPrefetchRate  = pathPending + "/prefetchRatePendingMessageLimitStrategy"
	pathEviction      = pathPolicy + "/messageEvictionStrategy"
	pathRecovery      = pathPolicy + "/subscriptionRecoveryPolicy"
	pathBridgeFilter  = pathPolicy + "/networkBridgeFilterFactory/conditionalNetworkBridgeFilterFactory"
	pathSlow          = pathPolicy + "/slowConsumerStrategy"
	pathSlowDispatch  = pathSlow + "/abortSlowConsumerStrategy"
	pathSlowAck       = pathSlow + "/abortSlowAckConsumerStrategy"
)

// Names of XML elements that select a strategy. The element name is the value of the key.
const (
	evictOldest    = string(policy.EvictOldest)
	evictUnique    = string(policy.EvictUniqueProperty)
	recoverNothing = string(policy.RecoverNothing)
	recoverCount   = string(policy.RecoverCount)
	recoverBytes   = string(policy.RecoverBytes)
	recoverTimed   = string(policy.RecoverTimed)
)

// onPolicy completes a policy key. By default, the key is the policyEntry attribute of the same
// name.
func onPolicy(k Key, path ...string) Key {
	k.Name = "policy." + k.Name
	if len(k.XML) == 0 {
		for _, p := range append(path, pathPolicy) {
			k.XML = append(k.XML, p+"@"+k.Name[len("policy."):])
		}
	}
	return k
}

// policyFlag returns the key for a boolean policy attribute.
func policyFlag(name, def string, field func(*policy.Policy) *bool, doc string, paths ...string) Key {
	k := Key{Name: name, Type: "true or false", Default: def, Doc: doc,
		set: boolean(func(t *target) *bool { return field(t.policy) })}
	for _, p := range paths {
		k.XML = append(k.XML, p+"@"+name)
	}
	return onPolicy(k)
}

func policyNumber[T int | int64](name, def string, lo, hi int, field func(*policy.Policy) *T, doc string) Key {
	return onPolicy(Key{Name: name, Type: "number", Default: def, Doc: doc,
		set: integer(func(t *target) *T { return field(t.policy) }, lo, hi)})
}

func policyDuration(name, def string, field func(*policy.Policy) *time.Duration, doc string) Key {
	return onPolicy(Key{Name: name, Type: "duration", Default: def, Doc: doc,
		set: minusOneAsZero(duration(func(t *target) *time.Duration { return field(t.policy) }, 0, maxPolicyDuration))})
}

// maxPolicyDuration is the upper limit for the durations in policies.
const maxPolicyDuration = 10 * 365 * 24 * time.Hour

// policyKeys are the attributes of a policyEntry and its child elements. `quorate explain` shows
// each value under the last part of its key name.
var policyKeys = []Key{
	policyNumber("queuePrefetch", "1000", 0, math.MaxInt32, func(p *policy.Policy) *int { return &p.QueuePrefetch },
		"Maximum number of unacknowledged messages per queue consumer, unless the consumer sets a prefetch other than its client's default. With 0, the consumer pulls each message, or has a prefetch of 1 if its client cannot pull. AMQP consumers use their link credit instead."),
	policyNumber("topicPrefetch", "32767", 0, math.MaxInt32, func(p *policy.Policy) *int { return &p.TopicPrefetch },
		"Like `queuePrefetch`, for topic subscribers."),
	policyNumber("durableTopicPrefetch", "100", 0, math.MaxInt32, func(p *policy.Policy) *int { return &p.DurableTopicPrefetch },
		"Like `queuePrefetch`, for durable subscribers."),
	policyNumber("queueBrowserPrefetch", "500", 0, math.MaxInt32, func(p *policy.Policy) *int { return &p.QueueBrowserPrefetch },
		"Like `queuePrefetch`, for queue browsers."),
	policyFlag("allConsumersExclusiveByDefault", "false", func(p *policy.Policy) *bool { return &p.AllExclusive },
		"Whether every consumer of a queue is exclusive. One consumer receives all messages, and another takes over when it closes."),
	policyNumber("consumersBeforeDispatchStarts", "0", 0, math.MaxInt32, func(p *policy.Policy) *int { return &p.ConsumersBeforeDispatch },
		"Number of consumers that a queue waits for before it starts to dispatch."),
	policyDuration("timeBeforeDispatchStarts", "0", func(p *policy.Policy) *time.Duration { return &p.TimeBeforeDispatch },
		"Maximum time that a queue waits for `consumersBeforeDispatchStarts` consumers before it starts to dispatch, counted from the arrival of the first consumer. If `consumersBeforeDispatchStarts` is set, 0 means one second."),
	policyFlag("useConsumerPriority", "true", func(p *policy.Policy) *bool { return &p.UseConsumerPriority },
		"Whether consumers with a higher priority are preferred. Other consumers receive messages only while those are busy."),

	onPolicy(Key{Name: "replayWhenNoConsumers", XML: []string{pathBridgeFilter + "@replayWhenNoConsumers"}, Type: "true or false", Without: "between Quorate clusters",
		set: explicitBoolean(func(t *target) *policy.Replay { return &t.policy.Replay }),
		Doc: "Whether a message from another broker returns to that broker's consumers if no local consumer selects it. With `true`, messages also return to ActiveMQ and Quorate 0.4, while the local queue has no consumer. With `false`, they wait for a local consumer."}),
	onPolicy(Key{Name: "replayDelay", XML: []string{pathBridgeFilter + "@replayDelay"}, Type: "duration", Default: "5s",
		set: minusOneAsZero(duration(func(t *target) *time.Duration { return &t.policy.ReplayDelay }, 0, maxPolicyDuration)),
		Doc: "Delay between the close of a local consumer and the return of the messages that it selects. It keeps a backlog in place while a consumer closes and reopens."}),

	policyFlag("prioritizedMessages", "false", func(p *policy.Policy) *bool { return &p.Prioritized },
		"Whether messages are delivered by priority, from 9 down to 0. Otherwise they are delivered in order of arrival."),
	policyFlag("strictOrderDispatch", "false", func(p *policy.Policy) *bool { return &p.StrictOrder },
		"Whether a message that is waiting for redelivery blocks the messages after it."),

	policyNumber("maximumRedeliveries", "6", -1, math.MaxInt32, func(p *policy.Policy) *int { return &p.MaxRedeliveries },
		"Number of redeliveries before a message is dead-lettered. -1 means no limit. This key and the next four are Quorate only. ActiveMQ sets these values in the `redeliveryPlugin`, which takes precedence if both apply."),
	policyDuration("initialRedeliveryDelay", "0", func(p *policy.Policy) *time.Duration { return &p.RedeliveryDelay },
		"Delay before the first redelivery. Quorate only."),
	policyDuration("redeliveryDelay", "0", func(p *policy.Policy) *time.Duration { return &p.NextRedeliveryDelay },
		"Delay before each later redelivery, if `backOffMultiplier` is not used. 0 means the same as `initialRedeliveryDelay`. Quorate only."),
	onPolicy(Key{Name: "backOffMultiplier", Type: "factor", Default: "1",
		set: factor(func(t *target) *float64 { return &t.policy.RedeliveryBackOff }, 0, 1000),
		Doc: "Factor by which the delay grows with each redelivery. With 1 or less, the delay does not grow. Quorate only."}),
	policyDuration("maximumRedeliveryDelay", "0", func(p *policy.Policy) *time.Duration { return &p.MaxRedeliveryDelay },
		"Maximum delay before a redelivery. 0 means no limit. Quorate only."),

	onPolicy(Key{Name: "deadLetterStrategy", XML: []string{pathShared, pathIndividual, pathDiscarding},
		Type: "element", Default: "sharedDeadLetterStrategy", set: setDeadLetterStrategy,
		Doc: "What happens to undeliverable messages: they go to one shared dead letter queue (DLQ), go to one DLQ per destination, or are discarded."}),
	onPolicy(Key{Name: "deadLetterQueue", XML: []string{pathShared + "@deadLetterQueue", pathShared + "/deadLetterQueue/queue@physicalName", pathShared + "/deadLetterQueue/queue@name"},
		Type: "text", Default: "ActiveMQ.DLQ", set: setDeadLetterQueue,
		Doc: "Name of the dead letter queue, with `sharedDeadLetterStrategy`."}),
	policyText("queuePrefix", "ActiveMQ.DLQ.Queue.", func(p *policy.Policy) *string { return &p.DeadLetter.QueuePrefix },
		"Prefix added to a queue's name to form the name of its dead letter queue, with `individualDeadLetterStrategy`."),
	policyText("queueSuffix", "", func(p *policy.Policy) *string { return &p.DeadLetter.QueueSuffix },
		"Suffix added to a queue's name to form the name of its dead letter queue."),
	policyText("topicPrefix", "ActiveMQ.DLQ.Topic.", func(p *policy.Policy) *string { return &p.DeadLetter.TopicPrefix },
		"Prefix added to a topic's name to form the name of the dead letter queue for its durable subscriptions."),
	policyText("topicSuffix", "", func(p *policy.Policy) *string { return &p.DeadLetter.TopicSuffix },
		"Suffix added to a topic's name to form the name of the dead letter queue for its durable subscriptions."),
	onPolicy(Key{Name: "useTopicForQueueMessages", XML: []string{pathIndividual + "@useQueueForQueueMessages"},
		Type: "true or false", Default: "true", set: inverted(func(p *policy.Policy) *bool { return &p.DeadLetter.TopicForQueues }),
		Doc: "Whether the dead-lettered messages of a queue go to a queue. Otherwise they go to a topic, and only its current subscribers receive them. This description and the default refer to the XML attribute `useQueueForQueueMessages`, whose meaning is the opposite of the key's name."}),
	onPolicy(Key{Name: "useTopicForTopicMessages", XML: []string{pathIndividual + "@useQueueForTopicMessages"},
		Type: "true or false", Default: "true", set: inverted(func(p *policy.Policy) *bool { return &p.DeadLetter.TopicForTopics }),
		Doc: "Like `useQueueForQueueMessages`, for the durable subscriptions of a topic."}),
	policyFlag("destinationPerDurableSubscriber", "false", func(p *policy.Policy) *bool { return &p.DeadLetter.PerDurable },
		"Whether each durable subscription has its own dead letter queue. The client id and the subscription name are appended to the topic's name. Once half of `usage.maxDestinations` exist, further subscriptions share one such queue, by default `ActiveMQ.DLQ.Topic.Quorate.Overflow`.", pathIndividual),
	policyFlag("processFailed", "true", func(p *policy.Policy) *bool { return &p.DeadLetter.ProcessFailed },
		"Whether messages that were rejected or exceeded the redelivery limit are dead-lettered. Otherwise they are dropped. Quorate only; ActiveMQ sets this in the `redeliveryPlugin`.", pathShared, pathIndividual),
	policyFlag("processExpired", "true", func(p *policy.Policy) *bool { return &p.DeadLetter.ProcessExpired },
		"Whether expired messages are dead-lettered. Otherwise they are dropped.", pathShared, pathIndividual),
	onPolicy(Key{Name: "processNonPersistent", XML: []string{pathShared + "@processNonPersistent", pathIndividual + "@processNonPersistent"},
		Type: "true, false or failed", Default: "failed", set: setProcessNonPersistent,
		Doc: "Whether non-persistent messages are dead-lettered. Otherwise they are dropped. `failed` keeps only those that were rejected or exceeded the redelivery limit. ActiveMQ's default is `false`."}),
	onPolicy(Key{Name: "deadLetterExpiration", XML: []string{pathShared + "@expiration", pathIndividual + "@expiration"},
		Type: "duration", Default: "0", set: minusOneAsZero(duration(func(t *target) *time.Duration { return &t.policy.DeadLetter.Expiration }, 0, maxPolicyDuration)),
		Doc: "Time to live of a message in the dead letter queue. With 0, it does not expire."}),

	policyDuration("expireMessagesPeriod", "30s", func(p *policy.Policy) *time.Duration { return &p.ExpirePeriod },
		"Interval between scans of a queue for expired messages. With 0, expiry is checked only at dispatch."),
	policyNumber("maxExpirePageSize", "400", 0, math.MaxInt32, func(p *policy.Policy) *int { return &p.ExpirePage },
		"Maximum number of messages per expiry scan. With 0, the scan skips the messages that are only on disk."),
	onPolicy(Key{Name: "enableAudit", Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.policy.Audit }),
		Doc: "Whether a non-durable subscriber gets only one copy of a message that goes to several of its topics, or that a bridge repeats. Without a matching entry, it gets each copy. A subscriber with a selector gets each repeat. Resent messages are always detected."}),

	policyNumber("windowMessages", "2000", 1, math.MaxInt32, func(p *policy.Policy) *int { return &p.WindowMessages },
		"Number of a queue's messages that are kept in memory for dispatch. The other messages stay on disk. Quorate only."),
	policySize("windowBytes", "4 mb", 4*kib, func(p *policy.Policy) *int { return &p.WindowBytes },
		"Total size of a queue's messages that are kept in memory for dispatch. Quorate only."),
	policySize("memoryLimit", "4 mb", 0, func(p *policy.Policy) *int { return &p.PendingBytes },
		"Memory for the pending non-persistent messages of one destination. Further messages spill to disk. With 0, only the shared `usage.memory` limit applies."),

	policyNumber("maxQueueMessages", "0", 0, math.MaxInt, func(p *policy.Policy) *int64 { return &p.QueueMessages },
		"Maximum number of pending messages in a queue. In an entry for a topic, it applies to each durable subscription. With 0, only the store limit applies. Quorate only."),
	policySize("maxQueueBytes", "0", 0, func(p *policy.Policy) *int64 { return &p.QueueBytes },
		"Maximum total size of the pending messages. It applies like `maxQueueMessages`. With 0, only the store limit applies. Quorate only."),
	onPolicy(Key{Name: "overflow", Type: "reject or dropOldest", Default: "reject", set: setOverflow,
		Doc: "The action when a queue is full. `reject` returns an error to the producer. `dropOldest` removes the oldest message, and dead-letters it if the queue has a dead letter queue. With `prioritizedMessages` and a long backlog, it chooses among the messages that are next in line. Quorate only."}),
	onPolicy(Key{Name: "producerFlowControl", Type: "true or false", Default: "true",
		set: withNote("flow control applies to maxQueueMessages and maxQueueBytes; memory limits never block a persistent send", boolean(func(t *target) *bool { return &t.policy.ProducerFlowControl })),
		Doc: "Whether a full queue blocks producers (see `usage.sendFailIfNoSpaceAfterTimeout`). Otherwise a send to a full queue fails at once."}),

	onPolicy(Key{Name: "pendingMessageLimit", XML: []string{pathConstant + "@limit"}, Type: "number", Default: "-1",
		set: integer(func(t *target) *int { return &t.policy.PendingLimit }, -1, math.MaxInt32),
		Doc: "Number of messages beyond the prefetch that may be pending for a topic subscriber before messages are evicted. With -1, pending messages use up to `memoryLimit` and then spill to disk."}),
	onPolicy(Key{Name: "pendingMessageLimitMultiplier", XML: []string{pathPrefetchRate, pathPrefetchRate + "@multiplier"}, Type: "factor", Default: "0", set: setPendingRate,
		Doc: "The pending message limit as a multiple of the subscriber's prefetch. The element without `multiplier` means 0.5. With 0, `pendingMessageLimit` applies."}),
	onPolicy(Key{Name: "messageEvictionStrategy", XML: []string{pathEviction + "/" + evictOldest, pathEviction + "/oldestMessageWithLowestPriorityEvictionStrategy", pathEviction + "/" + evictUnique},
		Type: "element", Default: evictOldest, set: text(func(t *target) *policy.Eviction { return &t.policy.Eviction }),
		Doc: "Which messages are evicted when a subscriber exceeds its pending message limit. The strategy chooses only among the messages in memory."}),
	onPolicy(Key{Name: "evictionProperty", XML: []string{pathEviction + "/" + evictUnique + "@propertyName"},
		Type: "text", Without: "none", set: text(func(t *target) *string { return &t.policy.EvictionProperty }),
		Doc: "Message property for `uniquePropertyMessageEvictionStrategy`. Only the latest message for each value of this property is kept."}),
	onPolicy(Key{Name: "subscriptionRecoveryPolicy", XML: []string{pathRecovery + "/" + recoverNothing, pathRecovery + "/lastImageSubscriptionRecoveryPolicy",
		pathRecovery + "/" + recoverCount, pathRecovery + "/" + recoverBytes, pathRecovery + "/" + recoverTimed},
		Type: "element", Default: recoverNothing, set: setRecovery,
		Doc: "Which earlier messages a retroactive subscriber receives: none, the last message, or the recent messages up to a count, a size or an age. Each topic keeps at most memoryLimit. The queues of virtual topics get no replay."}),
	onPolicy(Key{Name: "recoverySize", XML: []string{pathRecovery + "/" + recoverCount + "@maximumSize", pathRecovery + "/" + recoverBytes + "@maximumSize"},
		Type: "size", Without: "100 messages, 64 kb", set: size(func(t *target) *int64 { return &t.policy.RecoverySize }, 1, gib),
		Doc: "Number of messages or bytes that the recovery policy keeps."}),
	onPolicy(Key{Name: "recoverDuration", XML: []string{pathRecovery + "/" + recoverTimed + "@recoverDuration"},
		Type: "duration", Without: "1m", set: duration(func(t *target) *time.Duration { return &t.policy.RecoveryTime }, 0, maxPolicyDuration),
		Doc: "How long the timed recovery policy keeps messages."}),
	policyFlag("alwaysRetroactive", "false", func(p *policy.Policy) *bool { return &p.AlwaysRetroactive },
		"Whether every subscriber is retroactive."),
	onPolicy(Key{Name: "disableMessageHistory", Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.policy.NoHistory }),
		Doc: "Whether the destination's messages are excluded from the history and the trace, also where rules, dead letters and moves take them. Messages that are consumed meanwhile can never be listed or replayed. Their bytes stay in the log files, which all destinations share, until `usage.history` removes those. Quorate only."}),
	onPolicy(Key{Name: "disableMessageTrace", Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.policy.NoTrace }),
		Doc: "Whether the destination is excluded from the message trace, so that a busy destination does not displace the deliveries of the others from its memory. Quorate only."}),

	onPolicy(Key{Name: "slowConsumerStrategy", XML: []string{pathSlowDispatch, pathSlowAck}, Type: "element",
		Without: "slow consumers are not disconnected", set: setSlowConsumerStrategy,
		Doc: "Disconnects slow consumers: either those that do not keep up with dispatch, or those that do not acknowledge."}),
	onPolicy(Key{Name: "maxSlowCount", XML: []string{pathSlowDispatch + "@maxSlowCount", pathSlowAck + "@maxSlowCount"}, Type: "number", Default: "-1",
		set: minusOneAsZero(integer(func(t *target) *int { return &t.policy.Slow.MaxCount }, 0, math.MaxInt32)),
		Doc: "Number of consecutive checks in which a consumer may be slow. -1 disables this criterion."}),
	onPolicy(Key{Name: "maxSlowDuration", XML: []string{pathSlowDispatch + "@maxSlowDuration", pathSlowAck + "@maxSlowDuration"}, Type: "duration", Default: "30s",
		set: minusOneAsZero(duration(func(t *target) *time.Duration { return &t.policy.Slow.MaxDuration }, 0, maxPolicyDuration)),
		Doc: "How long a consumer may be slow. -1 disables this criterion."}),
	onPolicy(Key{Name: "maxTimeSinceLastAck", XML: []string{pathSlowAck + "@maxTimeSinceLastAck"}, Type: "duration", Without: "30s with `abortSlowAckConsumerStrategy`",
		set: minusOneAsZero(duration(func(t *target) *time.Duration { return &t.policy.Slow.MaxSinceAck }, 0, maxPolicyDuration)),
		Doc: "A consumer is slow if it has not acknowledged a message for this time."}),
	onPolicy(Key{Name: "checkPeriod", XML: []string{pathSlowDispatch + "@checkPeriod", pathSlowAck + "@checkPeriod"}, Type: "duration", Default: "30s",
		set: duration(func(t *target) *time.Duration { return &t.policy.Slow.CheckPeriod }, 10*time.Millisecond, maxPolicyDuration),
		Doc: "Interval between checks for slow consumers."}),
	policyFlag("abortConnection", "false", func(p *policy.Policy) *bool { return &p.Slow.AbortConnection },
		"Whether the whole connection of a slow consumer is closed.", pathSlowDispatch, pathSlowAck),
	policyFlag("ignoreIdleConsumers", "true", func(p *policy.Policy) *bool { return &p.Slow.IgnoreIdle },
		"Whether consumers that have no unacknowledged messages are exempt from the check for slow consumers.", pathSlowAck),
	policyFlag("ignoreNetworkConsumers", "true", func(p *policy.Policy) *bool { return &p.Slow.IgnoreNetworking },
		"Whether the consumers of network bridges are exempt from the check for slow consumers.", pathSlowDispatch, pathSlowAck),

	policyFlag("gcInactiveDestinations", "false", func(p *policy.Policy) *bool { return &p.GCInactive },
		"Whether a destination is deleted after it has had no messages, producers or consumers for `inactiveTimeoutBeforeGC`. A paused queue stays. The setting needs `messaging.schedulePeriodForDestinationPurge`."),
	onPolicy(Key{Name: "inactiveTimeoutBeforeGC", XML: []string{pathPolicy + "@inactiveTimeoutBeforeGC", pathPolicy + "@inactiveTimoutBeforeGC"},
		Type: "duration", Default: "1m", set: duration(func(t *target) *time.Duration { return &t.policy.InactiveTimeout }, 0, maxPolicyDuration),
		Doc: "How long a destination must be inactive before it is deleted. ActiveMQ's older spelling `inactiveTimoutBeforeGC` is also accepted."}),
	onPolicy(Key{Name: "maxDestinations", Type: "number", Default: "-1", set: minusOneAsZero(integer(func(t *target) *int { return &t.policy.MaxDestinations }, 0, math.MaxInt32)),
		Doc: "Maximum number of destinations under this policy. Further destinations are refused. -1 means no limit."}),

	policyFlag("advisoryForSlowConsumers", "false", func(p *policy.Policy) *bool { return &p.Advise.SlowConsumers }, "Whether an advisory is sent for a slow consumer."),
	policyFlag("advisoryForFastProducers", "false", func(p *policy.Policy) *bool { return &p.Advise.FastProducers }, "Whether an advisory is sent for a producer that is blocked by flow control."),
	policyFlag("advisoryForDiscardingMessages", "false", func(p *policy.Policy) *bool { return &p.Advise.Discarding }, "Whether an advisory is sent for each message that is evicted from a slow subscriber."),
	policyFlag("advisoryForDelivery", "false", func(p *policy.Policy) *bool { return &p.Advise.Delivery }, "Whether an advisory is sent for each message that arrives."),
	policyFlag("advisoryForDispatched", "false", func(p *policy.Policy) *bool { return &p.Advise.Dispatched }, "Whether an advisory is sent for each message that is dispatched."),
	policyFlag("advisoryForConsumed", "false", func(p *policy.Policy) *bool { return &p.Advise.Consumed }, "Whether an advisory is sent for each message that is acknowledged."),
	policyFlag("advisoryWhenFull", "false", func(p *policy.Policy) *bool { return &p.Advise.WhenFull }, "Whether an advisory is sent when a limit is reached."),
	policyFlag("sendAdvisoryIfNoConsumers", "false", func(p *policy.Policy) *bool { return &p.Advise.IfNoConsumers }, "Whether an advisory is sent for each message to a topic without subscribers."),
	policyFlag("includeBodyForAdvisory", "false", func(p *policy.Policy) *bool { return &p.Advise.IncludeBody }, "Whether advisories about a message include its body."),
}
