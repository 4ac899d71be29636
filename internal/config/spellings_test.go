package config

import (
	"strings"
	"testing"
)

// A setting that restricts access or prevents loss is applied or refused, however it is written.
func TestSpellingsOfProtectiveSettings(t *testing.T) {
	const (
		queueBean   = `<bean class="org.apache.activemq.command.ActiveMQQueue"><constructor-arg value="own"/></bean>`
		forceBean   = `<bean class="org.apache.activemq.plugin.ForcePersistencyModeBrokerPlugin"`
		placer      = `<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">`
		gate        = `<simpleAuthenticationPlugin id="gate" anonymousAccessAllowed="${open:true}"/>`
		useGate     = `<plugins><ref bean="gate"/></plugins>`
		openConsole = `<bean class="org.eclipse.jetty.security.ConstraintMapping"><property name="pathSpec" value="/"/><property name="constraint">` +
			`<bean class="org.eclipse.jetty.util.security.Constraint"><property name="authenticate" value="${login:false}"/></bean></property></bean>`
		consolePort = `<beans><bean class="org.apache.activemq.web.WebConsolePort"/><bean class="org.eclipse.jetty.server.Server"/></beans>`
		tlsBridge   = `<networkConnectors><networkConnector uri="static:(ssl://localhost:1)"/></networkConnectors>`
		stock       = `<property-placeholder location="file:${activemq.conf}/credentials.properties"/><import resource="conf/jetty.xml"/>`
		missing     = `<property-placeholder location="missing.properties"`
		twoFiles    = `<property-placeholder location="closed.properties"/><property-placeholder location="open.properties"`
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
	bridge := func(inside string) string {
		return `<networkConnectors><networkConnector uri="static:(tcp://localhost:1)">` + inside + `</networkConnector></networkConnectors>`
	}
	cluster := func(attrs string) string {
		return `<persistenceAdapter><replicatedLevelDB ` + attrs + `/></persistenceAdapter>`
	}
	loads := func(*Config) bool { return true }
	onePolicy := func(c *Config) bool { return len(c.Messaging.Policies.Entries) == 1 }
	permissions := func(inside string) string {
		return `<plugins><simpleAuthenticationPlugin/><authorizationPlugin><map><authorizationMap>` + inside + `</authorizationMap></map></authorizationPlugin></plugins>`
	}
	topicDLQ := inPolicy(shared(`<deadLetterQueue><topic physicalName="private"/></deadLetterQueue>`))
	ownDLQ := func(c *Config) bool { return c.Messaging.Policies.Entries[0].Policy.DeadLetter.Queue == "own" }
	closed := func(c *Config) bool {
		for _, s := range c.Report().Effective() {
			if s.Name == "login.anonymousAccessAllowed" {
				return s.Value == "false"
			}
		}
		return false
	}
	for name, c := range map[string]struct {
		prolog, beside, attrs, inside, imported, stomp, java string
		refusal                                              string
		holds                                                func(*Config) bool
	}{
		"referenced destination": {beside: `<queue id="q" physicalName="own"/>`, inside: policyEntries(`<policyEntry destination="#q"/>`),
			holds: func(c *Config) bool {
				return len(c.Messaging.Policies.Entries) == 1 && c.Messaging.Policies.Entries[0].Pattern == "own"
			}},
		"two destinations": {inside: policyEntries(`<policyEntry><destination><queue physicalName="a,b"/></destination></policyEntry>`),
			holds: func(c *Config) bool { return len(c.Messaging.Policies.Entries) == 2 }},
		"expression as pattern": {inside: policyEntries(`<policyEntry queue="#{names.orders}"/>`), refusal: "expression"},
		"list of policies":      {inside: policyEntries(`<list><policyEntry queue="q"/></list>`), holds: onePolicy},
		"alias of a strategy":   {inside: inPolicy(`<deadLetterStrategy><ref bean="alias"/></deadLetterStrategy>`), refusal: "<ref>"},
		"custom dispatch":       {inside: inPolicy(`<dispatchPolicy><bean class="com.example.Tenants"/></dispatchPolicy>`), refusal: "<bean>"},
		"harmless elements":     {inside: inPolicy(`<topicPrefetch>1</topicPrefetch><slowConsumerStrategy><bean class="com.example.Slow"/></slowConsumerStrategy>`), holds: loads},
		"discarding bean": {inside: inPolicy(`<deadLetterStrategy><bean class="org.apache.activemq.broker.region.policy.DiscardingDeadLetterStrategy"/></deadLetterStrategy>`),
			holds: func(c *Config) bool { return c.Messaging.Policies.Entries[0].Policy.DeadLetter.Kind == "discarding" }},
		"DLQ as bean":           {inside: inPolicy(shared(`<deadLetterQueue>` + queueBean + `</deadLetterQueue>`)), holds: ownDLQ},
		"startup queue as bean": {inside: `<destinations>` + queueBean + `</destinations>`, holds: func(c *Config) bool { return len(c.Messaging.Destinations) == 1 }},
		"repeated strategy":     {inside: inPolicy(expiring("5") + shared("")), holds: func(c *Config) bool { return c.Messaging.Policies.Entries[0].Policy.DeadLetter.Expiration == 0 }},
		"month":                 {inside: inPolicy(expiring("P1M")), refusal: "not a duration"},
		"thousands":             {inside: inPolicy(expiring("86,400s")), refusal: "not a duration"},
		"attribute as element":  {inside: `<plugins><forcePersistencyModeBrokerPlugin><persistenceFlag>true</persistenceFlag></forcePersistencyModeBrokerPlugin></plugins>`, refusal: "attribute"},
		"parent bean":           {inside: `<plugins>` + forceBean + ` parent="persistent"/></plugins>`, refusal: "parent"},

		"inactive profile":    {beside: `<simpleAuthenticationPlugin id="gate" anonymousAccessAllowed="false"/>`, imported: `<beans profile="dev">` + gate + `</beans>`, inside: useGate, holds: closed},
		"two configurers":     {beside: twoFiles + `/>` + gate, inside: useGate, holds: closed},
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

		"referenced list": {beside: `<list id="all"><ref bean="gate"/></list><simpleAuthenticationPlugin id="gate" anonymousAccessAllowed="false"/>`, inside: `<plugins><ref bean="all"/></plugins>`, holds: closed},
		"list of exclusions": {inside: bridge(`<excludedDestinations><list><queue physicalName="secret"/></list></excludedDestinations>`),
			holds: func(c *Config) bool { return len(c.Networks[0].Excluded) == 1 }},
		"empty list of targets":    {inside: inVirtualDestinations(`<compositeTopic name="t"><forwardTo><list/></forwardTo></compositeTopic>`), refusal: "would be lost"},
		"custom interceptor":       {inside: inPolicy(`<messageInterceptorStrategy><bean class="com.example.Check"/></messageInterceptorStrategy>`), refusal: "<bean>"},
		"list in itself":           {beside: `<list id="all"><ref bean="all"/></list>`, inside: policyEntries(`<ref bean="all"/>`), refusal: "<ref>"},
		"list in an entry":         {inside: inPolicy(`<list><destination><queue physicalName="a"/></destination></list>`), refusal: "<list>"},
		"misspelt entry":           {inside: policyEntries(`<policyEntri queue="q"/>`), refusal: "did you mean policyEntry"},
		"misspelt attribute":       {inside: inPolicy(`<deadLetterStrategy><sharedDeadLetterStrategy processNonPersistant="true"/></deadLetterStrategy>`), refusal: "did you mean"},
		"misspelt bridge":          {inside: `<networkConnectors><networkConnector uri="static:(tcp://localhost:1)" staticBrige="true"/></networkConnectors>`, refusal: "did you mean"},
		"misspelt origins":         {inside: port(`uri="ws://localhost:1?allowedOrigin=https://shop.example"`), refusal: "did you mean"},
		"misspelt tuning":          {inside: policyEntries(`<description>all</description><policyEntry queue="q" queuPrefetch="1" useCach="false" producerFlowControll="true" comment="x" owningTeam="sales"/>`), holds: onePolicy},
		"foreign strategy":         {inside: inPolicy(`<deadLetterStrategy><archive/></deadLetterStrategy>`), refusal: "<archive>"},
		"custom bridge filter":     {inside: inPolicy(`<networkBridgeFilterFactory><bean class="com.example.Tenants"/></networkBridgeFilterFactory>`), refusal: "<bean>"},
		"DLQ by name":              {inside: inPolicy(shared(`<deadLetterQueue><queue name="own"/></deadLetterQueue>`)), holds: ownDLQ},
		"idle parts of the schema": {inside: `<destinations><tempQueue/></destinations>` + bridge(`<brokerService/><excludedDestinations><queue name="q" DLQ="true"/></excludedDestinations>`), holds: loads},
		"DLQ as text":              {inside: inPolicy(shared(`<deadLetterQueue>own</deadLetterQueue>`)), refusal: "text"},
		"topic as DLQ":             {inside: topicDLQ, holds: loads},
		"private topic as DLQ":     {inside: topicDLQ + permissions(""), refusal: "ActiveMQ.DLQ"},
		"user id as element":       {inside: `<populateJMSXUserID>true</populateJMSXUserID>`, refusal: "attribute"},
		"factory bean":             {inside: `<plugins>` + forceBean + ` factory-bean="f" factory-method="persistent"/></plugins>`, refusal: "factory-bean"},
		"element in a bean":        {inside: `<plugins>` + forceBean + `><persistenceFlag>true</persistenceFlag></bean></plugins>`, refusal: "attribute"},
		"repeated users":           {inside: `<plugins><simpleAuthenticationPlugin><users><authenticationUser username="old" password="p"/></users><users/></simpleAuthenticationPlugin></plugins>`, refusal: "already"},
		"repeated permissions":     {inside: permissions(`<authorizationEntries><authorizationEntry queue=">" read="*"/></authorizationEntries><authorizationEntries/>`), refusal: "already"},

		"missing file":          {beside: missing + `/>` + gate, inside: useGate, refusal: "missing.properties"},
		"missing later file":    {beside: `<property-placeholder location="open.properties,missing.properties"/>` + gate, inside: useGate, refusal: "missing.properties"},
		"missing earlier file":  {beside: `<property-placeholder location="missing.properties,closed.properties"/>` + gate, inside: useGate, holds: closed},
		"missing import":        {beside: `<import resource="missing.xml"/>` + gate, inside: useGate, refusal: "missing.xml"},
		"missing origins":       {beside: missing + `/>`, inside: port(`uri="ws://localhost:1?allowedOrigins=${origins:*}"`), refusal: "missing.properties"},
		"missing token":         {beside: missing + `/>`, inside: `<persistenceAdapter><replicatedLevelDB securityToken="${token:}"/></persistenceAdapter>`, refusal: "missing.properties"},
		"missing console login": {beside: missing + `/>`, imported: `<beans>` + openConsole + `</beans>`, refusal: "missing.properties"},
		"console's configurer":  {imported: `<beans><property-placeholder location="closed.properties"/>` + openConsole + `</beans>`, refusal: "configurer"},
		"default console port":  {beside: missing + `/>`, imported: `<bean class="org.eclipse.jetty.server.ServerConnector"><property name="port" value="${port:1}"/></bean>`, holds: loads},
		"entity in a comment": {prolog: `<!DOCTYPE beans [<!-- <!ENTITY open "true"> --><!ENTITY open "false">]>`,
			inside: `<plugins><simpleAuthenticationPlugin anonymousAccessAllowed="&open;"/></plugins>`, holds: closed},
		"optional file":     {beside: missing + ` ignore-resource-not-found="true"/>` + gate, inside: useGate, holds: loads},
		"harmless defaults": {beside: missing + `/>`, inside: port(`uri="tcp://localhost:${port:1}?maximumConnections=${n:9}"`) + policyEntries(`<policyEntry queue="q" memoryLimit="${m:1mb}"/>`), holds: loads},
		"properties as map": {beside: placer + `<property name="properties"><map><entry key="open" value="false"/></map></property></bean>` + gate, inside: useGate, holds: closed},
		"property sources":  {beside: placer + `<property name="propertySources" ref="vault"/></bean>` + gate, inside: useGate, refusal: "propertySources"},
		"precedence in <value>": {beside: placer + `<property name="location" value="open.properties"/><property name="properties" value="open=false"/>` +
			`<property name="localOverride"><value>true</value></property></bean>` + gate, inside: useGate, holds: closed},
		"Java variable":        {java: `-Xss1m -Dopen="false"`, beside: gate, inside: useGate, refusal: "JAVA_TOOL_OPTIONS"},
		"unused Java variable": {java: "-Dfile.encoding=UTF-8 -Djavax.net.ssl.trustStore=cacerts -Djdk.tls.client.protocols=TLSv1.3", inside: bridge(""), holds: loads},

		"stock file, policy":        {beside: stock, inside: inPolicy(shared(`<deadLetterQueue><queue name="${dlq:own}"/></deadLetterQueue>`)), holds: ownDLQ},
		"stock file, bridge":        {beside: stock, inside: `<networkConnectors><networkConnector uri="static:(tcp://${peer:localhost}:1)" password="${pw:p}"/></networkConnectors>`, holds: loads},
		"stock file, console":       {beside: stock, imported: `<bean class="org.eclipse.jetty.server.ServerConnector"><property name="host" value="${host:0.0.0.0}"/></bean>`, holds: loads},
		"stock file, password":      {beside: stock, inside: user("${pw:admin}"), refusal: "credentials.properties"},
		"stock file, console login": {beside: stock, imported: openConsole, refusal: "credentials.properties"},
		"stock file and another":    {beside: missing + `/>` + stock, inside: policyEntries(`<policyEntry queue="${q:q}"/>`), refusal: "missing.properties"},
		"Java variable as default":  {java: "-Dopen=true", beside: gate, inside: useGate, holds: loads},
		"Java variable for tuning":  {java: "-Dm=2mb -Dtcp.port=2", inside: port(`uri="tcp://localhost:${tcp.port:1}"`) + policyEntries(`<policyEntry queue="q" memoryLimit="${m:1mb}"/>`), holds: loads},
		"Java variable for both":    {java: "-Dm=2", inside: user("${m:1}") + policyEntries(`<policyEntry queue="q" queuePrefetch="${m:1}"/>`), refusal: "JAVA_TOOL_OPTIONS"},
		"Java's console address":    {java: "-Djetty.host=0.0.0.0 -Djetty.port=2", imported: consolePort, holds: loads},
		"Java's private console":    {java: "-Djetty.host=127.0.0.1", imported: consolePort, refusal: "JAVA_TOOL_OPTIONS"},
		"Java's public roots":       {java: "-Djavax.net.ssl.trustStore=/jre/cacerts -Djavax.net.ssl.trustStorePassword=changeit", inside: tlsBridge, holds: loads},
		"Java's similar name":       {java: "-Djavax.net.ssl.trustStore=partner-cacerts", inside: tlsBridge, refusal: "JAVA_TOOL_OPTIONS"},
		"Java's private roots":      {java: "-Djavax.net.ssl.trustStore=partner.ts", inside: tlsBridge, refusal: "JAVA_TOOL_OPTIONS"},

		"Java's same console":      {java: "-Djetty.host=127.0.0.1", imported: strings.Replace(consolePort, "/>", `><property name="host" value="127.0.0.1"/></bean>`, 1), holds: loads},
		"Java's unused profile":    {java: "-Dspring.profiles.active=prod", beside: `<beans/>`, holds: loads},
		"conflict in tuning":       {beside: twoFiles + `/>`, inside: policyEntries(`<policyEntry queue="q" producerFlowControl="${open}"/>`), holds: loads},
		"conflict in a port":       {beside: placer + `<property name="properties" value="port=1"/></bean>` + placer + `<property name="properties" value="port=2"/></bean>`, inside: port(`uri="tcp://localhost:${port}"`), holds: loads},
		"configurer with options":  {imported: `<beans>` + placer + `<property name="ignoreUnresolvablePlaceholders" value="true"/></bean>` + openConsole + `</beans>`, holds: loads},
		"wildcard for routes":      {beside: `<import resource="m*.xml"/>` + gate, imported: `<beans><camelContext/></beans>`, inside: useGate, holds: loads},
		"wildcard for a plugin":    {beside: `<import resource="m*.xml"/>`, imported: `<beans>` + gate + `</beans>`, refusal: "wildcard"},
		"missing durable timeout":  {beside: missing + `/>`, attrs: `offlineDurableSubscriberTimeout="${t:1000}"`, refusal: "missing.properties"},
		"no durable timeout":       {beside: missing + `/>`, attrs: `offlineDurableSubscriberTimeout="${t:-1}"`, holds: loads},
		"permissions on a wrapper": {inside: permissions(`<tempDestinationAuthorizationEntry read="admins" write="admins" admin="admins"/>`), refusal: "inner"},
		"revocations on a wrapper": {inside: `<sslContext crlPath="revoked.crl"><sslContext/></sslContext>`, refusal: "inner"},

		"missing replicas":              {beside: missing + `/>`, inside: cluster(`replicas="${n:1}"`), refusal: "missing.properties"},
		"missing peers":                 {beside: missing + `/>`, inside: cluster(`peers="${peers:localhost:1}"`), refusal: "missing.properties"},
		"missing directory":             {beside: missing + `/>`, inside: cluster(`directory="${dir:tmp}"`), refusal: "missing.properties"},
		"overridden directory":          {beside: missing + `/>`, attrs: `dataDirectory="${dir:tmp}"`, inside: cluster(`directory="${activemq.data}/db"`), holds: loads},
		"missing host":                  {beside: missing + `/>`, inside: port(`uri="tcp://${host:0.0.0.0}:1"`), refusal: "missing.properties"},
		"missing URI":                   {beside: missing + `/>`, inside: port(`uri="${uri:tcp://0.0.0.0:1}"`), refusal: "missing.properties"},
		"missing local host":            {beside: missing + `/>`, inside: port(`uri="tcp://${host:localhost}:1"`), holds: loads},
		"missing port":                  {beside: missing + `/>`, inside: port(`uri="tcp://0.0.0.0:${port:1}?maximumConnections=${n:9}"`), holds: loads},
		"missing remote broker":         {beside: missing + `/>`, inside: strings.Replace(bridge(""), "localhost", "${peer:localhost}", 1), refusal: "missing.properties"},
		"missing bridge URIs":           {beside: missing + `/>`, attrs: `networkConnectorURIs="${uris:}"`, refusal: "missing.properties"},
		"missing pattern":               {beside: missing + `/>`, inside: policyEntries(`<policyEntry><destination><queue physicalName="${q:>}"/></destination></policyEntry>`), refusal: "missing.properties"},
		"missing in expression":         {beside: `<properties id="p" location="missing.properties"/>`, inside: user("#{p['pw'] ?: 'admin'}"), refusal: "missing.properties"},
		"broken optional file":          {beside: `<property-placeholder location="jetty.xml" ignore-resource-not-found="true"/>` + gate, inside: useGate, refusal: "jetty.xml"},
		"unnamed optional file":         {beside: `<property-placeholder location="file:${override:}" ignore-resource-not-found="true"/>` + gate, inside: useGate, holds: loads},
		"only the console's configurer": {beside: gate, inside: useGate, imported: strings.Replace(consolePort, "/>", `/><property-placeholder location="closed.properties"/>`, 1), refusal: "configurer"},
		"stock file, cluster":           {beside: stock, inside: cluster(`replicas="${n:3}"`) + port(`uri="tcp://${host:0.0.0.0}:1"`), holds: loads},
		"Java's secure ZooKeeper":       {java: "-Dzookeeper.client.secure=true", inside: cluster(""), refusal: "JAVA_TOOL_OPTIONS"},
		"Java's plain ZooKeeper":        {java: "-Dzookeeper.client.secure=false", inside: cluster(""), holds: loads},
		"Java's ZooKeeper roots":        {java: "-Dzookeeper.ssl.trustStore.location=own.ts", inside: cluster(`zkSecure="true"`), refusal: "JAVA_TOOL_OPTIONS"},
		"Java's TLS versions":           {java: "-Djdk.tls.client.protocols=TLSv1.2", inside: tlsBridge, holds: loads},

		"MQTT system topic":        {inside: `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><virtualTopic name="$SYS.>"/></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`, holds: loads},
		"placeholder after $SYS":   {inside: `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><virtualTopic name="$SYS.$SITE.>"/></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`, refusal: "contains $SITE"},
		"invalid origins":          {inside: port(`uri="ws://localhost:1?allowedOrigins=$SHOP"`), refusal: "not replaced"},
		"client auth as attribute": {inside: port(`uri="ssl://localhost:1" needClientAuth="true"`), refusal: "security setting"},
		"yes in a flag":            {stomp: "stomp+ssl://localhost:1?needClientAuth=yes", refusal: "option needClientAuth"},
		"client auth in a flag":    {stomp: "stomp+ssl://localhost:1?needClientAuth=true", refusal: "option needClientAuth"},

		"TLS version in a flag":    {stomp: "stomp+ssl://localhost:1?transport.enabledProtocols=TLSv1.3", refusal: "option transport.enabledProtocols"},
		"cipher suite in a flag":   {stomp: "stomp+ssl://localhost:1?transport.enabledCipherSuites=TLS_AES_128_GCM_SHA256", refusal: "option transport.enabledCipherSuites"},
		"after a list in a flag":   {stomp: "stomp+ssl://localhost:1?enabledProtocols=TLSv1.2,TLSv1.3&needClientAuth=true", refusal: "option needClientAuth"},
		"semicolon in a flag":      {stomp: "stomp+ssl://localhost:1?soTimeout=1;needClientAuth=true", refusal: "needClientAuth=true"},
		"question mark in a flag":  {stomp: "stomp+ssl://localhost:1?soTimeout=1?needClientAuth=true", refusal: "needClientAuth=true"},
		"no restriction in a flag": {stomp: "stomp://localhost:1?needClientAuth=false&soTimeout=1", holds: func(c *Config) bool { return c.Transports[0].Bind == "localhost:1" }},
		"all versions in a flag":   {stomp: "stomp://localhost:1?transport.enabledProtocols=TLSv1.2,TLSv1.3", holds: func(c *Config) bool { return c.Transports[0].Bind == "localhost:1" }},
		"yes inside a value":       {inside: port(`uri="ssl://localhost:1?soTimeout=1;needClientAuth=yes"`), refusal: "part of this value"},
		"version inside a value":   {inside: port(`uri="ssl://localhost:1?soTimeout=1?transport.enabledProtocols=TLSv1.3"`), refusal: "part of this value"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.imported != "" {
				c.beside += `<import resource="more.xml"/>`
			}
			write(t, map[string]string{
				"a.xml":    c.prolog + `<beans>` + c.beside + `<broker id="broker" ` + c.attrs + `>` + c.inside + `</broker></beans>`,
				"more.xml": c.imported, "jetty.xml": "<beans>", "closed.properties": "open=false", "open.properties": "open=true",
			})
			cfg, _, err := Load(Sources{File: "a.xml", Environ: []string{"QUORATE_DATA=data", "QUORATE_STOMP=" + c.stomp, "JAVA_TOOL_OPTIONS=" + c.java}})
			switch {
			case (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal):
				t.Errorf("got %v, want the refusal %q", err, c.refusal)
			case err == nil && !c.holds(cfg):
				t.Error("the setting has another effect")
			}
		})
	}
}
