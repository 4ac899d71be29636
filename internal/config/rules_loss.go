package config

import (
	"cmp"
	"strings"
)

// This file has the rules for settings that must not be ignored, because messages would be lost without them.

const javaRouting = "Java beans cannot be loaded, and without this bean the destinations that it forwards to would receive nothing"

func lossRules(elements, attributes map[string]rule) {
	elements[pathInterceptors+"/bean"], elements[pathVirtual+"/bean"] = refused(javaRouting), refused(javaRouting)
	for _, parent := range append([]string{pathDestinations, pathShared + "/deadLetterQueue"}, forwardParents...) {
		elements[parent+"/bean"] = rule{silent: true, enter: (*loader).destinationBean}
	}
	elements[pathPolicyMap+"/entries"] = readAs(pathPolicyMap + "/policyEntries")
	elements[pathRedeliveryMap+"/entries"] = readAs(pathRedeliveryMap + "/redeliveryPolicyEntries")
	for _, list := range []string{networkURIs, transportURIs} {
		elements[pathBroker+"/"+list] = rule{verdict: Honoured, leaf: true} // uriConnectors reads the content
		attributes[pathBroker+"@"+list] = rule{verdict: Honoured}
	}
	elements["broker/jmsBridgeConnectors"] = rule{silent: true, enter: (*loader).jmsBridges}
	elements[pathChain] = honoured((*loader).interceptorChain)
	for _, list := range chainLists {
		elements[pathChain+"/"+list] = readAs(pathMessageInterceptor)
	}
}

// readAs returns the rule of an element that has the same content as the element at another path.
func readAs(path string) rule {
	return honoured(func(l *loader, e *element, _ string) {
		l.normalizeCase(e, path)
		l.attributesAndChildren(e, path)
	})
}

// destinationClasses maps the Java classes of destinations to their elements.
var destinationClasses = map[string]string{
	"org.apache.activemq.command.ActiveMQQueue": "queue",
	"org.apache.activemq.command.ActiveMQTopic": "topic",
}

// destinationBean reads a bean in place of a destination. Only a queue or a topic with its name can be read without Java.
func (l *loader) destinationBean(e *element, path string) {
	const unreadable = "Java beans cannot be loaded, so this destination would receive nothing: write <queue> or <topic>"
	kind := destinationClasses[e.attr("class")]
	if kind == "" || len(e.children) != 1 {
		l.finding(e, Refused, unreadable)
		return
	}
	arg := e.children[0]
	if arg.name != "constructor-arg" && arg.attr("name") != "physicalName" {
		l.finding(e, Refused, unreadable)
		return
	}
	name := cmp.Or(arg.attr("value"), strings.Join(values(arg), ","))
	l.known(&element{name: kind, line: e.line, attrs: []attribute{{name: "physicalName", value: name, line: arg.line}}}, strings.TrimSuffix(path, "bean")+kind)
}

// jmsBridges gives the verdict on <jmsBridgeConnectors>, which Quorate does not support. A queue
// bridge is ignored, because its messages then stay in their queue. A topic bridge is refused,
// because the topic would have no subscriber and its messages would be lost.
func (l *loader) jmsBridges(e *element, _ string) {
	if why := misplacedSecurity(e); why != "" {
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
