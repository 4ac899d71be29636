package config

import (
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/testkit/ca"
)

// jettyBean returns a bean of a class below org.eclipse.jetty. The pairs are its properties.
func jettyBean(id, class string, pairs ...string) string {
	text := fmt.Sprintf(`<bean id=%q class="org.eclipse.jetty.%s">`, id, class)
	for pair := range slices.Chunk(pairs, 2) {
		if ref, ok := strings.CutPrefix(pair[1], "@"); ok {
			text += fmt.Sprintf(`<property name=%q ref=%q/>`, pair[0], ref)
		} else {
			text += fmt.Sprintf(`<property name=%q value=%q/>`, pair[0], pair[1])
		}
	}
	return text + "</bean>"
}

// loadConsole loads a configuration that imports conf/jetty.xml with the beans. More files may replace those.
func loadConsole(t *testing.T, beans string, more map[string]string) (*Config, *Report, error) {
	t.Helper()
	files := map[string]string{
		"conf/activemq.xml": `<beans><broker brokerName="b"/><import resource="jetty.xml"/></beans>`,
		"conf/jetty.xml":    "<beans>" + beans + "</beans>",
	}
	maps.Copy(files, more)
	write(t, files)
	return Load(Sources{File: "conf/activemq.xml"})
}

// serverFiles returns the layout of ActiveMQ 6.3 with one file of Jetty.
func serverFiles(properties, configure string) map[string]string {
	return map[string]string{
		"conf/jetty.xml":               `<beans><bean class="org.apache.activemq.spring.jetty.JettyServerBean"/></beans>`,
		"conf/jetty-spring.properties": "jettyExtraXmlFiles=own.xml\n" + properties,
		"conf/jetty/own.xml":           `<Configure id="Server" class="org.eclipse.jetty.server.Server">` + configure + `</Configure>`,
	}
}

