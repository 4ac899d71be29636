package config

import (
	"os"
	"path/filepath"
	"slices"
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

func TestRepeatedConnectorListsWarn(t *testing.T) {
	list := func(port string) string {
		return `<transportConnectors><transportConnector uri="tcp://localhost:` + port + `"/></transportConnectors>`
	}
	file := filepath.Join(t.TempDir(), "activemq.xml")
	if err := os.WriteFile(file, []byte("<broker>"+list("1")+list("2")+"</broker>"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, report, err := Load(Sources{File: file})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(report.Warnings(), func(f Finding) bool { return strings.Contains(f.Reason, "only the last list") }) || len(cfg.Transports) != 2 {
		t.Errorf("got %d connectors and the warnings %v", len(cfg.Transports), report.Warnings())
	}
}
