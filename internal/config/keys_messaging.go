package config

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/base/java"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// Element paths of the messaging settings outside policyEntry.
const (
	pathDestinations = "broker/destinations"
	pathPlugins      = "broker/plugins"
	pathStamp        = pathPlugins + "/timeStampingBrokerPlugin"
	pathForce        = pathPlugins + "/forcePersistencyModeBrokerPlugin"
	pathSeparator    = pathPlugins + "/destinationPathSeparatorPlugin"
	pathDrop         = pathPlugins + "/discardingDLQBrokerPlugin"

	pathRedeliveryPlugin  = pathPlugins + "/redeliveryPlugin"
	pathRedeliveryMap     = pathRedeliveryPlugin + "/redeliveryPolicyMap/redeliveryPolicyMap"
	pathRedelivery        = pathRedeliveryMap + "/redeliveryPolicyEntries/redeliveryPolicy"
	pathDefaultRedelivery = pathRedeliveryMap + "/defaultEntry/redeliveryPolicy" // looked up as pathRedelivery

	pathInterceptors   = "broker/destinationInterceptors"
	pathVirtual        = pathInterceptors + "/virtualDestinationInterceptor/virtualDestinations"
	pathVirtualTopic   = pathVirtual + "/virtualTopic"
	pathCompositeQueue = pathVirtual + "/compositeQueue"
	pathCompositeTopic = pathVirtual + "/compositeTopic"
	pathMirror         = pathInterceptors + "/mirroredQueue"
)