// TestUnknownProtectionIsRefused lists security settings of ActiveMQ that are not implemented.
func TestUnknownProtectionIsRefused(t *testing.T) {
	const handler, factory = "security.ConstraintSecurityHandler", "util.ssl.SslContextFactory$Server"
	const connector = `<bean class="org.eclipse.jetty.server.ServerConnector"><constructor-arg ref="f"/></bean>`
	jolokia := func(text string) map[string]string { return map[string]string{"conf/jolokia-access.xml": text} }
	for _, c := range []struct {
		beans string
		files map[string]string
		want  string
	}{
		{beans: jettyBean("s", "security.JDBCLoginService"), want: "JDBCLoginService"},
		{beans: `<list id="w"><value>10.1.</value></list><bean class="org.eclipse.jetty.server.handler.IPAccessHandler"><constructor-arg ref="w"/><constructor-arg><list/></constructor-arg></bean>`, want: "constructor"},
		{beans: `<bean xmlns:c="http://www.springframework.org/schema/c" class="org.eclipse.jetty.jaas.JAASLoginService" c:name="web"/>`, want: "loginModuleName"},
		{beans: jettyBean("a", "security.authentication.ClientCertAuthenticator"), want: "ClientCertAuthenticator"},
		{beans: jettyBean("h", handler, "authMethod", "DIGEST"), want: "DIGEST"},
		{beans: jettyBean("h", handler, "newSetting", "x"), want: "newSetting"},
		{beans: jettyBean("h", handler, "constraintMappings", "@gone"), want: `"gone" is not defined`},
		{beans: jettyBean("s", "server.Server", "handler", "@g") + `<bean id="g" class="org.example.Gate"/>`, want: "org.example.Gate"},
		{beans: jettyBean("r", "rewrite.handler.ResponsePatternRule"), want: "ResponsePatternRule"},
		{beans: jettyBean("w", "webapp.WebAppContext", "contextPath", "/admin", "virtualHosts", "a"), want: "virtualHosts"},
		{beans: jettyBean("c", "util.security.Constraint") + jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "^/api/.*"), want: "^/api/.*"},
		{beans: jettyBean("c", "util.security.Constraint", "roles", "${unset}") + jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "/"), want: "unset"},
		{beans: jettyBean("l", "server.handler.IPAccessHandler", "white", "10.x"), want: "10.x"},
		{beans: jettyBean("c", "server.ServerConnector", "host", "#{other.host}"), want: "not evaluated"},
		{beans: connector + jettyBean("f", factory, "enableOCSP", "true"), want: "enableOCSP"},
		{beans: connector + jettyBean("f", factory), want: "keyStorePath is missing"},
		{beans: `<bean parent="other"/>`, want: "class of this bean"},
		{beans: `<import resource="gone.xml"/>`, want: "gone.xml"},
		{beans: `<bean`, want: "jetty.xml"},
		{files: map[string]string{"conf/activemq.xml": `<beans><broker/>` + jettyBean("l", "server.handler.InetAccessHandler") + `</beans>`}, want: "move them to jetty.xml"},
		{beans: jettyBean("w", "webapp.WebAppContext", "contextPath", "/api", "resourceBase", "api"), files: map[string]string{"api/WEB-INF/web.xml": "<web-app><security-constraint/></web-app>"}, want: "web.xml"},
		{files: serverFiles("", `<Call name="insertHandler"><Arg><New class="org.example.Gate"/></Arg></Call>`), want: "own.xml:1: refused: Gate"},
		{beans: jettyBean("w", "webapp.WebAppContext", "contextPath", "/admin", "resourceBase", "admin"), want: "<filter>",
			files: map[string]string{"admin/WEB-INF/web.xml": "<web-app><filter><filter-class>org.example.Gate</filter-class></filter></web-app>"}},
		{beans: jettyBean("w", "webapp.WebAppContext", "contextPath", "/api", "resourceBase", "api"), want: "type=queue",
			files: map[string]string{"api/WEB-INF/web.xml": "<web-app><servlet><init-param><param-name>topic</param-name><param-value>false</param-value></init-param></servlet></web-app>"}},
		{beans: jettyBean("f", "server.ForwardedRequestCustomizer", "forwardedForHeader", "X-Real-IP"), want: "forwardedForHeader",
			files: jolokia(`<restrict><remote><host>127.0.0.1</host></remote></restrict>`)},
		{beans: jettyBean("f", "server.ForwardedRequestCustomizer", "forwardedHeader", "X-Via") + jettyBean("l", "server.handler.IPAccessHandler", "white", "10.1."), want: "forwardedHeader"},
		{beans: jettyBean("w", "webapp.WebAppContext", "contextPath", "/api", "resourceBase", "api"), want: "parameter destination",
			files: map[string]string{"api/WEB-INF/web.xml": "<web-app><init-param><param-name>destination</param-name><param-value>in</param-value></init-param></web-app>"}},
		{files: serverFiles("", `<New class="org.eclipse.jetty.server.ServerConnector"><Arg><New class="org.eclipse.jetty.`+factory+`">`+
			`<Set name="IncludeProtocols">TLSv1.2</Set><Set name="IncludeProtocols">TLSv1.3</Set></New></Arg></New>`), want: "once"},
		{files: serverFiles("", `<Get name="handler"/>`), want: "<Get>"},
		{files: jolokia(`<restrict><filter/></restrict>`), want: "jolokia-access.xml:1: refused: <filter>"},
		{files: jolokia(`<restrict><deny><mbean><name>a:b=c</name><method>x</method></mbean></deny></restrict>`), want: "<method>"},
		{files: jolokia(`<restrict><deny><mbean><operation>x</operation></mbean></deny></restrict>`), want: "one <name>"},
		{files: jolokia(`<restrict>`), want: "cannot be read"},
	} {
		if _, _, err := loadConsole(t, c.beans, c.files); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("want a refusal with %q, got %v", c.want, err)
		}
	}
}

func TestForwardingHeaderWithoutAddressList(t *testing.T) {
	if _, _, err := loadConsole(t, jettyBean("f", "server.ForwardedRequestCustomizer", "forwardedForHeader", "X-Real-IP"), nil); err != nil {
		t.Error(err)
	}
}

