package config

import "slices"

// networkElements returns the rules for the elements of network connectors.
func networkElements() map[string]rule {
	elements := map[string]rule{
		pathNetworks:                           group(),
		pathNetwork:                            {silent: true, enter: (*loader).network},
		pathNetworks + "/ldapNetworkConnector": ignored("LDAP discovery is not supported: use networkConnector"),
		pathNetworks + "/multicastNetworkConnector": ignored("multicast discovery is not supported: use networkConnector"),
		pathNetworks + "/bean":                      ignored("Java beans cannot be loaded"),
		pathNetwork + "/durableDestinations":        ignored("durable subscriptions are detected automatically"),
		pathNetwork + "/bridgeFactory":              ignored("Java beans cannot be loaded"),
		pathNetwork + "/connectionFilter":           refused("Java beans cannot be loaded, so every broker in the uri would get a bridge: list only the permitted brokers"),
		pathNetwork + "/sslContext":                 refused("not supported, and the bridge would trust other certificates: use the broker's <sslContext>"),
	}
	for _, list := range networkLists {
		elements[list] = honoured((*loader).networkList)
		for _, kind := range []string{"/queue", "/topic"} {
			elements[list+kind] = honoured((*loader).startup)
		}
		elements[list+"/tempQueue"] = ignored("bridgeTempDestinations controls whether temporary destinations are forwarded")
		elements[list+"/tempTopic"] = ignored("bridgeTempDestinations controls whether temporary destinations are forwarded")
	}
	return elements
}

// networkList reads one destination list of a networkConnector.
func (l *loader) networkList(e *element, path string) {
	n := l.target.network
	n.into = map[string]*[]Destination{pathExcluded: &n.Excluded, pathIncluded: &n.Included, pathStatic: &n.Static}[path]
	l.attributesAndChildren(e, path)
	if trimmedText(e) != "" && len(*n.into) == 0 {
		l.finding(e, Refused, "the list has only text; "+selectsForwarded)
	} else if path == pathIncluded && len(n.Included) == 0 && slices.ContainsFunc(e.children, func(c *element) bool { return c.name != "description" }) {
		l.finding(e, Refused, "the list has no queue or topic, so every destination would be forwarded")
	}
}

const selectsForwarded = "it may select the forwarded destinations, which must be listed as <queue> and <topic>"

const noView = "it only affects JMX, which Quorate does not have"

// networkAttributes holds the rules for the networkConnector attributes that are not keys.
var networkAttributes = map[string]rule{
	pathNetwork + "@alwaysSyncSend":                 mapped("a message is always removed only after the remote broker has confirmed it"),
	pathNetwork + "@checkDuplicateMessagesOnDuplex": mapped("duplicates are always detected by their message id"),
	pathNetwork + "@dispatchAsync":                  ignored(singleDispatchMode),
	pathNetwork + "@useCompression":                 ignored("messages are forwarded without additional compression"),
	pathNetwork + "@syncDurableSubs":                mapped("durable subscriptions are always synchronized when a bridge connects"),
	pathNetwork + "@destinationFilter":              {verdict: Refused, unless: []string{">", "activemq.advisory.consumer.>"}, reason: "not supported: use dynamicallyIncludedDestinations to select the forwarded destinations"},
	pathNetwork + "@advisoryPrefetchSize":           ignored("advisories are always consumed immediately"),
	pathNetwork + "@advisoryAckPercentage":          ignored("advisories are always consumed immediately"),
	pathNetwork + "@advisoryForFailedForward":       ignored("messages that the remote broker refuses are logged"),
	pathNetwork + "@gcDestinationViews":             ignored(noView),
	pathNetwork + "@gcSweepTime":                    ignored(noView),
	pathNetwork + "@objectName":                     ignored(noView),
	pathNetwork + "@clientIdToken":                  ignored("client ids always have ActiveMQ's default format"),
	pathNetwork + "@useBrokerNamesAsIdSeed":         ignored("identifiers are always generated"),
	pathNetwork + "@useBrokerNameAsIdSees":          ignored("identifiers are always generated"), // the schema's spelling
	pathNetwork + "@brokerName":                     ignored("brokerName on <broker> applies"),
	pathNetwork + "@brokerURL":                      ignored("the broker's URL is taken from its transport connector"),
	pathNetwork + "@localUri":                       ignored("the bridge always runs inside this broker"),
}
