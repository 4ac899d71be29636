package config

import (
	"strings"
	"testing"
)

// TestRestrictionsAreNotIgnored lists settings with which ActiveMQ keeps a port closed or withholds messages.
func TestRestrictionsAreNotIgnored(t *testing.T) {
	connector := func(attrs string) string {
		return `<transportConnectors><transportConnector ` + attrs + `/></transportConnectors>`
	}
	network := func(attrs, children string) string {
		return `<networkConnectors><networkConnector uri="static:(tcp://b:1)" ` + attrs + `>` + children + `</networkConnector></networkConnectors>`
	}
	const bean = `<bean class="org.apache.activemq.command.ActiveMQQueue"><constructor-arg value="secret"/></bean>`
	for _, inside := range []string{
		connector(`uri="tcp://localhost:1" autoStart="false"`),
		connector(`uri="ws://localhost:1?jetty.config=ws.xml"`),
		connector(`uri="tcp://localhost:1"`) + connector(`uri="tcp://localhost:2"`),
		network(`name="a"`, "") + network(`name="b"`, ""),
		network(`destinationFilter="Queue.public.>"`, ""),
		network(`excludeDestinations="queue://secret"`, ""),
		network("", `<sslContext><sslContext trustStore="partner.pem"/></sslContext>`),
		network("", `<excludedDestinations>`+bean+`</excludedDestinations>`),
		network("", `<excludedDestinations><value>queue://secret</value></excludedDestinations>`),
		network("", `<excludedDestinations><list><value>secret</value></list></excludedDestinations>`),
		network("", `<excludedDestinations>queue://secret</excludedDestinations>`),
		network("", `<connectionFilter><bean class="org.example.Partners"/></connectionFilter>`),
		network("", `<staticBridge>true</staticBridge>`),
		network("", `<excludeDestinations><queue physicalName="secret"/></excludeDestinations>`),
		network("", `<staticallyIncludedDestinations>`+bean+`</staticallyIncludedDestinations>`),
		network("", `<dynamicallyIncludedDestinations><tempQueue physicalName=">"/></dynamicallyIncludedDestinations>`),
		`<destinationPolicy><policyMap><policyEntries><policyEntry topic=">"><dispatchPolicy><clientIdFilterDispatchPolicy/></dispatchPolicy></policyEntry></policyEntries></policyMap></destinationPolicy>`,
	} {
		if cfg, report := reportOf(t, "<broker>"+inside+"</broker>"); !strings.Contains(report, "refused:") {
			t.Errorf("%s is accepted, with %d ports and the networks %v", inside, len(cfg.Transports), cfg.Networks)
		}
	}
	harmless := connector(`uri="tcp://localhost:1" autoStart="true"`) + network(`destinationFilter=">"`, `<dynamicallyIncludedDestinations><description>all</description></dynamicallyIncludedDestinations>`)
	if cfg, report := reportOf(t, "<broker>"+harmless+"</broker>"); cfg == nil {
		t.Error(report)
	}
}
