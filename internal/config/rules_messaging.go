package config

import "strings"

const (
	singleDispatchMode = "Quorate has only one dispatch mode"
	onDisk             = "a backlog is always kept on disk"
	duplicates         = "the replicated store detects duplicates"
	noSharedTopic      = "dead-lettered messages go to the queue ActiveMQ.DLQ; for topics, use individualDeadLetterStrategy"
	oneOperation       = "all copies of a message are stored in one operation"
)

func mapped(reason string) rule { return rule{verdict: Mapped, reason: reason, leaf: true} }
func group() rule               { return rule{verdict: Honoured, enter: (*loader).attributesAndChildren} }

// messagingElements returns the rules for the messaging elements. Elements that are also key values
// are reported as keys.
func messagingElements() map[string]rule {
	elements := map[string]rule{
		"broker/destinationPolicy":            group(),
		pathPolicyMap:                         group(),
		pathPolicyMap + "/policyEntries":      group(),
		pathPolicyMap + "/defaultEntry":       group(),
		pathPolicy:                            honoured((*loader).policyEntry),
		pathPolicy + "/destination":           {verdict: Honoured, leaf: true},
		pathRedelivery + "/destination":       {verdict: Honoured, leaf: true},
		pathDeadLetter:                        group(),
		pathShared:                            group(),
		pathShared + "/deadLetterQueue":       group(),
		pathShared + "/deadLetterQueue/queue": group(),
		pathIndividual:                        group(),
		pathDiscarding:                        group(),
		pathPending:                           group(),
		pathConstant:                          group(),
		pathPrefetchRate:                      group(),
		pathEviction:                          group(),
		pathRecovery:                          group(),
		pathSlow:                              group(),
		pathSlowDispatch:                      group(),
		pathSlowAck:                           group(),

		pathRecovery + "/queryBasedSubscriptionRecoveryPolicy": ignored("its query is a Java bean, which cannot be loaded"),

		pathPolicy + "/dispatchPolicy":                                               group(),
		pathPolicy + "/dispatchPolicy/roundRobinDispatchPolicy":                      mapped("queue consumers always receive messages in turn, and every topic subscriber receives every message"),
		pathPolicy + "/dispatchPolicy/simpleDispatchPolicy":                          mapped("queue consumers always receive messages in turn, and every topic subscriber receives every message"),
		pathPolicy + "/dispatchPolicy/strictOrderDispatchPolicy":                     mapped("all subscribers receive messages in log order; for redeliveries, see strictOrderDispatch"),
		pathPolicy + "/dispatchPolicy/priorityDispatchPolicy":                        mapped("useConsumerPriority, which is on by default, prefers consumers with a higher priority"),
		pathPolicy + "/dispatchPolicy/priorityNetworkDispatchPolicy":                 mapped("only one connector forwards to a subscriber that several connectors can reach: see suppressDuplicateTopicSubscriptions"),
		pathPolicy + "/dispatchPolicy/clientIdFilterDispatchPolicy":                  refused("not supported, so every subscriber would receive the messages for one client id: use a queue for each client"),
		pathPolicy + "/messageGroupMapFactory":                                       group(),
		pathPolicy + "/messageGroupMapFactory/simpleMessageGroupMapFactory":          mapped(groupMap),
		pathPolicy + "/messageGroupMapFactory/cachedMessageGroupMapFactory":          mapped(groupMap),
		pathPolicy + "/messageGroupMapFactory/messageGroupHashBucketFactory":         mapped(groupMap),
		pathPolicy + "/networkBridgeFilterFactory":                                   group(),
		pathPolicy + "/networkBridgeFilterFactory/defaultNetworkBridgeFilterFactory": mapped("this filter is the default"),
		pathBridgeFilter:                               group(),
		pathPolicy + "/pendingQueuePolicy":             ignored(onDisk),
		pathPolicy + "/pendingSubscriberPolicy":        ignored(onDisk),
		pathPolicy + "/pendingDurableSubscriberPolicy": ignored(onDisk),

		pathMessageInterceptor:                group(),
		pathHeaderInterceptor:                 honoured((*loader).headerInterceptor),
		pathRetained:                          {verdict: Mapped, reason: "retained messages are always kept", enter: (*loader).attributesAndChildren},
		pathRetained + "/wrapped":             honoured((*loader).wrappedRecovery),
		pathShared + "/deadLetterQueue/topic": ignored(noSharedTopic),

		pathRedeliveryPlugin:                           group(),
		pathRedeliveryPlugin + "/redeliveryPolicyMap":  group(),
		pathRedeliveryMap:                              group(),
		pathRedeliveryMap + "/redeliveryPolicyEntries": group(),
		pathRedeliveryMap + "/defaultEntry":            group(),
		pathRedelivery:                                 honoured((*loader).redeliveryPolicy),
		pathStamp:                                      honoured((*loader).stamp),
		pathForce:                                      group(),
		pathDrop:                                       honoured((*loader).drop),

		pathDestinations:                group(),
		pathDestinations + "/tempQueue": ignored("a temporary destination belongs to its connection"),
		pathDestinations + "/tempTopic": ignored("a temporary destination belongs to its connection"),
		pathDestinations + "/queue":     honoured((*loader).startup),
		pathDestinations + "/topic":     honoured((*loader).startup),

		pathInterceptors: honoured((*loader).interceptors),
		pathInterceptors + "/virtualDestinationInterceptor": honoured((*loader).virtualInterceptor),
		pathVirtual:        group(),
		pathVirtualTopic:   honoured((*loader).virtualTopic),
		pathCompositeQueue: honoured((*loader).composite),
		pathCompositeTopic: honoured((*loader).composite),
		pathMirror:         honoured((*loader).mirror),
	}
	for _, p := range forwardParents {
		elements[p] = group()
		for _, name := range []string{"/queue", "/topic", "/filteredDestination"} {
			elements[p+name] = honoured((*loader).forward)
		}
	}
	for _, k := range keys {
		for _, p := range k.XML {
			if _, ok := elements[p]; !ok && !strings.Contains(p, "@") { // the element's name is the value of a key
				elements[p] = group()
			}
		}
	}
	return elements
}