// TestAddressListsOfAllLayouts expects each layout to allow 10.1.0.0/16 except 10.1.2.3.
func TestAddressListsOfAllLayouts(t *testing.T) {
	invoke := func(method, argument string) string {
		return `<bean class="org.springframework.beans.factory.config.MethodInvokingFactoryBean"><property name="targetObject" ref="l"/>` +
			`<property name="targetMethod" value="` + method + `"/><property name="arguments"><list><value>` + argument + `</value></list></property></bean>`
	}
	spring := "<beans>" + jettyBean("l", "server.handler.InetAccessHandler") + invoke("include", "10.1.0.0/16") + invoke("exclude", "10.1.2.3") + "</beans>"
	for name, files := range map[string]map[string]string{
		"5.19":            {"conf/jetty.xml": spring},
		"IPAccessHandler": {"conf/jetty.xml": "<beans>" + jettyBean("l", "server.handler.IPAccessHandler", "white", "10.1.", "black", "10.1.2.3|/api/*") + "</beans>"},
		"nested import":   {"conf/jetty.xml": `<beans><import resource="list.xml"/></beans>`, "conf/list.xml": spring},
		"another name":    {"conf/activemq.xml": `<beans><broker/><import resource="web.xml"/></beans>`, "conf/web.xml": spring},
		"6.3": serverFiles("net=10.1.0.0/16", `<Call name="insertHandler"><Arg><New class="org.eclipse.jetty.server.handler.InetAccessHandler">`+
			`<Call name="include"><Arg><Array><Item><Property name="net"/></Item></Array></Arg></Call><Call name="exclude" arg="10.1.2.3"/></New></Arg></Call>`),
	} {
		cfg, _, err := loadConsole(t, "", files)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for client, want := range map[string]bool{"10.1.2.4": true, "10.1.2.3": false, "127.0.0.1": false} {
			if got := cfg.Console.Policy.AllowsAddress(webaccess.ParseClient(client), "/api/jolokia"); got != want {
				t.Errorf("%s: %s is allowed: %v", name, client, got)
			}
		}
	}
}

func TestServerLayout(t *testing.T) {
	const put = `<Call name="put"><Arg>%s</Arg><Arg>%s</Arg></Call>`
	const from = `<Call class="org.eclipse.jetty.security.Constraint" name="from"><Arg><Array><Item>admins</Item></Array></Arg></Call>`
	files := serverFiles("httpEnabled=false\nhttpsEnabled=true\nmisspelt=1\njetty.sslContext.keyStorePath=conf/key.pem\njetty.sslContext.trustStorePath=conf/trust.pem\n"+
		"jetty.sslContext.needClientAuth=true\njetty.sslContext.excludeProtocols=TLSv1.2\n",
		`<Set name="handler"><New class="org.eclipse.jetty.security.SecurityHandler$PathMapped">`+fmt.Sprintf(put, "/*", from)+
			fmt.Sprintf(put, "/admin/*", `<Get class="org.eclipse.jetty.security.Constraint" name="ALLOWED"/>`)+`</New></Set>`)
	root := ca.New(t, "root")
	files["conf/key.pem"], files["conf/trust.pem"] = string(root.Issue(t, "node").PEM(t)), string(ca.Certificates(root.Cert))
	cfg, report, err := loadConsole(t, "", files)
	if err != nil {
		t.Fatal(err)
	}
	if p := cfg.Console.Ports; len(p) != 1 || !p[0].Terms.Need || !slices.Equal(p[0].Terms.Protocols, []uint16{tls.VersionTLS13}) {
		t.Errorf("the ports are %+v", p)
	}
	if api, pages := cfg.Console.Policy.Require("GET", "/api/x"), cfg.Console.Policy.Require("GET", "/admin/"); !slices.Equal(api.MissingRoles(nil), []string{"admins"}) || !pages.Open {
		t.Errorf("the requirements are %+v and %+v", api, pages)
	}
	if !slices.ContainsFunc(report.Warnings(), func(f Finding) bool { return strings.Contains(f.What, "misspelt") }) {
		t.Errorf("the unused property is not reported: %v", report.Findings)
	}
	if cfg, _, err = loadConsole(t, "", serverFiles("httpEnabled=false", "")); err != nil || len(cfg.Console.Ports) > 0 {
		t.Errorf("without HTTP and HTTPS: %+v, %v", cfg, err)
	}
}

func TestHashedConsolePasswords(t *testing.T) {
	cfg, report, err := loadConsole(t, jettyUsers, map[string]string{
		"conf/jetty-realm.properties": "ann: MD5:5ebe2294ecd0e0f08eab7690d2a6ee69, admin\nbob: CRYPT:adF1BEU7zm2Iw, user\neve: MD5:secret, user\n",
	})
	if err != nil {
		t.Fatal(err)
	}
	for user, want := range map[string]bool{"ann": true, "bob": true, "eve": false} {
		if _, err := cfg.Console.Users.Enter(access.Attempt{User: user, Password: "secret"}); (err == nil) != want {
			t.Errorf("%s: %v", user, err)
		}
		if !slices.ContainsFunc(report.Warnings(), func(f Finding) bool { return strings.Contains(f.Reason, `"`+user+`"`) }) {
			t.Errorf("there is no warning about %s", user)
		}
	}
}

