package config

import (
	"slices"
	"strings"
	"testing"
)

// Each refused construct makes ActiveMQ require a login or select a directory that the loader would not.
func TestSpringConstructsFailClosed(t *testing.T) {
	gate := func(open string) string {
		return `<simpleAuthenticationPlugin id="gate" anonymousAccessAllowed="` + open + `"/>`
	}
	spring := func(class string) func(attrs, inside string) string {
		return func(attrs, inside string) string {
			return `<bean class="org.springframework.beans.factory.config.` + class + `" ` + attrs + `>` + inside + `</bean>`
		}
	}
	placer, invoke := spring("PropertyPlaceholderConfigurer"), spring("MethodInvokingFactoryBean")
	property := func(name, inside string) string { return `<property name="` + name + `">` + inside + `</property>` }
	const (
		plugin    = `<bean class="org.apache.activemq.security.SimpleAuthenticationPlugin" `
		closeGate = ` p:targetMethod="setAnonymousAccessAllowed" p:arguments="false"`
		layered   = `<properties id="l" location="closed.properties"><prop key="open">true</prop></properties>`
		twice     = "also defined"
		differs   = "another value"
		closed    = "no refusal, and a login is required"
	)
	open, byDefault := gate("true"), gate("${open:true}")
	console := jettyBean("c", "util.security.Constraint", "roles", "user,admin") + jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "/")
	javaValues, javaMode := property("properties", `<bean class="java.lang.System" factory-method="getenv"/>`), property("systemPropertiesMode", `<constant/>`)
	const encryptor = `<bean id="e" class="org.jasypt.encryption.pbe.StandardPBEStringEncryptor"/>`
	setProperty := func(name string) string {
		return `<bean class="java.lang.System" factory-method="setProperty"><constructor-arg value="` + name + `"/><constructor-arg value="false"/></bean>`
	}
	const onlyAdmins = `p:targetObject-ref="c" p:targetMethod="setRoles" p:arguments="admin"`
	for name, c := range map[string]struct{ beans, imported, refusal string }{
		"name":                 {open, plugin + `name="gate"/>`, twice},
		"second name":          {open, plugin + `id="x" name="y,gate"/>`, twice},
		"earlier alias":        {`<alias name="x" alias="${n:gate}"/>` + open, plugin + `id="x"/>`, twice},
		"replaced broker":      {open, `<bean id="broker" class="org.apache.activemq.broker.BrokerService"/>`, twice},
		"alias for Jetty":      {open + `<alias name="strict" alias="c"/>`, console, twice},
		"name in Jetty":        {open, console + `<bean id="x" name="c" class="org.eclipse.jetty.util.security.Constraint"/>`, twice},
		"unread import":        {open + `<import resource="jar:file:a.jar!/b.xml"/>`, "", "may replace"},
		"profile expression":   {open + `<beans profile="!(dev)"/>`, "", "list the names"},
		"inner element":        {open, `<list>` + gate("false") + `</list>`, twice},
		"null value":           {gate("${open}"), placer(`p:location="open.properties" p:nullValue="true"`, ""), differs},
		"variable as property": {gate("#{systemProperties['YES'] ?: 'false'}"), "", "does not see"},
		"autowired store":      {open, `<beans default-autowire="byName"><bean id="store" class="org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter"/></beans>`, "autowire"},
		"same id":              {open, gate("false"), ""},
		"unused names":         {open + `<alias name="gate" alias="other"/><bean id="x"/>`, `<bean name="x"/>`, ""},
		"call by expression":   {open + invoke(`p:targetObject="#{gate}"`+closeGate, ""), "", "overrides"},
		"call by alias":        {open + `<alias name="gate" alias="x"/>`, `<list>` + invoke(`p:targetObject-ref="x"`+closeGate, "") + `</list>`, "overrides"},
		"call by path":         {open, invoke(closeGate, property("targetObject", `<property-path path="broker.plugins[0]"/>`)), "overrides"},
		"call in expression":   {open, `<list><value>#{gate.setAnonymousAccessAllowed(false)}</value></list>`, "overrides"},
		"call on Jetty":        {open + invoke(onlyAdmins, ""), console, "overrides"},
		"second Jetty list":    {open, console + invoke(onlyAdmins, ""), "once"},
		"lazy Jetty call":      {open, console + invoke(`lazy-init="true" p:targetObject-ref="c" p:targetMethod="setAuthenticate" p:arguments="false"`, ""), "lazy-init"},
		"system property":      {open + invoke(`p:staticMethod="java.lang.System.setProperty" p:arguments="jolokia.conf,file:strict.xml"`, ""), console, "ACTIVEMQ_OPTS"},
		"harmless calls":       {open + invoke(`p:targetObject-ref="broker" p:targetMethod="start"`, ""), invoke(`depends-on="broker" p:targetObject="#{@systemProperties}" p:targetMethod="putAll" p:arguments-ref="l"`, "") + layered, ""},
		"factory method":       {open + `<bean factory-bean="broker" factory-method="removeConnector"/>`, "", "overrides"},
		"property of a result": {open + `<list id="l"><ref bean="gate"/></list><bean factory-bean="l" factory-method="get" p:anonymousAccessAllowed="false"/>`, "", "overrides"},
		"nested property":      {open + `<bean class="x.Holder" p:gate-ref="gate" p:gate.anonymousAccessAllowed="false"/>`, "", "overrides"},
		"nested elsewhere":     {open + `<bean class="x.Holder" p:gate-ref="gate" p:pool.size="1"/>`, "", ""},
		"call from Jetty":      {open, console + `<list><value>#{gate.setAnonymousAccessAllowed(false)}</value></list>`, "overrides"},
		"property by factory":  {open + setProperty("jolokia.conf"), console, "ACTIVEMQ_OPTS"},
		"late property":        {setProperty("open") + gate("#{systemProperties['open'] ?: 'true'}"), "", "ACTIVEMQ_OPTS"},
		"late console host":    {open + setProperty("h"), jettyBean("p", "server.ServerConnector", "host", "#{systemProperties['h']}"), "ACTIVEMQ_OPTS"},
		"other property":       {gate("#{systemProperties['open'] ?: 'true'}"), console + setProperty("opened"), ""},
		"broker as argument":   {open + invoke(`p:targetObject="#{@systemProperties}" p:targetMethod="put" p:arguments="n,#{broker.brokerName}"`, ""), "", ""},
		"not a setter":         {open + invoke(`p:targetObject-ref="x" p:targetMethod="setup"`, ""), `<bean id="x" class="x.Monitor" p:broker-ref="broker"/>`, ""},
		"ignored setting":      {open + invoke(`p:targetObject-ref="broker" p:targetMethod="setUseJmx" p:arguments="false"`, ""), "", ""},
		"harmless parent":      {byDefault + placer(`id="c" abstract="true" p:order="1"`, ""), placer(`parent="c" dependency-check="none" p:location="open.properties"`, ""), ""},
		"inherited file":       {byDefault + `<bean id="c" abstract="true" p:location="closed.properties"/>`, placer(`parent="c"`, ""), closed},
		"inherited syntax":     {byDefault + `<bean id="c" abstract="true" p:valueSeparator="?"/>`, placer(`parent="c"`, ""), "custom placeholder syntax"},
		"grandparent":          {byDefault + placer(`id="c" abstract="true"`, ""), `<bean id="d" parent="c" abstract="true"/><bean parent="d" p:location="closed.properties"/>`, closed},
		"parent by name":       {byDefault + placer(`name="c" abstract="true"`, ""), `<bean parent="c" p:location="closed.properties"/>`, differs},
		"own parent":           {byDefault, placer(`id="c" parent="c"`, ""), differs},
		"standard separator":   {byDefault, `<property-placeholder value-separator=":"/>`, ""},
		"unused separator":     {gate("${open}"), `<property-placeholder location="open.properties" value-separator="?"/>`, ""},
		"other separator":      {byDefault, `<property-placeholder value-separator="?"/>`, differs},
		"second configurer":    {gate("${open:false}") + placer("", ""), placer(`p:location="open.properties"`, ""), closed},
		"without a default":    {gate("${open}") + placer("", ""), placer(`p:location="open.properties"`, ""), ""},
		"replaced configurer":  {gate("${open:false}") + placer(`id="c" p:location="open.properties"`, ""), placer(`id="c"`, ""), closed},
		"inherited class":      {byDefault + placer(`id="c" abstract="true"`, ""), `<bean parent="c" p:location="closed.properties"/>`, closed},
		"referenced files":     {byDefault + placer(`p:locations-ref="l"`, ""), `<list id="l"><value>closed.properties</value></list>`, differs},
		"inner properties":     {byDefault, placer("", property("properties", `<properties location="closed.properties"/>`)), closed},
		"inner factory":        {byDefault, placer("", property("properties", spring("PropertiesFactoryBean")(`p:location="closed.properties"`, ""))), ""},
		"file over inline":     {byDefault + placer(`p:properties-ref="l"`, ""), layered, closed},
		"in an expression":     {gate("#{l.open}"), layered, closed},
		"no variables":         {gate("${YES:false}"), `<property-placeholder system-properties-mode="NEVER"/>`, closed},
		"file over Java":       {byDefault, placer(`p:location="open.properties"`, javaValues+javaMode), ""},
		"Java over file":       {byDefault, placer(`p:location="open.properties" p:localOverride="true"`, javaValues), differs},
		"Java over default":    {byDefault, placer("", javaValues), differs},
		"variable or file":     {gate("${YES}"), placer(`p:location="closed.properties"`, javaMode), differs},
		"repeated encryptor":   {open + encryptor, console + encryptor, ""},
		"unneeded configurer":  {gate("${YES}"), placer(`parent="other"`, ""), ""},
		"not a Java property":  {gate("#{systemProperties['open'] ?: 'false'}"), placer(`p:location="open.properties"`, ""), "does not see"},
		"directory as bean":    {open, `<bean id="store" class="org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter">` + property("directory", `<bean class="java.io.File"/>`) + `</bean>`, "selects the store"},
	} {
		t.Run(name, func(t *testing.T) {
			const beans = `<beans xmlns:p="` + shortProperties + `">`
			write(t, map[string]string{
				"a.xml": beans + `<broker id="broker" plugins="#gate" persistenceAdapter="#store"/><kahaDB id="store" directory="${activemq.data}/db"/>` + c.beans + `<import resource="b.xml"/></beans>`,
				"b.xml": beans + c.imported + `</beans>`, "closed.properties": "open=false\nYES=false", "open.properties": "open=true",
			})
			cfg, _, err := Load(Sources{File: "a.xml", Environ: []string{"YES=true"}})
			if c.refusal == closed {
				if err != nil || cfg.Access.Open() {
					t.Errorf("no login is required, or the file is refused: %v", err)
				}
			} else if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("got %v, want the refusal %q", err, c.refusal)
			}
		})
	}
}

func TestInnerJettyBeanReplacesNothing(t *testing.T) {
	login := func(on string) string {
		return jettyBean("c", "util.security.Constraint", "roles", "admin", "authenticate", on)
	}
	cfg, _, err := loadConsole(t, login("true")+jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "/")+`<list>`+login("false")+`</list>`, nil)
	if err != nil || cfg.Console.Policy.Require("GET", "/admin/").Open {
		t.Errorf("the console needs no login: %v", err)
	}
}

func TestJavaBeanWithTheBrokerIsReported(t *testing.T) {
	for inside, want := range map[string]bool{`<constructor-arg ref="broker"/>`: true, "": false} {
		write(t, map[string]string{"a.xml": `<beans><broker id="broker"/><import resource="b.xml"/></beans>`, "b.xml": `<bean class="x.Setup" depends-on="broker">` + inside + `</bean>`})
		_, report, err := Load(Sources{File: "a.xml"})
		if got := slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.Warning && strings.Contains(f.What, "x.Setup") }); err != nil || got != want {
			t.Errorf("%q: warning %v, error %v", inside, got, err)
		}
	}
}