const groupMap = "a message group keeps its consumer while that consumer is open, regardless of the number of groups"

// messagingAttributes holds the rules for the messaging attributes that are not keys.
var messagingAttributes = map[string]rule{
	pathBroker + "@offlineDurableSubscriberTaskSchedule":       ignored("the broker checks for offline durable subscriptions on its own schedule"),
	pathBroker + "@enableMessageExpirationOnActiveDurableSubs": ignored("both active and offline durable subscriptions are always scanned for expired messages"),
	pathBroker + "@timeBeforePurgeTempDestinations":            ignored("temporary destinations are deleted when their connection closes"),
	pathBroker + "@producerSystemUsagePortion":                 ignored("producers and consumers share the limits"),
	pathBroker + "@consumerSystemUsagePortion":                 ignored("producers and consumers share the limits"),

	pathPolicy + "@queue":     {verdict: Honoured},
	pathPolicy + "@topic":     {verdict: Honoured},
	pathPolicy + "@tempQueue": {verdict: Honoured},
	pathPolicy + "@tempTopic": {verdict: Honoured},

	pathPolicy + "@lazyDispatch":                      ignored("messages are always dispatched as consumers have capacity"),
	pathPolicy + "@optimizedDispatch":                 ignored(singleDispatchMode),
	pathPolicy + "@maxPageSize":                       ignored("windowMessages and windowBytes limit the messages that a queue keeps in memory"),
	pathPolicy + "@maxBrowsePageSize":                 ignored("a browser sees the whole queue"),
	pathPolicy + "@usePrefetchExtension":              ignored(notYet),
	pathPolicy + "@useCache":                          ignored("recent messages are always in memory"),
	pathPolicy + "@gcWithNetworkConsumers":            ignored("a destination that another broker consumes from is not inactive"),
	pathPolicy + "@gcWithOnlyWildcardConsumers":       ignored("it does not change which destinations are inactive"),
	pathPolicy + "@messageGroupMapFactoryType":        mapped(groupMap),
	pathPolicy + "@maxAuditDepth":                     ignored(duplicates),
	pathPolicy + "@maxQueueAuditDepth":                ignored(duplicates),
	pathPolicy + "@maxProducersToAudit":               ignored(duplicates),
	pathPolicy + "@sendDuplicateFromStoreToDLQ":       ignored(duplicates),
	pathPolicy + "@cursorMemoryHighWaterMark":         ignored(onDisk),
	pathPolicy + "@storeUsageHighWaterMark":           ignored("the limits in systemUsage apply"),
	pathPolicy + "@persistJMSRedelivered":             mapped("a message that may have been delivered always has the redelivered flag"),
	pathPolicy + "@minimumMessageSize":                ignored("messages are counted by their real size"),
	pathPolicy + "@reduceMemoryFootprint":             ignored("message bodies are never held in memory twice"),
	pathPolicy + "@doOptimzeMessageStorage":           ignored("Quorate has only one way to store messages"),
	pathPolicy + "@optimizeMessageStoreInFlightLimit": ignored("Quorate has only one way to store messages"),
	pathPolicy + "@blockedProducerWarningInterval":    ignored("a producer that is blocked for too long receives an error that names the limit and its largest users"),
	pathPolicy + "@sendFailIfNoSpace":                 ignored("the value in systemUsage applies to all destinations"),
	pathPolicy + "@sendFailIfNoSpaceAfterTimeout":     ignored("the value in systemUsage applies to all destinations"),
	pathPolicy + "@allowTempDestinationStealing":      ignored("a temporary destination belongs to its connection"),
	pathPolicy + "@useTopicSubscriptionInflightStats": ignored("statistics are always kept"),
	pathPolicy + "@advancedMessageStatisticsEnabled":  ignored("statistics are always kept"),
	pathPolicy + "@advancedNetworkStatisticsEnabled":  ignored("statistics are always kept"),

	pathBridgeFilter + "@selectorAware": ignored("messages stay here while any local consumer is connected, regardless of its selector"),
	pathBridgeFilter + "@rateLimit":     ignored("the prefetchSize of the network connector limits the messages that a bridge takes"),
	pathBridgeFilter + "@rateDuration":  ignored("the prefetchSize of the network connector limits the messages that a bridge takes"),

	pathShared + "@enableAudit":             ignored(duplicates),
	pathShared + "@maxAuditDepth":           ignored(duplicates),
	pathShared + "@maxProducersToAudit":     ignored(duplicates),
	pathIndividual + "@enableAudit":         ignored(duplicates),
	pathIndividual + "@maxAuditDepth":       ignored(duplicates),
	pathIndividual + "@maxProducersToAudit": ignored(duplicates),
	pathDiscarding + "@*":                   ignored("this strategy keeps no messages"),

	pathRecovery + "/" + recoverBytes + "@useSharedBuffer": ignored("message bodies are never held in memory twice"),
	pathSlowDispatch + "@name":                             ignored("it has no effect on the broker"),
	pathSlowAck + "@name":                                  ignored("it has no effect on the broker"),

	pathRedelivery + "@queue":                     {verdict: Honoured},
	pathRedelivery + "@topic":                     {verdict: Honoured},
	pathRedelivery + "@tempQueue":                 {verdict: Honoured},
	pathRedelivery + "@tempTopic":                 {verdict: Honoured},
	pathRedelivery + "@useCollisionAvoidance":     ignored("each message has its own redelivery time, which already spreads redeliveries"),
	pathRedelivery + "@collisionAvoidancePercent": ignored("each message has its own redelivery time, which already spreads redeliveries"),
	pathRedelivery + "@collisionAvoidanceFactor":  ignored("each message has its own redelivery time, which already spreads redeliveries"),
	pathRedelivery + "@preDispatchCheck":          ignored("this is a client setting"),

	pathSelectorCache + "@persistFile":     mapped("the selectors are kept in the replicated store; ActiveMQ's file is not read"),
	pathSelectorCache + "@persistInterval": mapped("a selector is stored before its subscription is confirmed"),
	pathDrop + "@reportInterval":           ignored("discarded messages are counted in the statistics"),

	pathDestinations + "/queue@DLQ": ignored("a queue becomes a dead letter queue when a policy sends messages to it"),

	pathVirtualTopic + "@concurrentSend":      ignored(oneOperation),
	pathVirtualTopic + "@transactedSend":      mapped(oneOperation),
	pathVirtualTopic + "@dropOnResourceLimit": ignored("if a message does not fit into one of the queues, the send fails for all of them"),
	pathCompositeQueue + "@copyMessage":       ignored("a copy always names its own destination"),
	pathCompositeTopic + "@copyMessage":       ignored("a copy always names its own destination"),
	pathCompositeQueue + "@concurrentSend":    ignored(oneOperation),
	pathCompositeTopic + "@concurrentSend":    ignored(oneOperation),
	pathMirror + "@copyMessage":               ignored("a copy always names its own destination"),
}
