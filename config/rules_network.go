package config

// networkElements are the elements that are known of networks of brokers.
func networkElements() map[string]rule {
	elements := map[string]rule{
		pathNetworks:                           group(),
		pathNetwork:                            {silent: true, enter: (*loader).network},
		pathNetworks + "/ldapNetworkConnector": ignored("other brokers are not looked for in a directory: use networkConnector"),
		pathNetworks + "/multicastNetworkConnector": ignored("other brokers are not looked for by multicast: use networkConnector"),
		pathNetworks + "/bean":                      ignored("Java beans cannot be loaded"),
		pathNetwork + "/durableDestinations":        ignored("durable subscriptions are found without it"),
		pathNetwork + "/bridgeFactory":              ignored("Java beans cannot be loaded"),
		pathNetwork + "/sslContext":                 ignored("the <sslContext> of the broker holds"),
	}
	for _, list := range networkLists {
		elements[list] = honoured((*loader).networkList)
		for _, kind := range []string{"/queue", "/topic"} {
			elements[list+kind] = honoured((*loader).startup)
		}
		elements[list+"/tempQueue"] = ignored("bridgeTempDestinations says whether temporary destinations are forwarded")
		elements[list+"/tempTopic"] = ignored("bridgeTempDestinations says whether temporary destinations are forwarded")
	}
	return elements
}

// networkList takes up one of the lists of destinations.
func (l *loader) networkList(e *element, path string) {
	n := l.target.network
	n.into = map[string]*[]Destination{pathExcluded: &n.Excluded, pathIncluded: &n.Included, pathStatic: &n.Static}[path]
	l.attributesAndChildren(e, path)
}

const noView = "there is no JMX that would show it"

// networkAttributes are the attributes that are known of them and not keys.
var networkAttributes = map[string]rule{
	pathNetwork + "@alwaysSyncSend":                 mapped("every message leaves here only when the other broker has confirmed it"),
	pathNetwork + "@checkDuplicateMessagesOnDuplex": mapped("a message that comes twice is always recognised, by its id"),
	pathNetwork + "@dispatchAsync":                  ignored(singleDispatchMode),
	pathNetwork + "@useCompression":                 ignored("messages are sent as they are"),
	pathNetwork + "@syncDurableSubs":                mapped("durable subscriptions are always synchronized when a bridge connects"),
	pathNetwork + "@destinationFilter":              ignored("dynamicallyIncludedDestinations says what is forwarded"),
	pathNetwork + "@advisoryPrefetchSize":           ignored("advisories are always taken at once"),
	pathNetwork + "@advisoryAckPercentage":          ignored("advisories are always taken at once"),
	pathNetwork + "@advisoryForFailedForward":       ignored("the log tells of messages that the other broker refuses"),
	pathNetwork + "@gcDestinationViews":             ignored(noView),
	pathNetwork + "@gcSweepTime":                    ignored(noView),
	pathNetwork + "@objectName":                     ignored(noView),
	pathNetwork + "@clientIdToken":                  ignored("client ids are as ActiveMQ has them by default"),
	pathNetwork + "@useBrokerNamesAsIdSeed":         ignored("identifiers are made up"),
	pathNetwork + "@brokerName":                     ignored("the broker's name is that of <broker>"),
	pathNetwork + "@brokerURL":                      ignored("the broker's URL is that of its connector"),
	pathNetwork + "@localUri":                       ignored("the bridge is inside this broker"),
}
