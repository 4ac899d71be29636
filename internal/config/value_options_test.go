package config

import (
	"strings"
	"testing"
)

// An option after an address or a destination name has no effect, and is reported once, without its value.
func TestOptionsInValues(t *testing.T) {
	const option = "?colour=crimson"
	store := func(attributes string) string {
		return `<persistenceAdapter><replicatedLevelDB ` + attributes + `/></persistenceAdapter>`
	}
	policy := func(entry string) string {
		return `<destinationPolicy><policyMap><policyEntries>` + entry + `</policyEntries></policyMap></destinationPolicy>`
	}
	virtual := func(entry string) string {
		return `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>` + entry + `</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`
	}
	for name, c := range map[string]struct{ of, xml string }{
		"bind":            {"store.bind", store(`zkAddress="z:2181" bind="tcp://0.0.0.0:61619%"`)},
		"zkAddress":       {"store.zkAddress", store(`zkAddress="zk://y:2181%,z:2181"`)},
		"peers":           {"store.peers", store(`peers="a:1,tcp://b:1%,c:1" self="a:1"`)},
		"startup queue":   {"destination", `<destinations><queue physicalName="q%"/></destinations>`},
		"startup topic":   {"destination", `<destinations><topic physicalName="t%"/></destinations>`},
		"forward":         {"destination", virtual(`<compositeQueue name="a"><forwardTo><queue physicalName="b%"/></forwardTo></compositeQueue>`)},
		"filtered":        {"destination", virtual(`<compositeQueue name="a"><forwardTo><filteredDestination selector="x = 1" queue="b%"/></forwardTo></compositeQueue>`)},
		"composite":       {"destination", virtual(`<compositeQueue name="a%"><forwardTo><queue physicalName="b"/></forwardTo></compositeQueue>`)},
		"virtual topic":   {"destination", virtual(`<virtualTopic name="V.>%"/>`)},
		"deadLetterQueue": {"destination", policy(`<policyEntry queue=">"><deadLetterStrategy><sharedDeadLetterStrategy><deadLetterQueue><queue physicalName="dead%"/></deadLetterQueue></sharedDeadLetterStrategy></deadLetterStrategy></policyEntry>`)},
		"policy":          {"destination", policy(`<policyEntry queue="q%"/>`)},
		"policy element":  {"destination", policy(`<policyEntry><destination><topic physicalName="t%"/></destination></policyEntry>`)},
		"redelivery": {"destination", `<plugins><redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap><redeliveryPolicyEntries><redeliveryPolicy queue="q%"/>
			</redeliveryPolicyEntries></redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin></plugins>`},
		"permission": {"destination", `<plugins><simpleAuthenticationPlugin anonymousAccessAllowed="true"/><authorizationPlugin><map><authorizationMap><authorizationEntries>
			<authorizationEntry queue="q%" read="a" write="a" admin="a"/></authorizationEntries></authorizationMap></map></authorizationPlugin></plugins>`},
	} {
		for written, want := range map[string]int{option: 1, "": 0} {
			cfg, report := reportOf(t, `<broker>`+strings.Replace(c.xml, "%", written, 1)+`</broker>`)
			if got := strings.Count(report, "ignored: "+c.of+" option colour: "); cfg == nil || got != want || strings.Contains(report, "crimson") {
				t.Errorf("%s with %q: the option is reported %d times, want %d:\n%s", name, written, got, want, report)
			}
		}
	}
}

// The options of a failover URI have an effect there, and are reported elsewhere.
func TestFailoverOptions(t *testing.T) {
	const nested = "nested.wireFormat.maxInactivityDuration"
	for _, c := range []struct {
		uri, ignored string
		randomize    bool
	}{
		{"failover:(tcp://a,tcp://b)", "", true},
		{"failover:(tcp://a,tcp://b)?randomize=false", "", false},
		{"failover:(tcp://a,tcp://b)?randomize=FALSE", "", false},
		{"failover:(tcp://a,tcp://b)?randomize=flase", "randomize", true},
		{"failover:(tcp://a,tcp://b)?nested.randomize=false", "nested.randomize", true},
		{"failover:(tcp://a,tcp://b)?" + nested + "=0", "", true},
		{"failover:(tcp://a?randomize=false,tcp://b)", "randomize", true},
		{"static:(failover:(tcp://a,tcp://b)?randomize=false)", "", false},
		{"static:(failover:(tcp://a?" + nested + "=0,tcp://b))", nested, true},
		{"static:(tcp://a?randomize=true)", "randomize", false},
		{"static:(tcp://a?" + nested + "=0)", nested, false},
		{"tcp://a?randomize=true", "randomize", false},
		{"tcp://a?" + nested + "=0", nested, false},
		{"masterslave:(tcp://a,tcp://b)?randomize=true", "randomize", false},
		{"masterslave:(tcp://a,tcp://b)?" + nested + "=0", "", false},
	} {
		cfg, report := reportOf(t, `<broker brokerName="b"><networkConnectors><networkConnector uri="`+c.uri+`"/></networkConnectors></broker>`)
		if cfg == nil {
			t.Fatalf("%s: %s", c.uri, report)
		}
		if got := cfg.Networks[0].Brokers[0].Randomize; got != c.randomize {
			t.Errorf("%s: Randomize is %v", c.uri, got)
		}
		if n := strings.Count(report, "ignored: "); n != min(len(c.ignored), 1) || n > 0 && !strings.Contains(report, " option "+c.ignored) {
			t.Errorf("%s: want %q to be ignored:\n%s", c.uri, c.ignored, report)
		}
	}
}
