package config

import (
	"strings"
	"testing"
	"time"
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
		`<plugins><destinationPathSeparatorPlugin/></plugins>`:                         func(m *Messaging) bool { return m.PathSeparators == "/" },
		`<plugins><destinationPathSeparatorPlugin pathSeparator="|"/></plugins>`:       func(m *Messaging) bool { return m.PathSeparators == "|" },
		`<plugins><timeStampingBrokerPlugin processNetworkMessages="true"/></plugins>`: func(m *Messaging) bool { return m.Stamp == Stamp{On: true, Network: true} },
		inPolicy(`<messageInterceptorStrategy><headerMessageInterceptorStrategy forceDeliveryMode="true" forceExpiration="true" expirationCeiling="1000"/></messageInterceptorStrategy>`): func(m *Messaging) bool {
			return m.HeaderInterceptor(&m.Policies[0]) == HeaderInterceptor{ForcePersistent: true, Stamp: Stamp{On: true, MaxTTL: time.Second}}
		},
		inPolicy(`<messageInterceptorStrategy><headerMessageInterceptorStrategy forceDeliveryMode="true" persistent="false"/></messageInterceptorStrategy>`): func(m *Messaging) bool {
			return m.HeaderInterceptor(&m.Policies[0]) == HeaderInterceptor{}
		},
		inPolicy(`<subscriptionRecoveryPolicy><retainedMessageSubscriptionRecoveryPolicy><wrapped><fixedCountSubscriptionRecoveryPolicy maximumSize="7"/></wrapped></retainedMessageSubscriptionRecoveryPolicy></subscriptionRecoveryPolicy>`): func(m *Messaging) bool {
			return m.Policies[0].Recovery == recoverCount && m.Policies[0].RecoverySize == 7
		},
		`<plugins><redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap><defaultEntry><redeliveryPolicy redeliveryDelay="60000" maximumRedeliveryDelay="1000"/></defaultEntry></redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin></plugins>`: func(m *Messaging) bool {
			return m.DefaultRedelivery.Next == time.Minute && m.DefaultRedelivery.MaxDelay == 0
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
		strings.ReplaceAll(queueBridge, "Queue", "Topic"):                                                           "bridged topic would be lost",
		`<destinationInterceptors><bean class="com.example.Copier"/></destinationInterceptors>`:                     "would receive nothing",
		inVirtualDestinations(`<bean class="com.example.Copier"/>`):                                                 "would receive nothing",
		inVirtualDestinations(`<virtualTopc name="t.>"/>`):                                                          "did you mean virtualTopic",
		`<networkConnectorURIs><value>static:(tcp://b:61616)</value></networkConnectorURIs>`:                        "<networkConnector>",
		`<destinationPolicy><policyMap><entries><policyEntry queue=">"/></entries></policyMap></destinationPolicy>`: "<policyEntries>",
		inPolicy(`<messageInterceptorStrategy><chainMessageInterceptorStrategy/></messageInterceptorStrategy>`):     "chain",
		`<plugins><destinationPathSeparatorPlugin pathSeparator=""/></plugins>`:                                     "want one character",
	} {
		_, _, err := Load(Sources{document: []byte("<broker>" + text + "</broker>"), Flags: map[string]string{"memory": "400 mb"}})
		if (err != nil) != (reason != "") || err != nil && !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: got %v, want %q", text, err, reason)
		}
	}
}

func TestVirtualDestSubsIsRefused(t *testing.T) {
	readMessaging(t, `useVirtualDestSubs="false"`, "")
	_, _, err := Load(Sources{document: []byte(`<broker useVirtualDestSubs="true"/>`)})
	if err == nil || !strings.Contains(err.Error(), "staticallyIncludedDestinations") {
		t.Errorf("got %v, want a refusal that names the alternative", err)
	}
}
