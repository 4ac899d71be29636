package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const (
	pathNetworks = "broker/networkConnectors"
	pathNetwork  = pathNetworks + "/networkConnector"
	pathExcluded = pathNetwork + "/excludedDestinations"
	pathIncluded = pathNetwork + "/dynamicallyIncludedDestinations"
	pathStatic   = pathNetwork + "/staticallyIncludedDestinations"
)

// networkLists are the elements of a networkConnector that list destinations.
var networkLists = []string{pathExcluded, pathIncluded, pathStatic}

// networkKeys are the settings of a networkConnector.
var networkKeys = []Key{
	{Name: "network.name", XML: []string{pathNetwork + "@name"}, Type: "text", Default: "NC",
		set: text(func(t *target) *string { return &t.network.Name }),
		Doc: "Name of the connector in the log, the status and the client ids of its connections. Each connector needs a unique name."},
	{Name: "network.duplex", XML: []string{pathNetwork + "@duplex"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.network.Duplex }),
		Doc: "Whether messages are also forwarded from the remote broker to this broker. This broker opens the connections for both directions."},
	{Name: "network.autoStart", XML: []string{pathNetwork + "@autoStart"}, Type: "true or false", Default: "true",
		set: boolean(func(t *target) *bool { return &t.network.Start }),
		Doc: "`false` disables the connector."},
	{Name: "network.networkTTL", XML: []string{pathNetwork + "@networkTTL"}, Type: "number", Without: "1", set: setNetworkTTL,
		Doc: "Number of brokers that a message or a subscription may pass through. -1 means no limit. A return to an earlier broker does not count; see `replayWhenNoConsumers`."},
	{Name: "network.messageTTL", XML: []string{pathNetwork + "@messageTTL"}, Type: "number", Without: "`networkTTL`",
		set: integer(func(t *target) *int { return &t.network.MessageTTL }, -1, math.MaxInt32),
		Doc: "Like `networkTTL`, for messages only."},
	{Name: "network.consumerTTL", XML: []string{pathNetwork + "@consumerTTL"}, Type: "number", Without: "`networkTTL`",
		set: integer(func(t *target) *int { return &t.network.ConsumerTTL }, -1, math.MaxInt32),
		Doc: "Like `networkTTL`, for subscriptions only."},
	{Name: "network.prefetchSize", XML: []string{pathNetwork + "@prefetchSize"}, Type: "number", Default: "1000",
		set: integer(func(t *target) *int { return &t.network.Prefetch }, 1, 100_000),
		Doc: "Maximum number of messages in flight for each queue or topic."},
	{Name: "network.conduitSubscriptions", XML: []string{pathNetwork + "@conduitSubscriptions"}, Type: "true or false", Without: "by selector",
		set: explicitBoolean(func(t *target) *Conduit { return &t.network.Conduit }),
		Doc: "Which remote consumers of a queue share one local subscription. By default, those with the same selector do, and the bridge applies that selector. With `true`, all do, and their selectors are ignored. With `false`, each has its own subscription and selector. Topic consumers always share one subscription, which prevents duplicates."},
	{Name: "network.conduitNetworkQueueSubscriptions", XML: []string{pathNetwork + "@conduitNetworkQueueSubscriptions"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.network.ConduitQueue }),
		Doc: "Like `conduitSubscriptions`, for remote queue consumers that are themselves bridges to further brokers."},
	{Name: "network.dynamicOnly", XML: []string{pathNetwork + "@dynamicOnly"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.network.DynamicOnly }),
		Doc: "Whether forwarding for a durable subscription at the remote broker resumes only after the subscription's consumer has connected."},
	{Name: "network.staticBridge", XML: []string{pathNetwork + "@staticBridge"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.network.StaticOnly }),
		Doc: "Whether only `staticallyIncludedDestinations` are forwarded, regardless of remote consumers."},
	{Name: "network.useVirtualDestSubs", XML: []string{pathNetwork + "@useVirtualDestSubs"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.network.VirtualDemand }),
		Doc: "Whether a virtual topic or composite destination of the remote broker is forwarded when one of its target queues has a consumer. The bridge subscribes durably to such a topic. The remote broker must have `useVirtualDestSubs=\"true\"`."},
	{Name: "network.bridgeTempDestinations", XML: []string{pathNetwork + "@bridgeTempDestinations"}, Type: "true or false", Default: "true",
		set: boolean(func(t *target) *bool { return &t.network.Temporary }),
		Doc: "Whether messages for temporary destinations of the remote broker, such as replies, are forwarded."},
	{Name: "network.decreaseNetworkConsumerPriority", XML: []string{pathNetwork + "@decreaseNetworkConsumerPriority"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.network.LowPriority }),
		Doc: "Whether local consumers have priority over remote consumers."},
	{Name: "network.consumerPriorityBase", XML: []string{pathNetwork + "@consumerPriorityBase"}, Type: "number", Default: "-5",
		set: integer(func(t *target) *int { return &t.network.Priority }, -128, 127),
		Doc: "Priority of consumers that are one broker away, with `decreaseNetworkConsumerPriority`. The priority decreases with each further broker."},
	{Name: "network.suppressDuplicateQueueSubscriptions", XML: []string{pathNetwork + "@suppressDuplicateQueueSubscriptions"}, Type: "true or false", Default: "false",
		set: boolean(func(t *target) *bool { return &t.network.OnceQueues }),
		Doc: "Whether only one bridge forwards to a queue consumer that several bridges of this node can reach."},
	{Name: "network.suppressDuplicateTopicSubscriptions", XML: []string{pathNetwork + "@suppressDuplicateTopicSubscriptions"}, Type: "true or false", Default: "true",
		set: boolean(func(t *target) *bool { return &t.network.OnceTopics }),
		Doc: "Whether only one bridge forwards to a topic consumer that several bridges of this node can reach. Otherwise the consumer receives duplicates."},
	{Name: "network.userName", XML: []string{pathNetwork + "@userName"}, Type: "text", Without: "none",
		set: verbatim(func(t *target) *string { return &t.network.User }),
		Doc: "User name with which the connector logs in to both the local and the remote broker, if they require a login."},
	{Name: "network.password", XML: []string{pathNetwork + "@password"}, Secret: true, Type: "text", Without: "none",
		set: verbatim(func(t *target) *string { return &t.network.Password }),
		Doc: "Password for `userName`."},
	{Name: "network.remoteUserName", XML: []string{pathNetwork + "@remoteUserName"}, Type: "text", Without: "`userName`",
		set: verbatim(func(t *target) *string { return &t.network.RemoteUser }),
		Doc: "User name for the remote broker, if it differs from `userName`."},
	{Name: "network.remotePassword", XML: []string{pathNetwork + "@remotePassword"}, Secret: true, Type: "text", Without: "none",
		set: verbatim(func(t *target) *string { return &t.network.RemotePassword }),
		Doc: "Password for `remoteUserName`. It applies only with that attribute."},
	{Name: "network.destination", XML: under(networkLists, "/queue@physicalName", "/topic@physicalName", "/queue@name", "/topic@name"), Type: "pattern", Without: "required",
		set: setNetworkDestination,
		Doc: "A queue or topic in one of three lists. `<excludedDestinations>` are never forwarded. If `<dynamicallyIncludedDestinations>` is set, only those destinations are forwarded on demand. `<staticallyIncludedDestinations>` are always forwarded. With `?forceDurable=true` after the name of an included topic, the bridge uses a durable subscription for all its consumers, so that no persistent message is lost while the connection is down."},

	{Name: "network.initialReconnectDelay", XML: []string{pathNetwork + "@uri?initialReconnectDelay"}, Type: "duration", Default: "1s",
		set: duration(func(t *target) *time.Duration { return &t.network.InitialDelay }, time.Millisecond, time.Hour),
		Doc: "Delay before the first attempt to reconnect."},
	{Name: "network.maxReconnectDelay", XML: []string{pathNetwork + "@uri?maxReconnectDelay"}, Type: "duration", Default: "30s",
		set: duration(func(t *target) *time.Duration { return &t.network.MaxDelay }, time.Millisecond, 24*time.Hour),
		Doc: "Maximum delay between attempts to reconnect."},
	{Name: "network.useExponentialBackOff", XML: []string{pathNetwork + "@uri?useExponentialBackOff"}, Type: "true or false", Default: "true",
		set: boolean(func(t *target) *bool { return &t.network.exponential }),
		Doc: "Whether the reconnect delay grows after each failed attempt."},
	{Name: "network.backOffMultiplier", XML: []string{pathNetwork + "@uri?backOffMultiplier"}, Type: "factor", Default: "2",
		set: factor(func(t *target) *float64 { return &t.network.BackOff }, 1, 1000),
		Doc: "Factor by which the reconnect delay grows after each failed attempt."},
	{Name: "network.maxReconnectAttempts", XML: []string{pathNetwork + "@uri?maxReconnectAttempts"}, Type: "number", Default: "0",
		set: integer(func(t *target) *int { return &t.network.MaxAttempts }, -1, math.MaxInt32),
		Doc: "Number of failed connection attempts after which the connector stops reconnecting. The connector starts again when another node becomes master. 0 means no limit."},
	{Name: "network.minConnectTime", XML: []string{pathNetwork + "@uri?minConnectTime"}, Type: "duration", Default: "5s",
		set: duration(func(t *target) *time.Duration { return &t.network.MinConnectTime }, 0, time.Hour),
		Doc: "A connection that lasts less than this time counts as a failed attempt."},
}

