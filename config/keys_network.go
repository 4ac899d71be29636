package config

import (
	"fmt"
	"math"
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

// networkLists are the elements with destinations of a networkConnector.
var networkLists = []string{pathExcluded, pathIncluded, pathStatic}

// networkKeys are what a networkConnector says.
var networkKeys = []Key{
	{Name: "network.name", XML: []string{pathNetwork + "@name"}, Type: "text", Default: "NC", Since: version02,
		set: text(func(t *target) *string { return &t.network.Name }),
		Doc: "What it is called in the log, the status and the client ids of its connections. Two connectors need two names."},
	{Name: "network.duplex", XML: []string{pathNetwork + "@duplex"}, Type: "true or false", Default: "false", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.Duplex }),
		Doc: "Whether messages are also fetched from the other broker, over connections that this one opens."},
	{Name: "network.autoStart", XML: []string{pathNetwork + "@autoStart"}, Type: "true or false", Default: "true", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.Start }),
		Doc: "`false` leaves the connector out."},
	{Name: "network.networkTTL", XML: []string{pathNetwork + "@networkTTL"}, Type: "number", Without: "1", Since: version02, set: setNetworkTTL,
		Doc: "Brokers that a message may pass, and that the wish of a consumer may pass. -1 is any number; no message comes twice to the same broker."},
	{Name: "network.messageTTL", XML: []string{pathNetwork + "@messageTTL"}, Type: "number", Without: "`networkTTL`", Since: version02,
		set: integer(func(t *target) *int { return &t.network.MessageTTL }, -1, math.MaxInt32),
		Doc: "The same for messages alone."},
	{Name: "network.consumerTTL", XML: []string{pathNetwork + "@consumerTTL"}, Type: "number", Without: "`networkTTL`", Since: version02,
		set: integer(func(t *target) *int { return &t.network.ConsumerTTL }, -1, math.MaxInt32),
		Doc: "The same for consumers alone."},
	{Name: "network.prefetchSize", XML: []string{pathNetwork + "@prefetchSize"}, Type: "number", Default: "1000", Since: version02,
		set: integer(func(t *target) *int { return &t.network.Prefetch }, 1, 100_000),
		Doc: "Messages of a queue or topic that may be under way at a time."},
	{Name: "network.conduitSubscriptions", XML: []string{pathNetwork + "@conduitSubscriptions"}, Type: "true or false", Default: "true", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.Conduit }),
		Doc: "Whether all consumers of a destination over there count as one here. Their selectors do not count then. With `false` each consumer of a queue counts, and its selector; those of a topic are one in any case, or its messages would come twice."},
	{Name: "network.conduitNetworkQueueSubscriptions", XML: []string{pathNetwork + "@conduitNetworkQueueSubscriptions"}, Type: "true or false", Default: "false", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.ConduitQueue }),
		Doc: "The same for consumers of queues that stand for further brokers."},
	{Name: "network.dynamicOnly", XML: []string{pathNetwork + "@dynamicOnly"}, Type: "true or false", Default: "false", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.DynamicOnly }),
		Doc: "Whether durable subscriptions of the other side are served again only when their consumer is there."},
	{Name: "network.staticBridge", XML: []string{pathNetwork + "@staticBridge"}, Type: "true or false", Default: "false", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.StaticOnly }),
		Doc: "Whether only `staticallyIncludedDestinations` are forwarded, whatever consumers there are."},
	{Name: "network.useVirtualDestSubs", XML: []string{pathNetwork + "@useVirtualDestSubs"}, Type: "true or false", Default: "false", Since: version03,
		set: boolean(func(t *target) *bool { return &t.network.VirtualDemand }),
		Doc: "Whether a virtual topic or composite destination of the other broker is forwarded when one of its target queues has a consumer. The other broker must have `useVirtualDestSubs=\"true\"`."},
	{Name: "network.bridgeTempDestinations", XML: []string{pathNetwork + "@bridgeTempDestinations"}, Type: "true or false", Default: "true", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.Temporary }),
		Doc: "Whether replies to temporary destinations of the other side find their way."},
	{Name: "network.decreaseNetworkConsumerPriority", XML: []string{pathNetwork + "@decreaseNetworkConsumerPriority"}, Type: "true or false", Default: "false", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.LowPriority }),
		Doc: "Whether consumers of this broker are served before those of others."},
	{Name: "network.consumerPriorityBase", XML: []string{pathNetwork + "@consumerPriorityBase"}, Type: "number", Default: "-5", Since: version02,
		set: integer(func(t *target) *int { return &t.network.Priority }, -128, 127),
		Doc: "The priority that those of others have then, if they are one broker away. It is lower for each further one."},
	{Name: "network.suppressDuplicateQueueSubscriptions", XML: []string{pathNetwork + "@suppressDuplicateQueueSubscriptions"}, Type: "true or false", Default: "false", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.OnceQueues }),
		Doc: "Whether a consumer of queues that several bridges of this node know of is served by one of them."},
	{Name: "network.suppressDuplicateTopicSubscriptions", XML: []string{pathNetwork + "@suppressDuplicateTopicSubscriptions"}, Type: "true or false", Default: "true", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.OnceTopics }),
		Doc: "The same for topics, whose messages would come twice."},
	{Name: "network.userName", XML: []string{pathNetwork + "@userName"}, Type: "text", Without: "none", Since: version02,
		set: verbatim(func(t *target) *string { return &t.network.User }),
		Doc: "The user by whose name the connector logs in at both brokers, this one included, where users have to log in."},
	{Name: "network.password", XML: []string{pathNetwork + "@password"}, Secret: true, Type: "text", Without: "none", Since: version02,
		set: verbatim(func(t *target) *string { return &t.network.Password }),
		Doc: "The user's password."},
	{Name: "network.remoteUserName", XML: []string{pathNetwork + "@remoteUserName"}, Type: "text", Without: "`userName`", Since: version02,
		set: verbatim(func(t *target) *string { return &t.network.RemoteUser }),
		Doc: "The user at the other broker, if it is another one."},
	{Name: "network.remotePassword", XML: []string{pathNetwork + "@remotePassword"}, Secret: true, Type: "text", Without: "`password`", Since: version02,
		set: verbatim(func(t *target) *string { return &t.network.RemotePassword }),
		Doc: "That user's password."},
	{Name: "network.destination", XML: under(networkLists, "/queue@physicalName", "/topic@physicalName", "/queue@name", "/topic@name"), Type: "pattern", Without: "it has to be given", Since: version02,
		set: setNetworkDestination,
		Doc: "A queue or topic in `<excludedDestinations>`, which are never forwarded; in `<dynamicallyIncludedDestinations>`, beside which no others are forwarded for consumers; or in `<staticallyIncludedDestinations>`, which are forwarded in any case. With `?forceDurable=true` after the name of an included topic, the bridge uses a durable subscription for all its consumers, so that no persistent message is lost while the connection is down."},

	{Name: "network.initialReconnectDelay", XML: []string{pathNetwork + "@uri?initialReconnectDelay"}, Type: "duration", Default: "1s", Since: version02,
		set: duration(func(t *target) *time.Duration { return &t.network.InitialDelay }, time.Millisecond, time.Hour),
		Doc: "How long a connector waits before it connects again."},
	{Name: "network.maxReconnectDelay", XML: []string{pathNetwork + "@uri?maxReconnectDelay"}, Type: "duration", Default: "30s", Since: version02,
		set: duration(func(t *target) *time.Duration { return &t.network.MaxDelay }, time.Millisecond, 24*time.Hour),
		Doc: "What that grows to while the other broker cannot be reached."},
	{Name: "network.useExponentialBackOff", XML: []string{pathNetwork + "@uri?useExponentialBackOff"}, Type: "true or false", Default: "true", Since: version02,
		set: boolean(func(t *target) *bool { return &t.network.exponential }),
		Doc: "Whether it grows."},
	{Name: "network.backOffMultiplier", XML: []string{pathNetwork + "@uri?backOffMultiplier"}, Type: "factor", Default: "2", Since: version02,
		set: factor(func(t *target) *float64 { return &t.network.BackOff }, 1, 1000),
		Doc: "By how much."},
	{Name: "network.maxReconnectAttempts", XML: []string{pathNetwork + "@uri?maxReconnectAttempts"}, Type: "number", Default: "0", Since: version02,
		set: integer(func(t *target) *int { return &t.network.MaxAttempts }, -1, math.MaxInt32),
		Doc: "Attempts in vain after which the broker is given up, until another node is the master. 0: never."},
	{Name: "network.minConnectTime", XML: []string{pathNetwork + "@uri?minConnectTime"}, Type: "duration", Default: "5s", Since: version02,
		set: duration(func(t *target) *time.Duration { return &t.network.MinConnectTime }, 0, time.Hour),
		Doc: "A connection that lasted less counts as an attempt in vain."},
}

// setNetworkTTL sets both limits, unless they have values of their own.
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

// setNetworkDestination adds to the list that the loader is at. Options after a list of names apply to each name.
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
