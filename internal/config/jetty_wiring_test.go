package config

import (
	"archive/zip"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// consoleOutcome returns the refusal, or else the ports and the roles with which 10.0.0.1 may post to a page.
func consoleOutcome(t *testing.T, beans string, files map[string]string) string {
	t.Helper()
	cfg, _, err := loadConsole(t, beans, files)
	if err != nil {
		return err.Error()
	}
	const page = "/admin/purge.action"
	var ports []string
	for _, p := range cfg.Console.Ports {
		ports = append(ports, p.Bind)
	}
	p := cfg.Console.Policy
	need := p.Require("POST", page)
	return fmt.Sprint(ports, slices.DeleteFunc([]string{"user", "admin", "other"}, func(role string) bool {
		return p.IsDisabled(page) || !p.AllowsAddress(webaccess.ParseClient("10.0.0.1"), page) || need.Forbidden || need.MissingRoles([]string{role}) != nil
	}))
}

// Each case edits a whole server. The outcomes other than refusals are those of Jetty 9.4 and 11.
func TestSpringWiring(t *testing.T) {
	call := func(target, method string, more ...string) string {
		return strings.Replace(jettyBean("", "?", append(more, "targetObject", "@"+target, "targetMethod", method)...),
			"eclipse.jetty.?", "springframework.beans.factory.config.MethodInvokingFactoryBean", 1)
	}
	mapping := func(roles string, pairs ...string) string {
		return jettyBean("c2", "util.security.Constraint", "roles", roles, "authenticate", "true") +
			jettyBean("m2", "security.ConstraintMapping", append(pairs, "constraint", "@c2")...) + call("guard", "addConstraintMapping", "arguments", "@m2")
	}
	const handler, before, after, unchanged, nobody = "<!--handler-->", "<!--before-->", "<!--after-->", "[10.0.0.2:8161] [user admin]", "[10.0.0.2:8161] []"
	list := call("m", "setPathSpec", "arguments", "/,*.jsp")
	spare := jettyBean("spare", "server.ServerConnector", "port", "1")
	server := jettyBean("c", "util.security.Constraint", "roles", "user,admin", "authenticate", "true") +
		jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "/") +
		`<list id="apps">` + handler + jettyBean("", "webapp.WebAppContext", "contextPath", "/admin", "resourceBase", "admin") + `</list>` +
		jettyBean("all", "server.handler.HandlerCollection", "handlers", "@apps") +
		jettyBean("guard", "security.ConstraintSecurityHandler", "constraintMappings", "@m", "handler", "@all") +
		jettyBean("p", "server.ServerConnector", "host", "10.0.0.2") +
		jettyBean("s", "server.Server", "handler", "@guard", "connectors", "@p") + before + call("s", "start") + after
	for name, c := range map[string]struct{ old, new, want string }{
		"tuning":             {after, call("p", "setIdleTimeout", "arguments", "#{s.getStopTimeout()}"), unchanged},
		"not started":        {call("s", "start"), "", "[] [user"},
		"no connector":       {`<property name="connectors" ref="p"/>`, "", "[] [user"},
		"no directory":       {`<property name="resourceBase" value="admin"/>`, "", nobody},
		"replaced path":      {before, mapping("admin", "pathSpec", "/,*.jsp") + strings.ReplaceAll(mapping("admin", "pathSpec", "/"), "2", "3"), "] [admin]"},
		"empty host":         {"10.0.0.2", "${host:}", "[127.0.0.1:8161]"},
		"unnamed connector":  {before, jettyBean("", "server.ServerConnector"), unchanged},
		"late connector":     {after, spare + call("s", "addConnector", "arguments", "@spare"), unchanged},
		"replaced connector": {before, spare + call("s", "setConnectors", "arguments", "@spare"), "[0.0.0.0:1]"},
		"replaced handler":   {before, jettyBean("d", "server.handler.DefaultHandler") + call("s", "setHandler", "arguments", "@d"), nobody},
		"earlier handler":    {handler, jettyBean("", "server.handler.DefaultHandler"), nobody},
		"nested application": {handler, jettyBean("", "webapp.WebAppContext", "contextPath", "/api/jolokia"), "part of the console"},
		"second server":      {after, jettyBean("s2", "server.Server"), "second server"},
		"late setter":        {after, call("m", "setMethod", "arguments", "GET"), "depends-on"},
		"prototype":          {`<bean id="m"`, call("m", "setMethod", "arguments", "GET") + `<bean scope="prototype" id="m"`, "scope"},
		"getter":             {before, call("p", "addConnectionFactory", "arguments", "#{holder.factory}"), "expression"},
		"undefined handler":  {handler, `<ref bean="gate"/>`, "not defined"},
		"parent":             {handler, `<bean class="org.eclipse.jetty.server.handler.GzipHandler" parent="gate"/>`, "parent"},
		"undefined flag":     {`"authenticate" value="true"`, `"authenticate" value="#{systemProperties['unset']}"`, "undefined property"},
		"empty transport":    {`"authenticate" value="true"/>`, `"authenticate" value="true"/><property name="dataConstraint" value="${tls:}"/>`, "dataConstraint"},
		"nested property":    {before, jettyBean("", "server.SslConnectionFactory", "sslContextFactory.needClientAuth", "true"), "needClientAuth"},
		"changed list":       {before, call("apps", "clear"), "Java method"},
		"call in expression": {before, jettyBean("", "util.thread.QueuedThreadPool", "name", "#{p.close()}"), "expression"},
		"foreign code":       {before, `<bean class="org.example.Hardener"><constructor-arg ref="s"/></bean>`, "Hardener"},
		"file default":       {after, `<beans default-autowire="byName"/>`, "default-autowire"},
		"one method":         {before, mapping("admin", "pathSpec", "/", "method", "POST"), unchanged},
		"one method first":   {before, call("m", "setMethod", "arguments", "POST") + mapping("other", "pathSpec", "/"), unchanged},
		"lower case":         {before, mapping("other", "pathSpec", "/", "method", "post"), "upper case"},
		"both wildcards":     {before, mapping("*,**", "pathSpec", "/admin/*"), unchanged},
		"added role":         {before, mapping("other", "pathSpec", "/"), "[user admin other]"},
		"wider list":         {before, list + mapping("user,admin,other", "pathSpec", "/,*.jsp"), "[user admin other]"},
		"narrower list":      {before, list + mapping("admin", "pathSpec", "/,*.jsp"), "overlap"},
		"no TRACE":           {before, list + mapping("", "pathSpec", "/", "method", "TRACE"), unchanged},
		"two lists":          {before, list + mapping("admin", "pathSpec", "/,*.css") + strings.ReplaceAll(mapping("", "pathSpec", "*.jsp", "method", "TRACE"), "2", "3"), "] [admin]"},
		"no version":         {before, jettyBean("", "server.HttpConnectionFactory", "httpConfiguration.sendServerVersion", "false"), unchanged},
		"arithmetic":         {`<property name="host"`, `<constructor-arg value="#{2 * 2}"/><property name="host"`, unchanged},
		"overlap":            {before, mapping("*", "pathSpec", "/", "methodOmissions", "GET"), "overlap"},
	} {
		if got := consoleOutcome(t, strings.Replace(server, c.old, c.new, 1), nil); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// The outcomes other than refusals are those of Jetty 12.1.
func TestJettyXMLWiring(t *testing.T) {
	const list, insert = `<New id="l" class="org.eclipse.jetty.server.handler.InetAccessHandler">`, `<Call name="insertHandler"><Arg><Ref refid="l"/></Arg></Call>`
	put := func(path, role string) string {
		return `<Ref refid="guard"><Call name="put"><Arg>` + path + `</Arg><Arg><Call class="org.eclipse.jetty.security.Constraint" name="from" arg="` + role + `"/></Arg></Call></Ref>`
	}
	server := `<Set name="handler"><New id="guard" class="org.eclipse.jetty.security.SecurityHandler$PathMapped"/></Set>` + put("/*", "user,admin")
	for more, want := range map[string]string{
		put("*.action", "admin"): "] [admin]",
		put("/admin/*", "**"):    "wildcards",
		put("/a,/b", "user"):     "expected a path",
		list + `<Call name="exclude" arg="10.0.0.1"/></New>` + insert + list + `</New>`:                        "] []",
		list + `<Call name="exclude"><Arg>1<Property name="n" default="0.0.0.1"/></Arg></Call></New>` + insert: "] []",
		list + `<Call name="include"><Arg><Property name="empty"/></Arg></Call></New>` + insert:                "empty",
		list + `<Call name="include"><Arg><Property name="unset"/></Arg></Call></New>` + insert:                "empty",
		`<Set name="stopTimeout" unknown="1">1</Set>`:                                                          "unknown",
	} {
		if got := consoleOutcome(t, "", serverFiles("empty=", server+more)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", more, got, want)
		}
	}
}

func TestWebApplicationFiles(t *testing.T) {
	const descriptor = "api/WEB-INF/web.xml"
	jolokia := func(inside, beside string) string {
		return `<web-app><servlet><servlet-name>j</servlet-name><servlet-class>org.jolokia.http.AgentServlet</servlet-class>` + inside +
			`</servlet><servlet-mapping><servlet-name>j</servlet-name><url-pattern>/jolokia/*</url-pattern></servlet-mapping>` + beside + `</web-app>`
	}
	for want, files := range map[string]map[string]string{
		"8161":          {descriptor: jolokia(`<init-param><param-name>maxDepth</param-name></init-param>`, `<session-config/>`)},
		"<enabled>":     {descriptor: jolokia(`<enabled>false</enabled>`, "")},
		"<listener>":    {descriptor: jolokia("", `<listener><listener-class>org.example.Gate</listener-class></listener>`)},
		"restrictor":    {descriptor: jolokia("", `<context-param><param-name>restrictorClass</param-name></context-param>`)},
		"<url-pattern>": {descriptor: jolokia("", `<servlet-mapping><servlet-name>default</servlet-name><url-pattern>/jolokia/exec/*</url-pattern></servlet-mapping>`)},
		"jetty-web.xml": {"api/WEB-INF/jetty-web.xml": "<Configure/>"},
		"two files":     {descriptor: jolokia("", ""), "conf/jolokia-access.xml": "<restrict/>", "api/WEB-INF/classes/jolokia-access.xml": "<restrict><commands/></restrict>"},
	} {
		if got := consoleOutcome(t, jettyBean("w", "webapp.WebAppContext", "contextPath", "/api", "resourceBase", "api"), files); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// Jetty starts without a login service if it has no authenticator either, and then refuses every request that needs a role.
func TestRolesWithoutLoginService(t *testing.T) {
	const guard, start = `<property name="constraintMappings"`, ` init-method="start"`
	service := jettyBean("users", "security.HashLoginService", "config", "conf/realm")
	server := jettyBean("c", "util.security.Constraint", "roles", "admin", "authenticate", "true") +
		jettyBean("m", "security.ConstraintMapping", "constraint", "@c", "pathSpec", "*.action") +
		jettyBean("app", "webapp.WebAppContext", "contextPath", "/admin", "resourceBase", "admin") +
		jettyBean("guard", "security.ConstraintSecurityHandler", "constraintMappings", "@m", "handler", "@app") +
		jettyBean("p", "server.ServerConnector") +
		strings.Replace(jettyBean("s", "server.Server", "handler", "@guard", "connectors", "@p"), ">", start+">", 1)
	for name, c := range map[string]struct{ old, new, more, want string }{
		"no service":      {want: "nobody"},
		"unused service":  {more: service, want: "nobody"},
		"any user":        {`"roles" value="admin"`, `"roles" value="**"`, "", "nobody"},
		"service":         {guard, `<property name="loginService" ref="users"/>` + guard, service, "realm"},
		"authenticator":   {guard, `<property name="authenticator" ref="a"/>` + guard, jettyBean("a", "security.authentication.BasicAuthenticator"), "broker"},
		"no authenticate": {`<property name="authenticate" value="true"/>`, "", "", "broker"},
		"no roles":        {`<property name="roles" value="admin"/>`, "", "", "broker"},
		"not started":     {start, "", "", "broker"},
	} {
		cfg, report, err := loadConsole(t, strings.Replace(server, c.old, c.new, 1)+c.more, map[string]string{"conf/realm": "root: pw, admin"})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := "nobody"
		if cfg.Console.Users == nil {
			got = "broker"
		} else if _, err := cfg.Console.Users.Enter(access.Attempt{User: "root", Password: "pw"}); err == nil {
			got = "realm"
		}
		if warned := strings.Contains(fmt.Sprint(report.Warnings()), "set loginService"); got != c.want || warned != (got == "nobody") {
			t.Errorf("%s: the roles admit %s (warning: %t), want %s", name, got, warned, c.want)
		}
	}
}

func TestDeletedWebApplication(t *testing.T) {
	beans := jettyBean("", "webapp.WebAppContext", "contextPath", "/admin", "resourceBase", "admin") +
		jettyBean("", "webapp.WebAppContext", "contextPath", "/api", "resourceBase", "api")
	for installed, want := range map[string]string{
		"":                                    "] [user",
		"api/WEB-INF/web.xml":                 "] []",
		"api/WEB-INF/web.xml admin/index.jsp": "] [user",
		"api/WEB-INF/classes/other.xml":       "] [user",
	} {
		files := map[string]string{}
		for name := range strings.FieldsSeq(installed) {
			files[name] = "<web-app/>"
		}
		if got := consoleOutcome(t, beans, files); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", installed, got, want)
		}
	}
}

func TestIneffectiveConsoleFilesAreReported(t *testing.T) {
	files := map[string]string{"api/WEB-INF/web.xml": `<web-app><filter><filter-class>org.eclipse.jetty.servlets.HeaderFilter</filter-class></filter></web-app>`}
	for want, beans := range map[string]string{
		"HeaderPatternRule": jettyBean("", "webapp.WebAppContext", "contextPath", "/api", "resourceBase", "api"),
		"stays closed":      "",
	} {
		if _, report, err := loadConsole(t, beans, files); err != nil || !strings.Contains(fmt.Sprint(report.Warnings()), want) {
			t.Errorf("no warning mentions %s: %v", want, err)
		}
	}
}

func TestPackedConsole(t *testing.T) {
	const descriptor = `<web-app><servlet><servlet-name>d</servlet-name><servlet-class>org.springframework.web.servlet.DispatcherServlet</servlet-class></servlet>` +
		`<servlet-mapping><servlet-name>d</servlet-name><url-pattern>*.action</url-pattern></servlet-mapping>%s</web-app>`
	for more, want := range map[string]string{
		`<context-param><param-name>log4jConfigLocation</param-name></context-param>`:         "[user admin other]",
		`<filter><filter-class>org.eclipse.jetty.servlets.GzipFilter</filter-class></filter>`: "[user admin other]",
		`<security-constraint/>`: "constraints in web.xml",
	} {
		var war strings.Builder
		w := zip.NewWriter(&war)
		if err := errors.Join(w.AddFS(fstest.MapFS{"WEB-INF/web.xml": {Data: fmt.Appendf(nil, descriptor, more)}}), w.Close()); err != nil {
			t.Fatal(err)
		}
		if got := consoleOutcome(t, jettyBean("w", "webapp.WebAppContext", "contextPath", "/admin", "war", "a.war"), map[string]string{"a.war": war.String()}); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", more, got, want)
		}
	}
}

func TestConsoleHostFromPropertyFile(t *testing.T) {
	for host, want := range map[string]string{"127.0.0.1": "keep one value", "${jetty.host}": "[0.0.0.0:8161]"} {
		got := consoleOutcome(t, `<bean class="org.apache.activemq.web.WebConsolePort"><property name="host" value="`+host+`"/></bean>`, map[string]string{
			"conf/activemq.xml": `<beans><property-placeholder location="a.properties"/><broker/><import resource="jetty.xml"/></beans>`,
			"conf/a.properties": "jetty.host=0.0.0.0",
		})
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}

func TestLockedConsoleUsers(t *testing.T) {
	cfg, _, err := loadConsole(t, jettyUsers, map[string]string{"conf/jetty-realm.properties": "ann: old, admin\nann: MD5:locked, admin\nbob: , admin\n"})
	if err != nil {
		t.Fatal(err)
	}
	for user, password := range map[string]string{"ann": "old", "bob": ""} {
		if cfg.Console.Users.Login.Login(&access.Attempt{User: user, Password: password}) != nil {
			t.Errorf("%s can log in", user)
		}
	}
}

func TestEmptyJettyFileOpensNoPort(t *testing.T) {
	if got := consoleOutcome(t, "<!-- the server was removed -->", nil); !strings.HasPrefix(got, "[] ") {
		t.Errorf("got %s, want no port", got)
	}
}
