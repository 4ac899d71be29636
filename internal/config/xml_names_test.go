package config

import (
	"strings"
	"testing"
)

// reportOf loads a document and returns the report as text.
func reportOf(t *testing.T, doc string) (*Config, string) {
	t.Helper()
	cfg, report, err := Load(Sources{document: []byte(doc), Flags: map[string]string{"memory": "400 mb"}})
	var b strings.Builder
	for _, f := range report.Findings {
		b.WriteString(report.Text(f) + "\n")
	}
	if err != nil && len(report.Refused()) == 0 {
		b.WriteString(err.Error())
	}
	return cfg, b.String()
}

// A setting that may affect security or the location of the store is never ignored, wherever it
// appears.
func TestCriticalNamesAreNotIgnored(t *testing.T) {
	for inside, want := range map[string]string{
		`<broker><plugins><bean class="org.example.Login"/></plugins></broker>`:                  `this plugin may be a security setting`,
		`<broker><plugins><ref bean="nowhere"/></plugins></broker>`:                              `not defined, and it may be a security setting`,
		`<broker><Plugins><JaasAuthenticationPlugin/></Plugins></broker>`:                        `cannot load the login modules`,
		`<broker><plugins><ref bean="gate"/></plugins></broker><authorizationPlugin id="gate"/>`: `authorization requires a login plugin`,
		`<broker plugins="#gate"/>`:               `write <plugins> as an element`,
		`<broker><authorizationPlugin/></broker>`: `it belongs in <plugins>`,
		`<broker><persistenceAdapter><authorizationPlugin/></persistenceAdapter></broker>`:                                                                    `unknown persistence adapter`,
		`<broker><transportConnectors><authorizationPlugin/></transportConnectors></broker>`:                                                                  `it belongs in <plugins>`,
		`<broker messageAuthorizationPolicy="#who"/>`:                                                                                                         `this security setting is not supported`,
		`<broker><transportConnectors><transportConnector uri="stomp://:1" messageAuthorizationPolicy="#who"/></transportConnectors></broker>`:                `this security setting is not supported`,
		`<broker><transportConnectors><transportConnector uri="stomp://:1"><messageAuthorizationPolicy/></transportConnector></transportConnectors></broker>`: `this security setting is not supported`,

		`<broker persistenceAdapter="#db"/><jdbcPersistenceAdapter id="db"/>`: `database stores are not supported`,
		`<broker persistenceAdapter="#db"/>`:                                  `write <persistenceAdapter> as an element`,
		`<broker persistenceFactory="#db"/>`:                                  `the referenced bean is not defined`,
		`<broker><kahaDB directory="x"/></broker>`:                            `it belongs in <persistenceAdapter>`,
		`<broker><ReplicatedLevelDB/></broker>`:                               `it belongs in <persistenceAdapter>`,
		`<broker><persistenceAdapter><kahaDB/></persistenceAdapter><persistenceAdapter><levelDB/></persistenceAdapter></broker>`: `a second persistence adapter`,
		`<broker><persistenceAdapter><kahaDB dir="x"/></persistenceAdapter></broker>`:                                            `did you mean directory?`,
		`<broker><persistenceAdapter><levelDB dataDirectory="x"/></persistenceAdapter></broker>`:                                 `did you mean directory?`,
		`<broker dataDir="x"/>`: `did you mean dataDirectory?`,
		`<broker name="x"/>`:    `did you mean brokerName?`,
		`<broker><persistenceAdapter><replicatedLevelDB nodes="a,b,c"/></persistenceAdapter></broker>`: `it may be needed to form the cluster`,
		`<broker brokerName="a" BrokerName="b"/>`:                                                      `the same as brokerName`,
		`<broker brokerName="a" brokerName="b"/>`:                                                      `the same as brokerName`,

		`<broker><destinationPolicy><policyMap><policyEntries><policyEntry name="a" queuePrefetch="1"/></policyEntries></policyMap></destinationPolicy></broker>`:      `set queue or topic`,
		`<broker><destinationPolicy><policyMap><policyEntries><policyEntry queueName="a" queuePrefetch="1"/></policyEntries></policyMap></destinationPolicy></broker>`: `set queue or topic`,
		`<broker><destinationPolicy><policyMap><policyEntries><policyEntry><queue>a</queue></policyEntry></policyEntries></policyMap></destinationPolicy></broker>`:    `it is not allowed in <policyEntry>`,
		`<broker><destinationPolicy><policyMap><policyEntry queue="a"/></policyMap></destinationPolicy></broker>`:                                                      `it belongs in <policyEntries>`,
		`<broker><plugins><forcePersistencyModeBrokerPlugin persistent="true"/></plugins></broker>`:                                                                    `makes every message non-persistent`,
		`<broker><plugins><discardingDLQBrokerPlugin only="a"/></plugins></broker>`:                                                                                    `discards all dead-lettered messages`,
		`<broker><systemUsage><systemUsage><storeUsage><storeUsage size="1 gb"/></storeUsage></systemUsage></systemUsage></broker>`:                                    `set limit`,
	} {
		if _, got := reportOf(t, "<beans>"+inside+"</beans>"); !strings.Contains(got, "refused: ") || !strings.Contains(got, want) {
			t.Errorf("%s\ngot  %s\nwant it refused: %s", inside, got, want)
		}
	}
}

