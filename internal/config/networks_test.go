package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
)

func TestNetworks(t *testing.T) {
	cfg, _, err := Load(Sources{File: "testdata/networks.xml"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, n := range cfg.Networks {
		for _, b := range n.Brokers {
			got = append(got, fmt.Sprintf("%s %v tls=%v anyhost=%v random=%v %v", n.Name, b.Addresses, b.TLS, b.AnyHost, b.Randomize, b.Inactivity))
		}
	}
	if want := []string{"east [east1:61616 east2:61616] tls=false anyhost=false random=false <nil>", "NC [north:61616] tls=false anyhost=false random=false <nil>",
		"NC-3 [a:1 b:2] tls=false anyhost=false random=false <nil>", "NC-3 [c:61617] tls=true anyhost=true random=false 0s"}; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	east := cfg.Networks[0]
	if !east.Duplex || east.MessageTTL != 2 || east.ConsumerTTL != 3 || !east.DynamicOnly || east.Prefetch != 50 || east.User != "net" || east.Password != "s3cret" ||
		len(east.Excluded) != 1 || len(east.Included) != 2 || east.Included[1].Kind != Topic || len(east.Static) != 1 {
		t.Errorf("%+v", east)
	}
	if north := cfg.Networks[1]; north.InitialDelay != 500*time.Millisecond || north.MaxDelay != 5*time.Second || north.MessageTTL != 1 || north.ConsumerTTL != 1 {
		t.Errorf("%+v", north)
	}
}

// The error for an invalid network URI shows the expected syntax.
func TestNetworkURIs(t *testing.T) {
	for uri, want := range map[string]string{
		"": "expected uri", "tcp://a:61616": "", "failover:(tcp://a,tcp://b)": "", "static://tcp://a:61616": "", "static:tcp://a:61616,tcp://b": "", "static:failover:(tcp://a,tcp://b)?randomize=false": "", "STATIC:(nio://a)": "",
		"static:(tcp://a": "not closed", "static:()": "names no broker", "static:(tcp://a)x": "only ?options", "static:(stomp://a)": "expected tcp://", "masterslave:(tcp://a)": "list the master and its slaves",
		"static:(tcp://a:0)": "no host and port", "static:(tcp://a:x)": "expected a number", "static:(failover:(tcp://a,ssl://b))": "or none", "a:61616": "expected tcp://",
		"static:(tcp://a?wireFormat.maxInactivityDuration=soon)": "maxInactivityDuration", "static:(tcp://a?keyStorePassword=s3cret,)": "",
	} {
		_, report, err := Load(Sources{document: []byte(`<broker><networkConnectors><networkConnector uri="` + uri + `"/></networkConnectors></broker>`)})
		text := ""
		for _, f := range report.Findings {
			if strings.Contains(report.Text(f), "s3cret") {
				t.Errorf("%q: a secret is shown: %s", uri, report.Text(f))
			}
			if f.Verdict == Refused {
				text += f.Reason
			}
		}
		if (want == "") != (err == nil) || !strings.Contains(text, want) {
			t.Errorf("%q: %v\nwant %q", uri, err, want)
		}
	}
}

// Each option after a destination or an address has an effect or is reported.
func TestNetworkOptions(t *testing.T) {
	cfg, report := reportOf(t, `<broker brokerName="b"><networkConnectors>
		<networkConnector uri="static:(failover:(tcp://a:1?keepAlive=true&amp;socket.enabledProtocol=TLSv1.3,tcp://b:2?verifyHostname=false)?randomize=false&amp;timout=3)">
		<excludedDestinations><topic physicalName="x?forceDurable=true"/></excludedDestinations>
		<dynamicallyIncludedDestinations><topic physicalName="a,b.>?forceDurable=true"/><topic physicalName="c?forceDurable=false"/>
			<topic physicalName="d?forcedurable=true"/></dynamicallyIncludedDestinations>
		<staticallyIncludedDestinations><topic physicalName="e?other=1&amp;forceDurable=true"/></staticallyIncludedDestinations>
		</networkConnector></networkConnectors></broker>`)
	var forced []string
	for _, d := range cfg.Networks[0].ForceDurable {
		forced = append(forced, d.Name)
	}
	if want := []string{"a", "b.>", "e"}; !slices.Equal(forced, want) {
		t.Errorf("forceDurable applies to %q, want %q", forced, want)
	}
	want := []string{
		"address option keepAlive: it tunes", "address option verifyHostname: unknown option; did you mean verifyHostName?",
		"address option socket.enabledProtocol: unknown option; did you mean socket.enabledProtocols?",
		"address option timout: unknown option; did you mean timeout?", "destination option forceDurable: it applies only to a topic that is included",
		"destination option forcedurable: unknown option; did you mean forceDurable?", "destination option other: unknown option",
	}
	for _, line := range want {
		if !strings.Contains(report, "ignored: "+line) {
			t.Errorf("the report lacks %q:\n%s", line, report)
		}
	}
	if n := strings.Count(report, "ignored: "); n != len(want) {
		t.Errorf("%d options are ignored, want %d:\n%s", n, len(want), report)
	}
	cfg, report = reportOf(t, `<broker><networkConnectors><networkConnector uri="static:(tcp://a)"><staticallyIncludedDestinations>
		<topic physicalName="a?forceDurable=ture"/></staticallyIncludedDestinations></networkConnector></networkConnectors></broker>`)
	if cfg != nil || !strings.Contains(report, `forceDurable: "ture" is neither true nor false`) {
		t.Errorf("a misspelled value is accepted:\n%s", report)
	}
}

func TestHiddenForceDurableIsReported(t *testing.T) {
	const forced, all = `<topic physicalName="t?forceDurable=true"/>`, `<topic physicalName=">"/>`
	for dynamic, hidden := range map[string]bool{all: true, all + forced: true, forced + all: false,
		`<queue physicalName=">"/>`: false, `<topic physicalName=">?forceDurable=true"/>`: false} {
		_, report := reportOf(t, `<broker brokerName="b"><networkConnectors><networkConnector uri="static:(tcp://a:1)">
			<staticallyIncludedDestinations>`+forced+`</staticallyIncludedDestinations>
			<dynamicallyIncludedDestinations>`+dynamic+`</dynamicallyIncludedDestinations></networkConnector></networkConnectors></broker>`)
		if got := strings.Contains(report, "forceDurable: the inclusion > matches first"); got != hidden {
			t.Errorf("%s: reported is %v, want %v:\n%s", dynamic, got, hidden, report)
		}
	}
}

func TestAddressesOfOneBrokerAgreeOnHostNames(t *testing.T) {
	const broker = `<broker><networkConnectors><networkConnector uri="masterslave:(ssl://a:1,ssl://b:1?verifyHostName=false)%s"/></networkConnectors></broker>`
	if _, report := reportOf(t, fmt.Sprintf(broker, "")); !strings.Contains(report, "verifyHostName=false, or none") {
		t.Errorf("one address turns off the check of the other:\n%s", report)
	}
	if cfg, report := reportOf(t, fmt.Sprintf(broker, "?nested.verifyHostName=false")); cfg == nil || !cfg.Networks[0].Brokers[0].AnyHost {
		t.Errorf("the option for all addresses is refused:\n%s", report)
	}
}

// The settings for replaying messages to another broker are part of the destination policy.
func TestReplay(t *testing.T) {
	cfg, report := reportOf(t, `<broker><destinationPolicy><policyMap><policyEntries><policyEntry queue=">"><networkBridgeFilterFactory>
		<conditionalNetworkBridgeFilterFactory replayWhenNoConsumers="true" replayDelay="500"/></networkBridgeFilterFactory></policyEntry></policyEntries></policyMap></destinationPolicy></broker>`)
	if cfg == nil || cfg.Messaging.Policies.Entries[0].Policy.Replay != policy.ReplayAlways || cfg.Messaging.Policies.Entries[0].Policy.ReplayDelay != 500*time.Millisecond || strings.Contains(report, "ignored") {
		t.Errorf("got %+v: %s", cfg, report)
	}
}

// ActiveMQ 5.18.6 does not connect to such an address.
func TestContradictoryHostNameCheckIsRefused(t *testing.T) {
	_, report := reportOf(t, `<broker><networkConnectors><networkConnector uri="static:(ssl://a:1?socket.verifyHostName=true&amp;verifyHostName=false)"/></networkConnectors></broker>`)
	if !strings.Contains(report, "contradicts") {
		t.Errorf("the second option turns off the check:\n%s", report)
	}
}

func TestNestedOptionCannotTurnOffARequestedHostNameCheck(t *testing.T) {
	for _, uri := range []string{
		"masterslave:(ssl://a:1?verifyHostName=true,ssl://b:1)?nested.verifyHostName=false",
		"static:(failover:(ssl://a:1?socket.verifyHostName=true)?nested.verifyHostName=false)",
	} {
		_, report := reportOf(t, `<broker><networkConnectors><networkConnector uri="`+uri+`"/></networkConnectors></broker>`)
		if !strings.Contains(report, "contradicts") {
			t.Errorf("%s is accepted:\n%s", uri, report)
		}
	}
}

func TestIneffectiveRestrictionOfABridgeIsRefused(t *testing.T) {
	for uri, refused := range map[string]bool{
		"static:(ssl://a:1?trace=false;socket.enabledProtocols=TLSv1.3)":                    true,
		"static:(ssl://a:1?socket.trustStore=a.ts)":                                         true,
		"static:(failover:(ssl://a:1)?nested.crlPath=a.crl)":                                true,
		"static:(ssl://a:1?transport.enabledProtocols=TLSv1.3)":                             true,
		"static:(ssl://a:1)?socket.enabledCipherSuites=TLS_AES_128_GCM_SHA256":              true,
		"static:(failover:(ssl://a:1)?nested.nested.enabledProtocols=TLSv1.3)":              true,
		"static:(ssl://a:1?socket.enabledProtocols=TLSv1.3&amp;enabledProtocols=TLSv1.3)":   false,
		"static:(ssl://a:1?socket.enabledProtocols=TLSv1.3,ssl://b:1)":                      false,
		"static:(tcp://a:1?transport.enabledProtocols=TLSv1.3,ssl://b:1?enabledProtocols=)": false,

		"static:(ssl://a:1?transport.enabledProtocols=%54LSv1.3)":                                                         true,
		"static:(ssl://a:1?enabledProtocols=&quot;TLSv1.3&quot;)":                                                         true,
		"static:(ssl://a:1?socket%2Eenabled%50rotocols=TLSv1.3)":                                                          true,
		"static:(ssl://a:1?socket.enabledProtocols=TLSv1.2%2CTLSv1.3)?nested.socket.enabledProtocols=TLSv1.3":             true,
		"masterslave:(ssl://a:1?socket.enabledProtocols=TLSv1.2,ssl://b:1?enabledProtocols=TLSv1.3)":                      true,
		"static:(failover:(ssl://a:1?socket.enabledProtocols=TLSv1.2%2CTLSv1.3,ssl://b:1)?randomize=false)":               false,
		"static:(failover:(ssl://a:1,ssl://b:1)?nested.socket.enabledProtocols=TLSv1.2%2CTLSv1.3,ssl://c:1)":              false,
		"static:(ssl://a:1?socket.enabledProtocols=TLSv1.2%2CTLSv1.3)?discovered.socket.enabledProtocols=TLSv1.2,TLSv1.3": false,
	} {
		_, report := reportOf(t, `<broker><networkConnectors><networkConnector uri="`+uri+`"/></networkConnectors></broker>`)
		if strings.Contains(report, "would have no effect") != refused {
			t.Errorf("%s: refused must be %v:\n%s", uri, refused, report)
		}
	}
}

func TestDiscoveredOptionsRestrictEachAddress(t *testing.T) {
	const only = "socket.enabledProtocols=TLSv1.3"
	for _, uri := range []string{
		"static:(ssl://a:1,ssl://b:1?verifyHostName=false)?discovered." + only,
		"static:(failover:(ssl://a:1,ssl://b:1))?maxReconnectDelay=5000&amp;discovered.nested." + only,
		"masterslave:(ssl://a:1,ssl://b:1)?discovered.nested." + only,
	} {
		cfg, report := reportOf(t, `<broker><networkConnectors><networkConnector uri="`+uri+`"/></networkConnectors></broker>`)
		unrestricted := func(b NetworkBroker) bool { return b.Enabled.Protocols != "TLSv1.3" }
		if slices.ContainsFunc(cfg.Networks[0].Brokers, unrestricted) || strings.Contains(report, tunesConnections) {
			t.Errorf("%s: %+v\n%s", uri, cfg.Networks[0].Brokers, report)
		}
	}
}

func TestMinusOneDisablesTheInactivityTimeoutOfABridge(t *testing.T) {
	const never = "wireFormat.maxInactivityDuration=-1"
	for _, uri := range []string{"static:(tcp://a:1)?discovered." + never, "static:(tcp://a:1?" + never + ")"} {
		cfg, _, err := Load(Sources{document: []byte(`<broker><networkConnectors><networkConnector uri="` + uri + `"/></networkConnectors></broker>`)})
		if err != nil {
			t.Errorf("%s: %v", uri, err)
		} else if got := cfg.Networks[0].Brokers[0].Inactivity; got == nil || *got != 0 {
			t.Errorf("%s: the timeout is %v, want none", uri, got)
		}
	}
}

func TestVirtualDemandThatEndsWithItsConsumerIsReported(t *testing.T) {
	for attributes, want := range map[string]bool{"": false, `useVirtualDestSubs="true"`: true, `useVirtualDestSubs="true" useVirtualDestSubsOnCreation="true"`: false,
		`useVirtualDestSubs="true" useVirtualDestSubsOnCreation="true" advisorySupport="false"`: true} {
		if _, report := reportOf(t, "<broker "+attributes+"/>"); strings.Contains(report, "misses remote messages") != want {
			t.Errorf("%s: want a warning: %v\n%s", attributes, want, report)
		}
	}
}