// messagingKeys are attributes of <broker> and of plugins.
var messagingKeys = []Key{
	{Name: "messaging.schedulerSupport", XML: []string{pathBroker + "@schedulerSupport"},
		Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Scheduler }),
		Doc: "Whether messages can be scheduled with `AMQ_SCHEDULED_DELAY`, `_PERIOD`, `_REPEAT` and `_CRON`. The default in ActiveMQ is `false`."},
	{Name: "messaging.rejectDurableConsumers", XML: []string{pathBroker + "@rejectDurableConsumers"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.NoDurables }),
		Doc: "Whether durable subscriptions are refused."},
	{Name: "messaging.maxSchedulerRepeatAllowed", XML: []string{pathBroker + "@maxSchedulerRepeatAllowed"},
		Type: "number", Default: "0", set: integer(func(t *target) *int { return &t.cfg.Messaging.MaxRepeat }, 0, math.MaxInt32),
		Doc: "Maximum number of deliveries that a scheduled message may request. 0 means no limit. Recent ActiveMQ versions default to 1000."},
	{Name: "messaging.maxInflatedDataSize", XML: []string{pathBroker + "@maxInflatedDataSize"},
		Type: "number", Default: "104857600", set: integer(func(t *target) *int { return &t.cfg.Messaging.MaxInflated }, 1, math.MaxInt32),
		Doc: "Maximum size in bytes to which the broker decompresses an OpenWire body for another protocol or the console. A larger body is delivered compressed, as bytes. A message keeps the limit that applied when it was sent."},
	{Name: "messaging.advisorySupport", XML: []string{pathBroker + "@advisorySupport"},
		Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Advisories }),
		Doc: "Whether the broker publishes advisories about connections, destinations, consumers and messages to the topics under `ActiveMQ.Advisory.`."},
	{Name: "messaging.anonymousProducerAdvisorySupport", XML: []string{pathBroker + "@anonymousProducerAdvisorySupport"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.AdviseAnonymous }),
		Doc: "Whether producers without a destination, including STOMP and MQTT senders, are announced on `ActiveMQ.Advisory.Producer.Anonymous`."},
	{Name: "messaging.populateJMSXUserID", XML: []string{pathBroker + "@populateJMSXUserID"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.UserIDs }),
		Doc: "Whether the broker sets `JMSXUserID` to the user name of the producer."},
	{Name: "messaging.useVirtualTopics", XML: []string{pathBroker + "@useVirtualTopics"},
		Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.useVirtualTopics }),
		Doc: "Whether the topics `VirtualTopic.>` are virtual topics. This applies only without `<destinationInterceptors>`."},
	{Name: "messaging.useVirtualDestSubs", XML: []string{pathBroker + "@useVirtualDestSubs"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Virtual.ConsumerDemand }),
		Doc: "Whether a consumer of a virtual topic's queue, or of a composite destination's target, creates demand for that virtual destination. Behind a composite topic, an offline durable subscriber does too. Network connectors with `useVirtualDestSubs` then forward the messages of the virtual destination to this broker. This setting requires `advisorySupport`."},
	{Name: "messaging.useVirtualDestSubsOnCreation", XML: []string{pathBroker + "@useVirtualDestSubsOnCreation"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Virtual.QueueDemand }),
		Doc: "Whether a target queue of a virtual destination creates demand even without a consumer. It needs `useVirtualDestSubs`."},
	{Name: "messaging.useMirroredQueues", XML: []string{pathBroker + "@useMirroredQueues"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.useMirroredQueues }),
		Doc: "Whether every message of a queue is copied to the topic `VirtualTopic.Mirror.NAME`, where `NAME` is the queue's name. This applies only without `<destinationInterceptors>`."},
	{Name: "messaging.schedulePeriodForDestinationPurge", XML: []string{pathBroker + "@schedulePeriodForDestinationPurge"},
		Type: "duration", Default: "0", set: duration(func(t *target) *time.Duration { return &t.cfg.Messaging.PurgePeriod }, 0, maxPolicyDuration),
		Doc: "Interval between scans for the inactive destinations that `policy.gcInactiveDestinations` deletes. 0 disables the scan."},
	{Name: "messaging.maxPurgedDestinationsPerSweep", XML: []string{pathBroker + "@maxPurgedDestinationsPerSweep"},
		Type: "number", Default: "0", set: integer(func(t *target) *int { return &t.cfg.Messaging.PurgeSweep }, 0, math.MaxInt32),
		Doc: "Maximum number of inactive destinations that one scan deletes. 0 means no limit."},
	{Name: "messaging.offlineDurableSubscriberTimeout", XML: []string{pathBroker + "@offlineDurableSubscriberTimeout"},
		Type: "duration", Default: "-1", set: minusOneAsZero(duration(func(t *target) *time.Duration { return &t.cfg.Messaging.IdleDurables }, 0, maxPolicyDuration)),
		Doc: "How long a durable subscription or a persistent MQTT session may be offline before it is deleted with its messages. -1 means no limit."},
	{Name: "messaging.destinations", XML: under([]string{pathDestinations + "/queue", pathDestinations + "/topic"}, "@physicalName", "@name"),
		Type: "text", Without: "destinations are created on first use", set: setStartup,
		Doc: "A queue or topic that is created at startup."},

	{Name: "messaging.sendToDlqIfMaxRetriesExceeded", XML: []string{pathRedeliveryPlugin + "@sendToDlqIfMaxRetriesExceeded"},
		Type: "true or false", Default: "true", set: setDropLine(func(s *policy.Set) *string { return &s.DropExceeded }),
		Doc: "Whether a message that exceeds the limit of its `redeliveryPolicy` is dead-lettered. Otherwise it is dropped."},
	{Name: "messaging.fallbackToDeadLetter", XML: []string{pathRedeliveryPlugin + "@fallbackToDeadLetter"},
		Type: "true or false", Default: "true", set: setDropLine(func(s *policy.Set) *string { return &s.DropUnmatched }),
		Doc: "Whether a message that exceeds its redelivery limit is dead-lettered if no `redeliveryPolicy` matches its destination. Otherwise it is dropped."},

	{Name: "messaging.zeroExpirationOverride", XML: []string{pathStamp + "@zeroExpirationOverride"},
		Type: "duration", Default: "0", set: duration(func(t *target) *time.Duration { return &t.cfg.Messaging.Stamp.ZeroTTL }, 0, maxPolicyDuration),
		Doc: "Time to live for messages that have none. With 0, they do not expire."},
	{Name: "messaging.ttlCeiling", XML: []string{pathStamp + "@ttlCeiling"},
		Type: "duration", Default: "0", set: duration(func(t *target) *time.Duration { return &t.cfg.Messaging.Stamp.MaxTTL }, 0, maxPolicyDuration),
		Doc: "Maximum time to live of a message. 0 means no limit."},
	{Name: "messaging.futureOnly", XML: []string{pathStamp + "@futureOnly"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Stamp.FutureOnly }),
		Doc: "Whether a message's timestamp is corrected only if the correction makes the message expire later."},
	{Name: "messaging.processNetworkMessages", XML: []string{pathStamp + "@processNetworkMessages"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Stamp.Network }),
		Doc: "Whether the timestamps of messages from other brokers are also corrected."},
	{Name: "messaging.pathSeparator", XML: []string{pathSeparator, pathSeparator + "@pathSeparator"},
		Type: "text", Without: "`/` with the plugin", set: setPathSeparator,
		Doc: "The character that becomes a dot in the destination names of clients. A queue or durable subscription that already exists under the unconverted name keeps that name. To remove or change the separator, first start each node once with `none`."},
	{Name: "messaging.persistenceFlag", XML: []string{pathForce, pathForce + "@persistenceFlag"},
		Type: "true or false", Without: "producers choose the delivery mode", set: setForce,
		Doc: "`true` makes every message persistent, and `false` makes every message non-persistent. The plugin without this attribute means `false`."},
	{Name: "messaging.dropAll", XML: []string{pathDrop + "@dropAll"},
		Type: "true or false", Without: "`true` with the plugin", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Policies.Drop.All }),
		Doc: "Whether dead-lettered messages of all destinations are discarded."},
	{Name: "messaging.dropTemporaryQueues", XML: []string{pathDrop + "@dropTemporaryQueues"},
		Type: "true or false", Without: "`true` with the plugin", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Policies.Drop.TempQueues }),
		Doc: "Whether dead-lettered messages of temporary queues are discarded."},
	{Name: "messaging.dropTemporaryTopics", XML: []string{pathDrop + "@dropTemporaryTopics"},
		Type: "true or false", Without: "`true` with the plugin", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.Policies.Drop.TempTopics }),
		Doc: "Whether dead-lettered messages of temporary topics are discarded."},
	{Name: "messaging.dropOnly", XML: []string{pathDrop + "@dropOnly"},
		Type: "list of regular expressions, separated by spaces", Without: "none", set: setDropOnly,
		Doc: "Dead-lettered messages are discarded if the whole name of their destination matches one of these expressions."},
}

