package config

import (
	"strings"
	"sync"
)

// pathOption is the path prefix of the options in a connector's URI.
const pathOption = pathConnector + "@uri?"

// connectorAttributes holds the rules for the connector attributes that are not keys.
var connectorAttributes = map[string]rule{
	"name": {verdict: Honoured},
	"uri":  {verdict: Honoured},

	"rebalanceClusterClients":      ignored("all clients connect to the master"),
	"updateClusterClientsOnRemove": ignored("clients receive the addresses of all nodes, including nodes that are down"),
	"updateURIsURL":                ignored("clients receive the addresses of this cluster's nodes"),
	"updateClusterFilter":          ignored("all nodes of a cluster have the same broker name"),
	"discoveryUri":                 ignored(notYet + ": the port is not advertised"),
	"enableStatusMonitor":          ignored("stalled connections are always detected"),
	"auditNetworkProducers":        mapped("duplicates from other brokers are always detected"),
	"publishedAddressPolicy":       ignored("see openwire.addresses and openwire.connectUrl"),
	"disableAsyncDispatch":         ignored("a slow consumer never blocks other consumers"),
	"autoStart":                    {verdict: Refused, unless: []string{"true"}, reason: "every connector starts: remove this one to keep its port closed"},
	"displayStackTrace":            ignored("errors have no stack traces"),
}

// connectorOptions maps the connector URI options that have no effect to the reason. ActiveMQ
// accepts many of them with and without the prefix "transport.", so both forms are known.
var connectorOptions = map[string]string{
	"connectionTimeout":     "this is a client option; connectAttemptTimeout limits the login time",
	"soTimeout readTimeout": "dead connections are detected without this option",
	"closeAsync async":      "connections are always closed in the background",
	"trace logWriterName startLogging dynamicManagement jmxPort":                                "see --log-level=debug",
	"useKeepAlive keepAlive tcpNoDelay tcpNoDelayEnabled":                                       "TCP keep-alive and TCP_NODELAY are always enabled",
	"threadName stackSize daemon useQueueForAccept maxConnectionThreadPoolSize selectorManager": "Quorate has no configurable threads",
	"transformer": notYet,
	"soLinger backlog trafficClass typeOfService diffServ useLocalHost": "the operating system's default applies",
	"ioBufferSize": "buffers are allocated on demand",
	"maxInactivityDuration maxInactivityDurationInitalDelay": "write this option with the prefix \"wireFormat.\"",
	"verifyHostName socket.verifyHostName":                   "a client is identified by its certificate, regardless of its host",

	"wireFormat.cacheSize":                     "the cache size is always 1024, ActiveMQ's default",
	"wireFormat.stackTraceEnabled":             "errors have no stack traces",
	"wireFormat.tcpNoDelayEnabled":             "TCP_NODELAY is always enabled",
	"wireFormat.sizePrefixDisabled":            "frames always have a size prefix, which every client supports",
	"wireFormat.maxFrameSizeEnabled":           "the frame size is always limited",
	"wireFormat.host wireFormat.providerName":  "this option is only informational",
	"wireFormat.connectAttemptTimeout":         "use transport.connectAttemptTimeout",
	"wireFormat.encoding wireFormat.transport": notYet,
}

// optionNames maps the lower-case spelling of each known connector option to its name.
var optionNames = sync.OnceValue(func() map[string]string { return lower(knownUnder(pathConnector+"@uri", "?")...) })

// normalizeOption returns a connector option's name in the letter case of the tables.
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
	attributes[pathOption+"jetty.config"] = refused("the file is not read, and it may restrict access to the port")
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