// explicitBoolean sets a field to "true" or "false". The field has a third value without the key.
func explicitBoolean[T ~string](field func(*target) *T) setter {
	return func(t *target, s string) (string, error) {
		b, err := parseBool(s)
		if err == nil {
			*field(t) = T(strconv.FormatBool(b))
		}
		return "", err
	}
}

// setNetworkTTL sets MessageTTL and ConsumerTTL, unless they are set explicitly.
func setNetworkTTL(t *target, s string) (string, error) {
	ttl := 0
	if _, err := integer(func(*target) *int { return &ttl }, -1, math.MaxInt32)(t, s); err != nil {
		return "", err
	}
	for _, own := range []*int{&t.network.MessageTTL, &t.network.ConsumerTTL} {
		if *own == unsetTTL {
			*own = ttl
		}
	}
	return "", nil
}

// setNetworkDestination adds destinations to the list that is being read. Options after a list of
// names apply to each name.
func setNetworkDestination(t *target, s string) (string, error) {
	n := t.network
	names, options, _ := strings.Cut(s, "?")
	if !strings.Contains(options, "=") {
		names, options = s, ""
	}
	durable, err := n.destinationOptions(options, t.kind, t.line)
	if err != nil {
		return "", err
	}
	all := parseList(names)
	if len(all) == 0 && options != "" {
		return "", fmt.Errorf("%q names no destination", clip(s))
	}
	for _, name := range all {
		name, err := bareName(name, t.kind)
		if err == nil {
			err = checkPattern(name)
		}
		if err != nil {
			return "", err
		}
		d := Destination{Kind: t.kind, Name: name, Line: t.line}
		if *n.into = append(*n.into, d); durable {
			n.ForceDurable = append(n.ForceDurable, d)
		}
	}
	return "", nil
}

// destinationOptions reads the options after the name of a destination, and reports whether forceDurable applies to it.
func (n *Network) destinationOptions(options string, kind Kind, line int) (durable bool, err error) {
	for option := range strings.SplitSeq(options, "&") {
		name, value, _ := strings.Cut(strings.TrimSpace(option), "=")
		switch {
		case name == "":
		case name != "forceDurable":
			n.ignore(line, "destination", name, unknownOption(name, []string{"forceDurable"}))
		case kind != Topic || n.into == &n.Excluded:
			n.ignore(line, "destination", name, "it applies only to a topic that is included")
		default:
			if durable, err = parseBool(value); err != nil {
				return false, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return durable, nil
}
