package config

import (
	"errors"
	"strings"
)

// This file has the settings that Quorate cannot implement and must not ignore, because messages
// would be lost without them.

const javaRouting = "Java beans cannot be loaded, and without this bean the destinations that it forwards to would receive nothing"

func lossRules(elements, attributes map[string]rule) {
	for _, parent := range append([]string{pathInterceptors, pathVirtual}, forwardParents...) {
		elements[parent+"/bean"] = refused(javaRouting)
	}
	for parent, list := range map[string]string{pathPolicyMap: "policyEntries", pathRedeliveryMap: "redeliveryPolicyEntries"} {
		elements[parent+"/entries"] = refused("its policies would not apply: write <" + list + ">")
	}
	const uris = "these brokers would receive no messages: write a <networkConnector> for each URI"
	elements["broker/networkConnectorURIs"], attributes["broker@networkConnectorURIs"] = refused(uris), refused(uris)
	elements["broker/jmsBridgeConnectors"] = rule{silent: true, enter: (*loader).jmsBridges}
	elements[pathMessageInterceptor+"/chainMessageInterceptorStrategy"] = refused(
		"a chain is not supported, and it may make messages persistent: write its headerMessageInterceptorStrategy alone")
}

// jmsBridges judges <jmsBridgeConnectors>. Without a queue bridge, messages stay in their queue.
// Without a topic bridge, nothing subscribes to the topic, and its messages are lost.
func (l *loader) jmsBridges(e *element, _ string) {
	if why := strayLock(e); why != "" {
		l.finding(e, Refused, why)
		return
	}
	if l.bridgesTopics(e, map[*element]bool{}) {
		l.finding(e, Refused, "JMS bridges are not supported, and the messages of a bridged topic would be lost: use a networkConnector, or run the bridge as a client")
		return
	}
	l.finding(e, Ignored, "JMS bridges are not supported: the messages of a bridged queue stay in that queue")
}

// bridgesTopics reports whether an element, or a bean that it refers to, contains a topic bridge.
func (l *loader) bridgesTopics(e *element, seen map[*element]bool) bool {
	if e == nil || seen[e] {
		return false
	}
	seen[e] = true
	if strings.HasSuffix(e.name, "TopicBridge") || strings.HasSuffix(e.attr("class"), "TopicBridge") {
		return true
	}
	for _, c := range e.children {
		if l.bridgesTopics(c, seen) {
			return true
		}
	}
	return l.bridgesTopics(l.beansByID[e.attr("bean")+e.attr("local")+e.attr("ref")], seen)
}

func setVirtualDestSubs(_ *target, s string) (string, error) {
	on, err := parseBool(s)
	if on {
		err = errors.New("it is not supported, and other brokers would drop the messages for the virtual destinations of this broker: " +
			"remove it, and let the bridges forward the consumers' queues, or list the topics in staticallyIncludedDestinations")
	}
	return "", err
}

// routes reports whether the elements below a path decide where messages go.
func routes(path string) bool {
	return path == pathInterceptors || strings.HasPrefix(path, pathInterceptors+"/")
}
