package combination

import (
	"fmt"
	"strings"
	"time"
)

const (
	pluginDelay = 1100 * time.Millisecond // ActiveMQ ignores a shorter delay after its scheduler's next run
	archive     = "local.archive"         // the source of copy
	parked      = "local.parked"          // the destination of move
	dlqPrefix   = "ActiveMQ.DLQ"
)

// brokerElements returns the part of activemq.xml that Quorate and ActiveMQ share.
func brokerElements(s Settings, connectors []string) string {
	var x strings.Builder
	strategy := map[string]string{
		"individual": `<individualDeadLetterStrategy enableAudit="false"/>`,
		"discard":    `<discarding/>`,
	}[s.get("deadLetters")]
	if strategy == "" {
		strategy = `<sharedDeadLetterStrategy enableAudit="false"/>`
	}
	var prefetch string
	if s.on("policyPrefetch") {
		prefetch = ` queuePrefetch="1" topicPrefetch="1" durableTopicPrefetch="1"`
	}
	x.WriteString(`<destinationPolicy><policyMap><policyEntries>`)
	for _, kind := range []string{"queue", "topic"} {
		fmt.Fprintf(&x, `<policyEntry %s=">" expireMessagesPeriod="200" prioritizedMessages="%t"%s><deadLetterStrategy>%s</deadLetterStrategy></policyEntry>`,
			kind, s.on("prioritizedMessages"), prefetch, strategy)
	}
	x.WriteString(`<policyEntry queue="` + dlqPrefix + `.>" enableAudit="false"/></policyEntries></policyMap></destinationPolicy>`)
	x.WriteString(virtualDestinations(s))
	x.WriteString(plugins(s))
	if len(connectors) > 0 {
		x.WriteString(`<networkConnectors>` + strings.Join(connectors, "") + `</networkConnectors>`)
	}
	return x.String()
}

func virtualDestinations(s Settings) string {
	var element string
	switch s.get("destination") {
	case "selector-aware":
		element = `<virtualTopic name="VirtualTopic.>" selectorAware="true"/>`
	case "composite":
		name := "compositeQueue"
		if sendTo(s, false).topic {
			name = "compositeTopic"
		}
		element = `<` + name + ` name="in"><forwardTo>`
		for i := range s.consumers() {
			element += `<queue physicalName="` + receiveFrom(s, i).name + `"/>`
		}
		element += `</forwardTo></` + name + `>`
	default:
		return ""
	}
	return `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>` + element +
		`</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`
}

// plugins returns the plugins element. brokerFile replaces the placeholder DIRECTORY in it with a
// node's data directory.
func plugins(s Settings) string {
	var list string
	if s.is("deadLetters=redeliveryPlugin") {
		list += fmt.Sprintf(`<redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap><defaultEntry>`+
			`<redeliveryPolicy maximumRedeliveries="2" initialRedeliveryDelay="%d" redeliveryDelay="%[1]d"/>`+
			`</defaultEntry></redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin>`, pluginDelay.Milliseconds())
	}
	if s.is("destination=selector-aware") {
		list += `<virtualSelectorCacheBrokerPlugin persistFile="DIRECTORY/selectors.data"/>`
	}
	if list == "" {
		return ""
	}
	return `<plugins>` + list + `</plugins>`
}

func networkConnector(s Settings, name, addr string, duplex bool) string {
	included := ""
	if s.on("forceDurable") {
		included = `<dynamicallyIncludedDestinations><queue physicalName="barrier.>"/><topic physicalName="t.>?forceDurable=true"/></dynamicallyIncludedDestinations>`
	}
	return fmt.Sprintf(`<networkConnector name="%s" duplex="%t" networkTTL="3" uri="static:(tcp://%s)?useExponentialBackOff=false&amp;initialReconnectDelay=100">`+
		`%s<excludedDestinations><queue physicalName="%s"/><queue physicalName="%[5]s.>"/><queue physicalName="local.>"/></excludedDestinations></networkConnector>`,
		name, duplex, addr, included, dlqPrefix)
}

// brokerFile returns a whole activemq.xml. One port serves all protocols.
func brokerFile(name, dir, addr, attributes, elements string) []byte {
	return fmt.Appendf(nil, `<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
<broker xmlns="http://activemq.apache.org/schema/core" brokerName="%s" dataDirectory="%s" schedulerSupport="true" %s>
%s
<transportConnectors><transportConnector name="all" uri="auto://%s"/></transportConnectors>
</broker></beans>
`, name, dir, attributes, strings.ReplaceAll(elements, "DIRECTORY", dir), addr)
}

// sendTo returns the producer's destination. Wildcard scenarios have a second one.
func sendTo(s Settings, second bool) destination {
	suffix := ".a"
	if second && s.is("destination=wildcard|wildcard-queue") {
		suffix = ".b"
	}
	switch s.get("destination") {
	case "queue", "wildcard-queue":
		return destination{name: "q" + suffix}
	case "virtual", "selector-aware":
		return destination{true, "VirtualTopic.v"}
	case "composite":
		return destination{s.is("producer=mqtt"), "in"}
	case "list":
		return destination{name: "q.0,q.1"}
	}
	return destination{true, "t" + suffix}
}

// receiveFrom returns a consumer's destination. The last consumer of a wildcard scenario has the wildcard.
func receiveFrom(s Settings, consumer int) destination {
	switch s.get("destination") {
	case "wildcard-queue":
		return destination{name: "q.>"}
	case "virtual", "selector-aware":
		return destination{name: fmt.Sprintf("Consumer.c%d.VirtualTopic.v", consumer)}
	case "composite":
		return destination{name: fmt.Sprint("q.", consumer)}
	case "list":
		if s.consumers() == 1 {
			return sendTo(s, false)
		}
		return destination{name: fmt.Sprint("q.", consumer)}
	case "wildcard":
		if consumer == s.consumers()-1 {
			return destination{true, "t.>"}
		}
	}
	return sendTo(s, false)
}

// operatedQueue returns the queue to which the operator's commands apply. Consumer 0 receives from it.
func operatedQueue(s Settings) string {
	switch s.get("destination") {
	case "wildcard-queue":
		return "q.a"
	case "list":
		return "q.0"
	}
	return receiveFrom(s, 0).name
}