// Element and attribute names are case-insensitive.
func TestNamesAreCaseInsensitive(t *testing.T) {
	cfg, report := reportOf(t, `<Beans><Broker BROKERNAME="b" persistenceAdapter="#store">
		<Plugins><forcePersistencyModeBrokerPlugin persistenceflag="true"/></Plugins>
		<destinationPolicy><policyMap>
			<defaultentry><PolicyEntry QueuePrefetch="3"/></defaultentry>
			<policyEntries><policyentry Queue="telemetry.>" maxqueuemessages="2"/></policyEntries>
		</policyMap></destinationPolicy>
		<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
			<compositeQueue Name="in" ForwardOnly="false"><forwardTo><filteredDestination Queue="eu" Selector="a = 1"/></forwardTo></compositeQueue>
		</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>
		<systemUsage><systemusage><storeusage><storeUsage Limit="1 gb"/></storeusage></systemusage></systemUsage>
		<transportConnectors><transportConnector URI="stomp://:1"/></transportConnectors>
	</Broker><kahadb id="store" Directory="/d"/></Beans>`)
	if cfg == nil {
		t.Fatal(report)
	}
	m := cfg.Messaging
	if cfg.BrokerName != "b" || cfg.Store.Dir != "/d" || cfg.Usage.Store != gib || m.Force != "persistent" || len(cfg.Transports) != 1 {
		t.Errorf("got %+v", cfg)
	}
	if len(m.Policies.Entries) != 1 || m.Policies.Entries[0].Pattern != "telemetry.>" || m.Policies.Entries[0].Policy.QueueMessages != 2 || m.Policies.Default.Policy.QueuePrefetch != 3 {
		t.Errorf("policies %+v, default %+v", m.Policies.Entries, m.Policies.Default)
	}
	if c := m.Virtual.Composites; len(c) != 1 || c[0].ForwardOnly || len(c[0].Forward) != 1 || c[0].Forward[0].Selector != "a = 1" {
		t.Errorf("composites %+v", c)
	}
}

// A bean of an ActiveMQ class is equivalent to the element for that class.
func TestBeansOfKnownClasses(t *testing.T) {
	cfg, report := reportOf(t, `<beans>
		<bean id="store" class="org.apache.activemq.store.kahadb.KahaDBStore"><property name="directory" value="/d"/></bean>
		<broker persistenceAdapter="#store"><plugins>
			<bean class="org.apache.activemq.plugin.StatisticsBrokerPlugin"/>
			<bean class="org.apache.activemq.plugin.ForcePersistencyModeBrokerPlugin"><property name="persistenceFlag" value="true"/></bean>
		</plugins></broker></beans>`)
	if cfg == nil || cfg.Store.Dir != "/d" || cfg.Messaging.Force != "persistent" {
		t.Errorf("got %+v: %s", cfg, report)
	}
}

// TestPropertiesOfBeans covers Spring's different notations for a property.
func TestPropertiesOfBeans(t *testing.T) {
	for name, store := range map[string]string{
		"value": `><property name="directory"><value>/d</value></property></bean>`,
		"short": ` p:directory="/d"/>`,
	} {
		cfg, report := reportOf(t, `<beans xmlns:p="http://www.springframework.org/schema/p">
			<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer" p:properties-ref="own"/>
			<bean id="own" class="java.util.Properties"><prop key="name">b</prop></bean>
			<bean id="users" class="org.apache.activemq.security.SimpleAuthenticationPlugin"><property name="users"><list>
				<bean class="org.apache.activemq.security.AuthenticationUser" p:username="ann" p:password="secret"/></list></property></bean>
			<broker brokerName="${name}"><persistenceAdapter><bean class="org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter"`+store+`</persistenceAdapter>
			<plugins><ref bean="users"/><bean class="org.apache.activemq.broker.util.RedeliveryPlugin"><property name="redeliveryPolicyMap">
				<bean class="org.apache.activemq.broker.region.policy.RedeliveryPolicyMap"><property name="defaultEntry">
				<bean class="org.apache.activemq.RedeliveryPolicy" p:maximumRedeliveries="4"/></property></bean></property></bean></plugins></broker></beans>`)
		if cfg == nil {
			t.Errorf("%s: %s", name, report)
			continue
		}
		if r := cfg.Messaging.Policies.DefaultRedelivery; cfg.BrokerName != "b" || cfg.Store.Dir != "/d" || r == nil || r.Max != 4 || cfg.Access.Login.Find("ann") == nil {
			t.Errorf("%s: got %+v: %s", name, cfg, report)
		}
	}
}

// The loader refuses beans that refer to each other.
func TestCircularBeanReferences(t *testing.T) {
	_, report := reportOf(t, `<beans><broker destinationPolicy="#a"/>
		<policyMap id="a" policyEntries="#b" defaultEntry="#b"/><policyEntry id="b" deadLetterStrategy="#a" slowConsumerStrategy="#b" queue="q"/></beans>`)
	if !strings.Contains(report, "refused") {
		t.Error(report)
	}
}