// setStartup adds a destination that is created at startup. The element name determines its kind.
func setStartup(t *target, s string) (string, error) {
	if first, rest, isList := strings.Cut(s, ","); isList && len(s) <= maxName {
		note, err := setStartup(t, first)
		other, otherErr := setStartup(t, rest)
		return cmp.Or(note, other), cmp.Or(err, otherErr)
	}
	name, err := destinationName(s, t.kind)
	if err != nil {
		return "", err
	}
	if t.kind == Topic && strings.HasPrefix(name, "ActiveMQ.Advisory.") {
		return "advisory topics are created automatically", nil
	}
	m := &t.cfg.Messaging
	m.Destinations = append(m.Destinations, Destination{Kind: t.kind, Name: name, Line: t.line})
	return nameWarning(name), nil
}

// nameWarning returns a warning if the name of one destination may not mean what its author intended, or "".
func nameWarning(name string) string {
	if wildcard.IsPattern(name) {
		return "as in ActiveMQ, this is one destination with wildcards in its name, not each matching destination"
	}
	return foreignSyntaxWarning(name)
}

// destinationName validates the name of a single destination and returns it without a prefix.
func destinationName(s string, kind Kind) (string, error) {
	name, err := bareName(s, kind)
	switch {
	case err != nil:
		return "", err
	case name == "" || len(name) > maxName || strings.ContainsAny(name, "\r\n\x00"):
		return "", fmt.Errorf("%q is not the name of a destination: expected 1 to %d characters on one line", clip(s), maxName)
	case strings.Contains(name, ","):
		return "", fmt.Errorf("%q names several destinations: write one element for each", clip(s))
	}
	return name, nil
}

// maxName is the maximum length of names and patterns, in bytes.
const maxName = 1024

// setDropLine returns a setter for a boolean attribute whose value false makes the broker drop
// messages instead of dead-lettering them. The setter stores the attribute's line number for false,
// and 0 for true.
func setDropLine(field func(*policy.Set) *string) setter {
	return func(t *target, s string) (string, error) {
		keep, err := parseBool(s)
		if err != nil {
			return "", err
		}
		location := ""
		if !keep {
			location = t.cfg.Report().At(t.line)
		}
		*field(&t.cfg.Messaging.Policies) = location
		return "", nil
	}
}

// setForce sets persistenceFlag. If s is the name of the plugin's element, ActiveMQ's default of
// false applies.
func setForce(t *target, s string) (string, error) {
	force := false
	if s != "forcePersistencyModeBrokerPlugin" {
		var err error
		if force, err = parseBool(s); err != nil {
			return "", err
		}
	}
	t.cfg.Messaging.Force = map[bool]string{true: "persistent", false: "nonPersistent"}[force]
	return "", nil
}

// setPathSeparator sets pathSeparator. If s is the name of the plugin's element, ActiveMQ's default
// of "/" applies.
func setPathSeparator(t *target, s string) (string, error) {
	if s == "destinationPathSeparatorPlugin" {
		s = "/"
	}
	if t.cfg.Messaging.separatorOff = s == "none"; t.cfg.Messaging.separatorOff {
		s = ""
	} else if utf8.RuneCountInString(s) != 1 || strings.ContainsAny(s, ",*>") {
		return "", fmt.Errorf("%q is not a path separator: expected one character other than a comma, * and >, or none", clip(s))
	}
	t.cfg.Messaging.Virtual.PathSeparators = s
	return "", nil
}

func setDropOnly(t *target, s string) (string, error) {
	var only []*regexp.Regexp
	for _, one := range strings.Fields(s) {
		re, err := java.CompileRegexp(one)
		if err != nil {
			return "", fmt.Errorf("%q is not a supported regular expression: %w", clip(one), err)
		}
		only = append(only, re)
	}
	t.cfg.Messaging.Policies.Drop.Only = only
	return "", nil
}
