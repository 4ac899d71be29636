package config

import (
	"strings"
	"sync"
)

// pathOption is what the names of options in a connector's URI follow.
const pathOption = pathConnector + "@uri?"

// connectorAttributes are the attributes of a connector that are known and not keys.
var connectorAttributes = map[string]rule{
	"name": {verdict: Honoured},
	"uri":  {verdict: Honoured},

	"rebalanceClusterClients":      ignored("clients are served by the master alone"),
	"updateClusterClientsOnRemove": ignored("clients are told of all nodes, whether they are there or not"),
	"updateURIsURL":                ignored("clients are told of the nodes that this cluster has"),
	"updateClusterFilter":          ignored("all nodes of a cluster have one name"),
	"discoveryUri":                 ignored(notYet + ": the port is not announced"),
	"enableStatusMonitor":          ignored("connections that stand still are always looked for"),
	"auditNetworkProducers":        mapped("what another broker sends again is always recognised"),
	"publishedAddressPolicy":       ignored("see openwire.addresses and openwire.connectUrl"),
	"disableAsyncDispatch":         ignored("a slow consumer never holds up others"),
	"autoStart":                    ignored("the connector starts with the master"),
	"displayStackTrace":            ignored("errors have no stack traces"),
}

// connectorOptions are options of a connector's URI that are known and have no
// effect, by the reason. ActiveMQ takes many of them with and without "transport."
// before the name, and so they are known both ways.
var connectorOptions = map[string]string{
	"connectionTimeout":     "it is for clients; connectAttemptTimeout bounds the login",
	"soTimeout readTimeout": "dead connections are found without it",
	"closeAsync async":      "connections are always closed in the background",
	"trace logWriterName startLogging dynamicManagement jmxPort":                                "see --log-level=debug",
	"useKeepAlive keepAlive tcpNoDelay tcpNoDelayEnabled":                                       "connections are always kept alive, and small packets sent at once",
	"threadName stackSize daemon useQueueForAccept maxConnectionThreadPoolSize selectorManager": "there are no threads to configure",
	"transformer": notYet,
	"soLinger backlog trafficClass typeOfService diffServ useLocalHost": "the system's default holds",
	"ioBufferSize": "buffers are taken when they are used",
	"maxInactivityDuration maxInactivityDurationInitalDelay": "those of wireFormat hold",
	"verifyHostName": "a client is known by its certificate, wherever it comes from",

	"wireFormat.cacheSize":                     "1024 is what ActiveMQ has, too",
	"wireFormat.stackTraceEnabled":             "errors have no stack traces",
	"wireFormat.tcpNoDelayEnabled":             "small packets are sent at once",
	"wireFormat.sizePrefixDisabled":            "frames begin with their size, which every client understands",
	"wireFormat.maxFrameSizeEnabled":           "the size of frames is always bounded",
	"wireFormat.host wireFormat.providerName":  "it is for people",
	"wireFormat.connectAttemptTimeout":         "transport.connectAttemptTimeout holds",
	"wireFormat.encoding wireFormat.transport": notYet,
}

// optionNames has the options that are known, by their spelling in small letters.
var optionNames = sync.OnceValue(func() map[string]string { return lower(knownUnder(pathConnector+"@uri", "?")...) })

// spellOption gives an option the capitals that the tables have.
func normalizeOption(name string) string {
	if known, ok := optionNames()[strings.ToLower(name)]; ok {
		return known
	}
	return name
}

func connectorRules(attributes map[string]rule) {
	for name, r := range connectorAttributes {
		attributes[pathConnector+"@"+name] = r
	}
	for names, reason := range connectorOptions {
		for name := range strings.FieldsSeq(names) {
			for _, prefix := range []string{"", "transport."} {
				if path := pathOption + prefix + name; byXML[path] == nil {
					attributes[path] = ignored(reason)
				}
			}
		}
	}
}
