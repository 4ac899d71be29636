package config

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

func inPolicy(inside string) string {
	return policyMap + `<policyEntry topic="t">` + inside + "</policyEntry>" + policyMapEnd
}

func inVirtualDestinations(inside string) string {
	return "<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>" + inside +
		"</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>"
}

func TestSettingsThatPreventLossAreRead(t *testing.T) {
	for text, holds := range map[string]func(*Messaging) bool{
		`<plugins><virtualSelectorCacheBrokerPlugin persistFile="f" persistInterval="5" singleSelectorPerDestination="true"/></plugins>`: func(m *Messaging) bool {
			return m.SelectorCache == SelectorCache{Enabled: true, SingleSelector: true}
		},
		`<plugins><bean class="org.apache.activemq.plugin.SubQueueSelectorCacheBrokerPlugin"><property name="ignoreWildcardSelectors" value="true"/></bean></plugins>`: func(m *Messaging) bool {
			return m.SelectorCache == SelectorCache{Enabled: true, IgnoreWildcards: true}
		},
		`<plugins><destinationPathSeparatorPlugin/></plugins>`:                         func(m *Messaging) bool { return m.Virtual.PathSeparators == "/" },
		`<plugins><destinationPathSeparatorPlugin pathSeparator="|"/></plugins>`:       func(m *Messaging) bool { return m.Virtual.PathSeparators == "|" },
		`<plugins><timeStampingBrokerPlugin processNetworkMessages="true"/></plugins>`: func(m *Messaging) bool { return m.Stamp == policy.Stamp{On: true, Network: true} },
		inPolicy(`<messageInterceptorStrategy><headerMessageInterceptorStrategy forceDeliveryMode="true" forceExpiration="true" expirationCeiling="1000"/></messageInterceptorStrategy>`): func(m *Messaging) bool {
			return reflect.DeepEqual(m.Policies.Entries[0].Interceptor, policy.Interceptor{ForcePersistent: true, Stamps: []policy.Stamp{{On: true, MaxTTL: time.Second}}})
		},
		inPolicy(`<messageInterceptorStrategy><headerMessageInterceptorStrategy forceDeliveryMode="true" persistent="false"/></messageInterceptorStrategy>`): func(m *Messaging) bool {
			return reflect.DeepEqual(m.Policies.Entries[0].Interceptor, policy.Interceptor{})
		},
		inPolicy(`<subscriptionRecoveryPolicy><retainedMessageSubscriptionRecoveryPolicy><wrapped><fixedCountSubscriptionRecoveryPolicy maximumSize="7"/></wrapped></retainedMessageSubscriptionRecoveryPolicy></subscriptionRecoveryPolicy>`): func(m *Messaging) bool {
			return m.Policies.Entries[0].Policy.Recovery == policy.RecoverCount && m.Policies.Entries[0].Policy.RecoverySize == 7
		},
		`<plugins><redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap><defaultEntry><redeliveryPolicy redeliveryDelay="60000" maximumRedeliveryDelay="1000"/></defaultEntry></redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin></plugins>`: func(m *Messaging) bool {
			return m.Policies.DefaultRedelivery.Next == time.Minute && m.Policies.DefaultRedelivery.MaxDelay == 0
		},
		`<destinationPolicy><policyMap><entries><policyEntry queue="q" queuePrefetch="7"/></entries></policyMap></destinationPolicy>`: func(m *Messaging) bool {
			return len(m.Policies.Entries) == 1 && m.Policies.Entries[0].Pattern == "q" && m.Policies.Entries[0].Said["queuePrefetch"] != ""
		},
		redeliveries + `<entries><redeliveryPolicy queue="q" maximumRedeliveries="3"/></entries>` + redeliveriesEnd: func(m *Messaging) bool {
			return len(m.Policies.Redelivery) == 1 && m.Policies.Redelivery[0].Pattern == "q" && m.Policies.Redelivery[0].Max == 3
		},
		inVirtualDestinations(`<compositeQueue name="c"><forwardTo><bean class="org.apache.activemq.command.ActiveMQTopic"><constructor-arg value="t"/></bean></forwardTo></compositeQueue>`): func(m *Messaging) bool {
			to := m.Virtual.Composites[0].Forward
			return len(to) == 1 && to[0].Destination == message.Destination{Kind: message.Topic, Name: "t"}
		},
	} {
		if m := readMessaging(t, "", text); !holds(m) {
			t.Errorf("%s has no effect", text)
		}
	}
}