func TestConfFiles(t *testing.T) {
	_, report, err := loadConsole(t, jettyUsers, map[string]string{
		"conf/jetty-realm.properties": "", "conf/jolokia-access.xml": "<restrict/>", "conf/log4j2.properties": "", "conf/old/users.properties": "", "conf/.git/config": "",
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []ConfFile{
		{"activemq.xml", true, ""}, {"jetty-realm.properties", true, ""}, {"jetty.xml", true, ""}, {"jolokia-access.xml", true, ""},
		{"log4j2.properties", false, noLog4j}, {"old/users.properties", false, "no active setting refers to it"},
	}
	if got := report.ConfFiles(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The console has only the beans that Spring would use.
func TestReplacedAndUnusedJettyBeans(t *testing.T) {
	port := func(id, host string) string { return jettyBean(id, "server.ServerConnector", "host", host) }
	login := func(on string) string {
		return jettyBean("c", "util.security.Constraint", "roles", "admin", "authenticate", on)
	}
	address := func(host string) string {
		return `<bean id="jettyPort" class="org.apache.activemq.web.WebConsolePort"><property name="host" value="` + host + `"/></bean>`
	}
	mapping := jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "/")
	closed, open := port("p", "127.0.0.1")+login("true")+mapping, port("p", "0.0.0.0")+login("false")
	for name, c := range map[string]struct{ profile, beans, beforeImport, afterImport string }{
		"replaced import":      {beans: `<import resource="open.xml"/>` + closed},
		"inactive import":      {beans: closed + `<beans profile="dev"><import resource="open.xml"/></beans>`},
		"inactive file":        {beans: closed + `<import resource="dev.xml"/>`},
		"inactive second file": {beans: closed, afterImport: `<import resource="dev.xml"/>`},
		"inactive only file":   {beans: closed, profile: "prod"},
		"inactive only import": {beans: `<import resource="prod.xml"/>`},
		"inactive only nested": {beans: `<beans profile="prod"><import resource="closed.xml"/></beans>`},
		"unused missing file":  {beans: closed + `<beans profile="dev"><import resource="missing.xml"/></beans>`},
		"unused connector":     {beans: closed + port("spare", "0.0.0.0") + jettyBean("s", "server.Server", "connectors", "@p")},
		"replaced in profile":  {beans: open + `<beans profile="!dev">` + closed + `</beans>`},
		"replaced by name":     {beans: `<import resource="open.xml"/>` + strings.ReplaceAll(closed, " id=", " name=")},
		"earlier address":      {beforeImport: address("127.0.0.1"), beans: port("p", "#{systemProperties['jetty.host']}") + login("true") + mapping},
		"earlier, replaced":    {beforeImport: address("192.0.2.1"), beans: address("127.0.0.1") + login("true") + mapping},
		"replaced address":     {beans: address("0.0.0.0") + login("true") + mapping, afterImport: address("127.0.0.1")},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, _, err := loadConsole(t, "", map[string]string{
				"conf/activemq.xml": `<beans><broker/>` + c.beforeImport + `<import resource="jetty.xml"/>` + c.afterImport + `</beans>`,
				"conf/jetty.xml":    `<beans profile="` + c.profile + `">` + c.beans + `</beans>`,
				"conf/open.xml":     `<beans>` + open + `</beans>`,
				"conf/closed.xml":   `<beans>` + closed + `</beans>`,
				"conf/dev.xml":      `<beans profile="dev">` + open + `</beans>`,
				"conf/prod.xml":     `<beans profile="prod">` + closed + `</beans>`,
			})
			if err != nil {
				t.Fatal(err)
			}
			if ports := cfg.Console.Ports; len(ports) != 1 || !isLoopback(ports[0].Bind) {
				t.Errorf("ports %v, want one on the loopback interface", ports)
			}
			if all := cfg.Console.Policy.Constraints; len(all) == 0 || !all[0][0].Authenticate {
				t.Error("the console needs no login")
			}
		})
	}
}

// A node reloads no logins after a file of AccessMissing has disappeared.
func TestUnusedJettyImportMayDisappear(t *testing.T) {
	cfg, _, err := loadConsole(t, jettyBean("p", "server.ServerConnector")+`<beans profile="dev"><import resource="gone.xml"/></beans>`, map[string]string{
		"conf/activemq.xml": `<beans><broker><plugins><simpleAuthenticationPlugin anonymousAccessAllowed="true"/></plugins></broker><import resource="jetty.xml"/></beans>`,
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(cfg.AccessMissing) > 0 {
		t.Errorf("%v would block a reload", cfg.AccessMissing)
	}
}

// Connectors and address lists are in use, however the file refers to them.
func TestReferencesToJettyBeans(t *testing.T) {
	const open = `<bean id="b" name="x, y" class="org.eclipse.jetty.server.`
	list := func(class, name, item string) string {
		return `<alias name="b" alias="near"/><alias name="near" alias="far"/>` + jettyBean("a", "server.ServerConnector") +
			`<bean id="all" class="org.eclipse.jetty.server.` + class + `"><property name="` + name + `"><list>` + item + `</list></property></bean>`
	}
	twoPorts := func(attrs, item string) {
		cfg, _, err := loadConsole(t, open+`ServerConnector" `+attrs+`/>`+list("Server", "connectors", `<ref bean="a"/>`+item), nil)
		if err != nil || len(cfg.Console.Ports) != 2 {
			t.Errorf("%s: a port is closed: %v", attrs+item, err)
		}
	}
	twoPorts(`init-method="start"`, "")
	for _, item := range []string{`<ref bean="y"/>`, `<ref bean="far"/>`, `<value>#{b}</value>`} {
		twoPorts("", item)
		cfg, _, err := loadConsole(t, open+`handler.InetAccessHandler"/>`+list("handler.HandlerCollection", "handlers", item)+jettyBean("s", "server.Server", "handler", "@all"), nil)
		if err != nil || len(cfg.Console.Policy.AddressLists) != 1 {
			t.Errorf("%s: the address list is ignored: %v", item, err)
		}
	}
}

// A profile that Spring does not select must not open the console.
func TestUnclearJettyProfileIsRefused(t *testing.T) {
	port := func(host string) string { return jettyBean("p", "server.ServerConnector", "host", host) }
	for name, c := range map[string]struct{ beans, properties string }{
		"no login":              {beans: `<import resource="anonymous.xml"/>`},
		"two profiles":          {beans: `<import resource="prod.xml"/><import resource="dev.xml"/>`},
		"property file":         {port("127.0.0.1") + `<import resource="anonymous.xml"/>`, "spring.profiles.active=dev"},
		"property file, nested": {`<beans profile="prod">` + port("127.0.0.1") + `</beans>`, "spring.profiles.active=prod"},
	} {
		_, _, err := loadConsole(t, c.beans, map[string]string{
			"conf/activemq.xml": `<beans><property-placeholder location="a.properties"/><broker/><import resource="jetty.xml"/></beans>`,
			"conf/a.properties": c.properties,
			"conf/prod.xml":     `<beans profile="prod">` + port("127.0.0.1") + `</beans>`,
			"conf/dev.xml":      `<beans profile="dev">` + port("0.0.0.0") + `</beans>`,
			"conf/anonymous.xml": `<beans profile="dev">` + jettyBean("c", "util.security.Constraint", "authenticate", "false") +
				jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "/") + `</beans>`,
		})
		if err == nil || !strings.Contains(err.Error(), "-Dspring.profiles.active") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestOtherApplicationHidesNoRestriction(t *testing.T) {
	admin := jettyBean("server", "server.Server", "handler", "@top") + jettyBean("admin", "webapp.WebAppContext", "contextPath", "/admin")
	other := jettyBean("other", "webapp.WebAppContext", "contextPath", "/other", "securityHandler", "@own") +
		jettyBean("own", "security.ConstraintSecurityHandler", "authenticator", "@cert") + jettyBean("cert", "security.authentication.ClientCertAuthenticator")
	for beans, refused := range map[string]bool{
		other + jettyBean("top", "security.ConstraintSecurityHandler", "handler", "@admin", "authenticator", "@cert"):           true,
		other + jettyBean("top", "server.handler.HandlerList", "handler", "@admin", "addHandler", "@other"):                     false,
		jettyBean("top", "server.handler.ContextHandler", "contextPath", "/", "handler", "@admin", "virtualHosts", "localhost"): true,
		jettyBean("top", "server.handler.ContextHandler", "contextPath", "/", "handler", "@admin"):                              false,
	} {
		if _, _, err := loadConsole(t, admin+beans, nil); (err != nil) != refused {
			t.Errorf("%s: got %v", beans, err)
		}
	}
}

// The expected values of the following tests are those of Spring 4.3 with Jetty 9.4.
func TestJettyConstructorArguments(t *testing.T) {
	arg := func(attrs, value string) string { return `<constructor-arg ` + attrs + ` value="` + value + `"/>` }
	for inside, want := range map[string]string{
		arg("", "user") + arg("", "admin"):                                   "admin",
		arg(`index="1"`, "admin") + arg(`index="0"`, "user"):                 "admin",
		arg("", "admin") + arg(`name="name"`, "user"):                        "admin",
		arg(`name="role"`, "admin") + arg("", "user"):                        "admin",
		`<constructor-arg><null/></constructor-arg>` + arg("", "admin"):      "admin",
		arg("", "n") + arg("", "user") + `<property name="roles" value=""/>`: "",
	} {
		cfg, _, err := loadConsole(t, `<bean id="c" class="org.eclipse.jetty.util.security.Constraint">`+inside+`<property name="authenticate" value="true"/></bean>`+
			jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "/"), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(cfg.Console.Policy.Constraints[0][0].Roles, ","); got != want {
			t.Errorf("%s: got the roles %q, want %q", inside, got, want)
		}
	}
}

func TestComputedJettyReference(t *testing.T) {
	beans := jettyBean("wide", "server.ServerConnector", "port", "1") + jettyBean("narrow", "server.ServerConnector", "host", "127.0.0.1", "port", "2") +
		`<alias name="${x:narrow}" alias="chosen"/><alias name="${x}" alias="unknown"/>` + jettyBean("pool", "util.thread.QueuedThreadPool")
	for connector, refused := range map[string]bool{
		"@${x:narrow}": false, "@chosen": false, "#{narrow}": false,
		"@ofBroker": false, "@indirect": true, "#{${x} ? narrow : wide}": true,
		"@${x}": true, "@unknown": true, "#{true ? narrow : wide}": true, "@#{true ? 'narrow' : 'wide'}": true,
	} {
		cfg, _, err := loadConsole(t, beans+jettyBean("s", "server.Server", "connectors", connector, "threadPool", "#{true ? pool : null}", "stopTimeout", "#{narrow.idleTimeout}"),
			map[string]string{"conf/activemq.xml": `<beans><broker/><import resource="jetty.xml"/><alias name="narrow" alias="ofBroker"/><alias name="unknown" alias="indirect"/></beans>`})
		if (err != nil) != refused {
			t.Errorf("%s: got %v", connector, err)
		} else if err == nil && (len(cfg.Console.Ports) != 1 || cfg.Console.Ports[0].Bind != "127.0.0.1:2") {
			t.Errorf("%s: got the ports %v", connector, cfg.Console.Ports)
		}
	}
}

// Jolokia reads a name with * as a regular expression, so it denies removeQueue for each of these patterns.
func TestJolokiaDeniesByRegularExpression(t *testing.T) {
	for pattern, refused := range map[string]bool{
		"(add|remove)*": true, "(?i)REMOVE*": true, "^remove*": true, "*Queue$": true, "(remove[QT])*": true, "re{1}move*": true,
		"remove*": false, "(remove)*": false, "remove(*)": false, "remove(.*)": false, "remove*()": false,
	} {
		cfg, _, err := loadConsole(t, "", map[string]string{
			"conf/jolokia-access.xml": `<restrict><deny><mbean><name>*:*</name><operation>` + pattern + `</operation></mbean></deny></restrict>`,
		})
		allows := func(name string) bool {
			return cfg.Console.Policy.Jolokia.AllowsOnBroker("exec", "", name, name+"(java.lang.String)")
		}
		if refused != (err != nil) {
			t.Errorf("%s: got error %v, want refusal %t", pattern, err, refused)
		} else if !refused && (allows("removeQueue") || !allows("addTopic")) {
			t.Errorf("%s must deny removeQueue, and allow addTopic", pattern)
		}
	}
}

func TestJolokiaDeniesInARenamedDomain(t *testing.T) {
	const bean = `<beans><bean id="jmx" class="org.apache.activemq.broker.jmx.ManagementContext">%s</bean><broker managementContext="#jmx"/></beans>`
	for xml, denied := range map[string]bool{
		`<broker/>`: false,
		`<broker><managementContext><managementContext jmxDomainName="com.acme"/></managementContext></broker>`: true,
		fmt.Sprintf(bean, `<property name="jmxDomainName" value="com.acme"/>`):                                  true,
		fmt.Sprintf(bean, `<property name="jmxDomainName"><value>com.acme</value></property>`):                  true,
	} {
		cfg, _, err := loadConsole(t, "", map[string]string{
			"conf/activemq.xml":       xml,
			"conf/jolokia-access.xml": `<restrict><deny><mbean><name>com.*:*</name><operation>purge</operation></mbean></deny></restrict>`,
		})
		if err != nil {
			t.Fatal(err)
		}
		if cfg.Console.Policy.Jolokia.AllowsOnBroker("exec", "", "purge") == denied {
			t.Errorf("%s: want a denial: %t", xml, denied)
		}
	}
}

// The expectations are those of Jolokia 1.6.
func TestJolokiaPatternsAsInJava(t *testing.T) {
	load := func(rules string) (*Config, *Report, error) {
		return loadConsole(t, "", map[string]string{"conf/jolokia-access.xml": "<restrict>" + rules + "</restrict>"})
	}
	rule := func(section, name, operation string) string {
		return fmt.Sprintf(`<%s><mbean><name>%s</name><operation>%s</operation></mbean></%[1]s>`, section, name, operation)
	}
	for _, rules := range []string{
		rule("deny", "*:*", "move(int, int)"), rule("deny", "*:*", "move (int,int)"), rule("deny", "*:*", "*ove)"),
		"<commands/>" + rule("allow", "*:*", "m?ve"), "<cors><allow-origin>http://a?</allow-origin><strict-checking/></cors>",
	} {
		cfg, _, err := load(rules)
		if err != nil {
			t.Fatal(err)
		}
		if p := cfg.Console.Policy.Jolokia; p.AllowsOnBroker("exec", "", "move", "move(int,int)") && p.AllowsOrigin("http://ab", false) {
			t.Errorf("%s allows the request", rules)
		}
	}
	for name, valid := range map[string]bool{
		"a:b=c,\n d=*": false, "a:b=c;d=*": false, "a:b=c:d": false, "a:b*=c": false, `a:b="c`: false, "a::b=c": false,
		"a:b=c, d=e": true, "a:b=": true, "a:*,b=c": true, `a:b="c:,\"",*`: true,
	} {
		if _, _, err := load(rule("deny", name, "move")); valid != (err == nil) {
			t.Errorf("%q: got error %v, want valid %t", name, err, valid)
		}
	}
}

func TestPathsThatJettyReadsDifferently(t *testing.T) {
	for entry, list := range map[string]string{"10.1.|/x,/api/*": "black", "10.1.|/x:/api/*": "black", "10.1.|": "white"} {
		bean := `<bean class="org.eclipse.jetty.server.handler.IPAccessHandler"><property name="` + list + `"><list><value>` + entry + `</value></list></property></bean>`
		if _, _, err := loadConsole(t, bean, nil); err == nil || !strings.Contains(err.Error(), "the path") {
			t.Errorf("%s %s: got %v, want a refusal", list, entry, err)
		}
	}
}

// In the layout of ActiveMQ 6.3, these files hold the address lists and role constraints that a node reloads.
func TestListedJettyFilesAreWatched(t *testing.T) {
	files := serverFiles("", `<New class="org.eclipse.jetty.security.HashLoginService"><Set name="config">conf/realm</Set></New>`)
	files["conf/realm"] = "ann: secret, admin"
	cfg, _, err := loadConsole(t, "", files)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"conf/jetty-spring.properties", "conf/jetty/own.xml"} {
		if !slices.ContainsFunc(cfg.AccessFiles, func(path string) bool { return strings.HasSuffix(path, name) }) {
			t.Errorf("a change of %s would not be noticed: %q", name, cfg.AccessFiles)
		}
	}
}
