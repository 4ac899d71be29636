package config

import (
	"strings"
	"testing"
)

// A setting that restricts access or prevents loss is applied or refused, however it is written.
func TestSpellingsOfProtectiveSettings(t *testing.T) {
	const (
		queueBean = `<bean class="org.apache.activemq.command.ActiveMQQueue"><constructor-arg value="own"/></bean>`
		forceBean = `<bean class="org.apache.activemq.plugin.ForcePersistencyModeBrokerPlugin"`
		placer    = `<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">`
		gate      = `<simpleAuthenticationPlugin id="gate" anonymousAccessAllowed="${open:true}"/>`
		useGate   = `<plugins><ref bean="gate"/></plugins>`
		twoFiles  = `<property-placeholder location="closed.properties"/><property-placeholder location="open.properties"`
	)
	shared := func(inside string) string {
		return `<deadLetterStrategy><sharedDeadLetterStrategy>` + inside + `</sharedDeadLetterStrategy></deadLetterStrategy>`
	}
	expiring := func(after string) string {
		return `<deadLetterStrategy><sharedDeadLetterStrategy expiration="` + after + `"/></deadLetterStrategy>`
	}
	user := func(password string) string {
		return `<plugins><simpleAuthenticationPlugin><users><authenticationUser username="u" password="` + password + `"/></users></simpleAuthenticationPlugin></plugins>`
	}
	port := func(attrs string) string {
		return `<transportConnectors><transportConnector ` + attrs + `/></transportConnectors>`
	}
	loads := func(*Config) bool { return true }
	ownDLQ := func(c *Config) bool { return c.Messaging.Policies[0].DeadLetter.Queue == "own" }
	closed := func(c *Config) bool {
		for _, s := range c.Report().Effective() {
			if s.Name == "login.anonymousAccessAllowed" {
				return s.Value == "false"
			}
		}
		return false
	}
	for name, c := range map[string]struct {
		beside, inside, imported, stomp string
		refusal                         string
		holds                           func(*Config) bool
	}{
		"referenced destination": {beside: `<queue id="q" physicalName="own"/>`, inside: policyEntries(`<policyEntry destination="#q"/>`),
			holds: func(c *Config) bool {
				return len(c.Messaging.Policies) == 1 && c.Messaging.Policies[0].Pattern == "own"
			}},
		"two destinations": {inside: policyEntries(`<policyEntry><destination><queue physicalName="a,b"/></destination></policyEntry>`),
			holds: func(c *Config) bool { return len(c.Messaging.Policies) == 2 }},
		"expression as pattern": {inside: policyEntries(`<policyEntry queue="#{names.orders}"/>`), refusal: "expression"},
		"list of policies":      {inside: policyEntries(`<list><policyEntry queue="q"/></list>`), refusal: "<list>"},
		"alias of a strategy":   {inside: inPolicy(`<deadLetterStrategy><ref bean="alias"/></deadLetterStrategy>`), refusal: "<ref>"},
		"custom dispatch":       {inside: inPolicy(`<dispatchPolicy><bean class="com.example.Tenants"/></dispatchPolicy>`), refusal: "<bean>"},
		"harmless elements":     {inside: inPolicy(`<topicPrefetch>1</topicPrefetch><slowConsumerStrategy><bean class="com.example.Slow"/></slowConsumerStrategy>`), holds: loads},
		"discarding bean": {inside: inPolicy(`<deadLetterStrategy><bean class="org.apache.activemq.broker.region.policy.DiscardingDeadLetterStrategy"/></deadLetterStrategy>`),
			holds: func(c *Config) bool { return c.Messaging.Policies[0].DeadLetter.Kind == "discarding" }},
		"DLQ as bean":           {inside: inPolicy(shared(`<deadLetterQueue>` + queueBean + `</deadLetterQueue>`)), holds: ownDLQ},
		"startup queue as bean": {inside: `<destinations>` + queueBean + `</destinations>`, holds: func(c *Config) bool { return len(c.Messaging.Destinations) == 1 }},
		"repeated strategy":     {inside: inPolicy(expiring("5") + shared("")), holds: func(c *Config) bool { return c.Messaging.Policies[0].DeadLetter.Expiration == 0 }},
		"month":                 {inside: inPolicy(expiring("P1M")), refusal: "not a duration"},
		"thousands":             {inside: inPolicy(expiring("86,400s")), refusal: "not a duration"},
		"attribute as element":  {inside: `<plugins><forcePersistencyModeBrokerPlugin><persistenceFlag>true</persistenceFlag></forcePersistencyModeBrokerPlugin></plugins>`, refusal: "attribute"},
		"parent bean":           {inside: `<plugins>` + forceBean + ` parent="persistent"/></plugins>`, refusal: "parent"},

		"inactive profile":    {beside: `<simpleAuthenticationPlugin id="gate" anonymousAccessAllowed="false"/>`, imported: `<beans profile="dev">` + gate + `</beans>`, inside: useGate, holds: closed},
		"two configurers":     {beside: twoFiles + `/>` + gate, inside: useGate, refusal: "${open}"},
		"ordered configurers": {beside: twoFiles + ` order="1"/>` + gate, inside: useGate, holds: loads},
		"unused conflict":     {beside: twoFiles + `/>`, holds: loads},
		"inline properties":   {beside: placer + `<property name="properties" value="open=false"/></bean>` + gate, inside: useGate, holds: closed},
		"wildcard location":   {beside: `<property-placeholder location="file:c*.properties"/>` + gate, inside: useGate, refusal: "wildcard"},
		"wildcard import":     {beside: `<import resource="jetty*.xml"/>`, refusal: "wildcard"},
		"class path import":   {beside: `<import resource="classpath*:jetty.xml"/>`, refusal: "EOF"},
		"nested import":       {imported: `<beans><import resource="jetty.xml"/></beans>`, refusal: "EOF"},
		"broken console file": {imported: `<beans><bean class="org.eclipse.jetty.server.Server">`, refusal: "EOF"},
		"override element":    {beside: `<property-override location="closed.properties"/>`, refusal: "overrides"},
		"imported override":   {imported: `<beans><bean class="org.springframework.beans.factory.config.PropertyOverrideConfigurer"/></beans>`, refusal: "overrides"},
		"invoked setter": {beside: `<bean class="org.springframework.beans.factory.config.MethodInvokingFactoryBean"><property name="targetObject" ref="broker"/>` +
			`<property name="targetMethod" value="setPlugins"/><property name="arguments" ref="gate"/></bean>` + gate, refusal: "overrides"},
		"condition":           {inside: `<plugins><simpleAuthenticationPlugin anonymousAccessAllowed="#{'TRUE' ? 'false' : 'true'}"/></plugins>`, holds: closed},
		"referenced password": {beside: `<bean id="pw" class="java.lang.String"/>`, inside: user("#pw"), refusal: "another bean"},
		"password with #":     {inside: user("#pw"), holds: loads},

		"invalid origins":          {inside: port(`uri="ws://localhost:1?allowedOrigins=$SHOP"`), refusal: "not replaced"},
		"client auth as attribute": {inside: port(`uri="ssl://localhost:1" needClientAuth="true"`), refusal: "security setting"},
		"client auth in a flag":    {stomp: "stomp+ssl://localhost:1?needClientAuth=true", refusal: "option needClientAuth"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.imported != "" {
				c.beside += `<import resource="more.xml"/>`
			}
			write(t, map[string]string{
				"a.xml":    `<beans>` + c.beside + `<broker id="broker">` + c.inside + `</broker></beans>`,
				"more.xml": c.imported, "jetty.xml": "<beans>", "closed.properties": "open=false", "open.properties": "open=true",
			})
			cfg, _, err := Load(Sources{File: "a.xml", Environ: []string{"QUORATE_STOMP=" + c.stomp}})
			switch {
			case (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal):
				t.Errorf("got %v, want the refusal %q", err, c.refusal)
			case err == nil && !c.holds(cfg):
				t.Error("the setting has another effect")
			}
		})
	}
}