func TestSettingsThatPreventLossAreNeverIgnored(t *testing.T) {
	const queueBridge = `<jmsBridgeConnectors><jmsQueueConnector><outboundQueueBridges><outboundQueueBridge outboundQueueName="q"/></outboundQueueBridges></jmsQueueConnector></jmsBridgeConnectors>`
	for text, reason := range map[string]string{
		queueBridge: "", // its messages stay in the queue
		strings.ReplaceAll(queueBridge, "Queue", "Topic"):                                                                                       "bridged topic would be lost",
		`<destinationInterceptors><bean class="com.example.Copier"/></destinationInterceptors>`:                                                 "would receive nothing",
		inVirtualDestinations(`<bean class="com.example.Copier"/>`):                                                                             "would receive nothing",
		inVirtualDestinations(`<virtualTopc name="t.>"/>`):                                                                                      "did you mean virtualTopic",
		inVirtualDestinations(`<compositeQueue name="c"><forwardTo><bean class="com.example.Target"/></forwardTo></compositeQueue>`):            "would receive nothing",
		inVirtualDestinations(`<group><virtualTopic name="t.>"/></group>`):                                                                      "who receives them",
		inVirtualDestinations(`<virtualTopic><prefix>C.*.</prefix></virtualTopic>`):                                                             "must be an attribute",
		`<destinationInterceptors><auditInterceptor/></destinationInterceptors>`:                                                                "who receives them",
		`<destinationInterceptors><description>text</description><note/></destinationInterceptors>`:                                             "",
		inVirtualDestinations(`<virtualTopic name="t.>"><concurrentSend>true</concurrentSend><meta key="owner" value="sales"/></virtualTopic>`): "",
		`<networkConnectorURIs><value>nonsense</value></networkConnectorURIs>`:                                                                  "is not a URI",
		`<plugins><destinationPathSeparatorPlugin pathSeparator=""/></plugins>`:                                                                 "expected one character",
	} {
		_, _, err := Load(Sources{document: []byte("<broker>" + text + "</broker>"), Flags: map[string]string{"memory": "400 mb"}})
		if (err != nil) != (reason != "") || err != nil && !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: got %v, want %q", text, err, reason)
		}
	}
}

func TestInterceptorChain(t *testing.T) {
	const strategies = `<headerMessageInterceptorStrategy forceDeliveryMode="true" persistent="false" forceExpiration="true" zeroExpirationOverride="5000"/>
		<chainMessageInterceptorStrategy><messageStrategies><headerMessageInterceptorStrategy forceDeliveryMode="true"/></messageStrategies></chainMessageInterceptorStrategy>
		<headerMessageInterceptorStrategy forceExpiration="true" expirationCeiling="1000"/>`
	want := policy.Interceptor{ForcePersistent: true, Stamps: []policy.Stamp{{On: true, ZeroTTL: 5 * time.Second}, {On: true, MaxTTL: time.Second}}}
	for _, chain := range []string{strategies, "<messageStrategies>" + strategies + "</messageStrategies>"} {
		m := readMessaging(t, "", inPolicy("<messageInterceptorStrategy><chainMessageInterceptorStrategy>"+chain+"</chainMessageInterceptorStrategy></messageInterceptorStrategy>"))
		if got := m.Policies.Entries[0].Interceptor; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", chain, got, want)
		}
	}
}

func TestNetworkConnectorURIs(t *testing.T) {
	const (
		explicit = `<networkConnectors><networkConnector uri="static:(tcp://a:1)"/></networkConnectors>`
		list     = `<value>static:(tcp://b:1,tcp://c:1)</value><value>static:(tcp://d:1)</value>`
	)
	for _, text := range []string{
		`<broker networkConnectorURIs="static:(tcp://b:1,tcp://c:1), static:(tcp://d:1)">` + explicit + `</broker>`,
		`<broker><networkConnectorURIs>` + list + `</networkConnectorURIs>` + explicit + `</broker>`,
		`<beans><list id="uris">` + list + `</list><broker networkConnectorURIs="#uris">` + explicit + `</broker></beans>`,
	} {
		cfg, _, err := Load(Sources{document: []byte(text), Flags: map[string]string{"memory": "400 mb"}})
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		var got []string
		for _, n := range cfg.Networks {
			for _, b := range n.Brokers {
				got = append(got, n.Name+" "+b.Addresses[0])
			}
			if n.Duplex || n.Conduit != ConduitBySelector || n.MessageTTL != 1 {
				t.Errorf("%s: connector %s lacks the defaults", text, n.Name)
			}
		}
		if want := []string{"NC a:1", "NC-2 b:1", "NC-2 c:1", "NC-3 d:1"}; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestVirtualDestSubs(t *testing.T) {
	if v := readMessaging(t, `useVirtualDestSubs="true"`, "").Virtual; !v.ConsumerDemand || v.QueueDemand {
		t.Errorf("useVirtualDestSubs gives %+v", v)
	}
	if v := readMessaging(t, `useVirtualDestSubs="true" useVirtualDestSubsOnCreation="true"`, "").Virtual; !v.ConsumerDemand || !v.QueueDemand {
		t.Errorf("useVirtualDestSubsOnCreation gives %+v", v)
	}
}

// ActiveMQ starts with these values, and none of them risks a message.
func TestHarmlessValuesAreAccepted(t *testing.T) {
	m := readMessaging(t, `schedulePeriodForDestinationPurge="9223372036854775807"`, `<destinations><queue physicalName="a, b.>"/></destinations>`+
		policyMap+`<policyEntry queue="q" maxExpirePageSize="0" expireMessagesPeriod="-5" memoryLimit="9223372036854775807"/>`+policyMapEnd)
	if p := m.Policies.Entries[0].Policy; p.ExpirePage != 0 || p.ExpirePeriod != 0 || m.PurgePeriod != maxPolicyDuration {
		t.Errorf("the policy is %+v, and the purge period %v", p, m.PurgePeriod)
	}
	if d := m.Destinations; len(d) != 2 || d[1].Name != "b.>" {
		t.Errorf("the destinations are %v", d)
	}
}
