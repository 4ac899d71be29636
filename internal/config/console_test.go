package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/ca"
)

const jettyUsers = `<bean id="s" class="org.eclipse.jetty.security.HashLoginService"><property name="name" value="ActiveMQRealm"/><property name="config" value="${activemq.conf}/jetty-realm.properties"/></bean>`

// TestConsole loads the console address from the jetty.xml of several ActiveMQ versions, and from
// flags.
func TestConsole(t *testing.T) {
	const port = `<bean id="jettyPort" class="org.apache.activemq.web.WebConsolePort" init-method="start"><property name="host" value="%s"/><property name="port" value="%s"/></bean>` +
		`<bean id="Server" class="org.eclipse.jetty.server.Server"/><bean class="org.springframework.beans.factory.config.MethodInvokingFactoryBean"><property name="arguments"><list>` +
		`<bean id="Connector" class="org.eclipse.jetty.server.ServerConnector"><constructor-arg ref="Server"/><property name="host" value="#{systemProperties['jetty.host']}"/><property name="port" value="#{systemProperties['jetty.port']}"/></bean></list></property></bean>`
	for _, c := range []struct {
		name, jetty, bind string
		define, flags     map[string]string
		want              string
	}{
		{name: "5.15", jetty: fmt.Sprintf(port, "0.0.0.0", "8161"), want: "0.0.0.0:8161"},
		{name: "another port", jetty: fmt.Sprintf(port, "127.0.0.1", "8162"), want: "127.0.0.1:8162"},
		{name: "port from -D", jetty: fmt.Sprintf(port, "127.0.0.1", "8162"), define: map[string]string{"jetty.port": "8163"}, want: "127.0.0.1:8163"},
		{name: "5.8", jetty: `<bean id="Server" class="org.eclipse.jetty.server.Server"><property name="connectors"><list><bean id="Connector" class="org.eclipse.jetty.server.nio.SelectChannelConnector"><property name="port"><value>8170</value></property></bean></list></property></bean>`, want: "0.0.0.0:8170"},
		{name: "a flag", jetty: fmt.Sprintf(port, "0.0.0.0", "8161"), flags: map[string]string{"console": "10.0.0.1"}, want: "10.0.0.1:8161"},
		{name: "off", jetty: fmt.Sprintf(port, "0.0.0.0", "8161"), flags: map[string]string{"console": "off"}},
		{name: "no file, open connectors", bind: "0.0.0.0", want: "0.0.0.0:8161"},
		{name: "no file, all on loopback", bind: "127.0.0.1", want: "127.0.0.1:8161"},
		{name: "a wrong port", jetty: fmt.Sprintf(port, "0.0.0.0", "eight"), want: `port "eight"`},
	} {
		files, imported := map[string]string{}, ""
		if c.jetty != "" {
			imported = `<import resource="jetty.xml"/>`
			files["conf/jetty.xml"] = "<beans>" + jettyUsers + c.jetty + "</beans>"
			files["conf/jetty-realm.properties"] = "ann: secret, admin\nbob: OBF:1v2j1uum1xtv1zej1zer1xtn1uvk1v1v, user\n"
		}
		bind := c.bind
		if bind == "" {
			bind = "0.0.0.0"
		}
		files["conf/activemq.xml"] = `<beans><broker brokerName="b"><transportConnectors><transportConnector name="stomp" uri="stomp://` + bind + `:61613"/></transportConnectors></broker>` + imported + `</beans>`
		write(t, files)
		cfg, report, err := Load(Sources{File: "conf/activemq.xml", Define: c.define, Flags: c.flags})
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v", c.name, err)
			}
			continue
		}
		got := ""
		for _, p := range cfg.Console.Ports {
			got += p.Bind
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q; %v", c.name, got, c.want, report.Findings)
		}
		if c.jetty == "" {
			continue
		}
		for user, password := range map[string]string{"ann": "secret", "bob": "password"} {
			if id := cfg.Console.Users.Login.Login(&access.Attempt{User: user, Password: password}); id == nil || len(id.Groups) != 1 {
				t.Errorf("%s: %s is %+v", c.name, user, id)
			}
		}
	}
}

// TestConsoleLogin: from ActiveMQ 6.0 on the users of the console are those of login.config.
func TestConsoleLogin(t *testing.T) {
	files := map[string]string{
		"conf/jetty.xml": `<beans><bean id="jaasLoginService" class="org.eclipse.jetty.jaas.JAASLoginService"><property name="name" value="ActiveMQRealm"/>` +
			`<property name="loginModuleName" value="activemq"/></bean></beans>`,
		"conf/activemq.xml": `<beans><broker brokerName="b"/><import resource="jetty.xml"/></beans>`,
	}
	write(t, files)
	if _, _, err := Load(Sources{File: "conf/activemq.xml"}); err == nil || !strings.Contains(err.Error(), "login.config") {
		t.Errorf("without login.config: %v", err)
	}
	files["conf/login.config"] = `activemq { org.apache.activemq.jaas.PropertiesLoginModule required
		org.apache.activemq.jaas.properties.user="users.properties" org.apache.activemq.jaas.properties.group="groups.properties"; };`
	files["conf/users.properties"], files["conf/groups.properties"] = "ann=secret\n", "admins=ann\n"
	write(t, files)
	cfg, _, err := Load(Sources{File: "conf/activemq.xml"})
	if err != nil {
		t.Fatal(err)
	}
	if id, err := cfg.Console.Users.Enter(access.Attempt{User: "ann", Password: "secret"}); err != nil || !slices.Equal(id.Groups, []string{"admins"}) {
		t.Errorf("ann is %+v, %v", id, err)
	}
	if !slices.Contains(cfg.AccessFiles, "conf/users.properties") {
		t.Errorf("a change of the users would not be noticed: %q", cfg.AccessFiles)
	}
}

// TestConsoleServer reads the files of ActiveMQ 6.3.
func TestConsoleServer(t *testing.T) {
	files := map[string]string{
		"conf/jetty-spring.xml": `<beans><bean id="jettyServer" class="org.apache.activemq.spring.jetty.JettyServerBean">` +
			`<property name="jettyXmlDirectory" value="${activemq.conf}/jetty"/><property name="jettyConfDirectory" value="${activemq.conf}"/></bean></beans>`,
		"conf/jetty-spring.properties": "jettyXmlFiles=jetty.xml, jetty-security.xml\nhttpsEnabled=true\njetty.http.host=127.0.0.1\njetty.http.port=8162\n" +
			"jetty.ssl.port=8443\njetty.sslContext.keyStorePath=conf/console.pem\njetty.sslContext.keyStorePassword=OBF:1v2j1uum1xtv1zej1zer1xtn1uvk1v1v\n",
		"conf/jetty/jetty.xml": `<Configure id="Server" class="org.eclipse.jetty.server.Server"/>`,
		"conf/jetty/jetty-security.xml": `<Configure id="Server" class="org.eclipse.jetty.server.Server"><New class="org.eclipse.jetty.security.jaas.JAASLoginService">` +
			`<Set name="name">ActiveMQRealm</Set><Set name="loginModuleName">activemq</Set></New></Configure>`,
		"conf/console.pem":  string(ca.New(t, "root").Issue(t, "node1").PEM(t)),
		"conf/login.config": `activemq { org.apache.activemq.jaas.GuestLoginModule required; };`,
		"conf/activemq.xml": `<beans><broker brokerName="b"/><import resource="jetty-spring.xml"/></beans>`,
	}
	write(t, files)
	for host, want := range map[string]string{
		"":        "127.0.0.1:8162 false, 0.0.0.0:8443 true, ",
		"0.0.0.0": "127.0.0.1:8162 false, 0.0.0.0:8443 true, ", // the default of the container image
		"::1":     "[::1]:8162 false, [::1]:8443 true, ",
	} {
		cfg, _, err := Load(Sources{File: "conf/activemq.xml", Define: map[string]string{"jetty.host": host}})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, p := range cfg.Console.Ports {
			got += fmt.Sprint(p.Bind, " ", p.TLS != nil, ", ")
		}
		if got != want || cfg.Console.Users == nil {
			t.Errorf("got %s and users %v, want %s", got, cfg.Console.Users, want)
		}
	}
}

// TestConsoleTLS loads the certificate of a connector's SslContextFactory. An unreadable key store
// is an error.
func TestConsoleTLS(t *testing.T) {
	const secure = `<beans><bean id="SecureConnector" class="org.eclipse.jetty.server.ServerConnector"><constructor-arg><bean class="org.eclipse.jetty.util.ssl.SslContextFactory">` +
		`<property name="keyStorePath" value="${activemq.conf}/broker.pem"/><property name="keyStorePassword" value="password"/></bean></constructor-arg><property name="port" value="8162"/></bean></beans>`
	files := map[string]string{"conf/jetty.xml": secure, "conf/activemq.xml": `<beans><broker brokerName="b"/><import resource="jetty.xml"/></beans>`}
	write(t, files)
	if _, _, err := Load(Sources{File: "conf/activemq.xml"}); err == nil || !strings.Contains(err.Error(), "broker.pem") {
		t.Errorf("without the file: %v", err)
	}
	files["conf/broker.pem"] = string(ca.New(t, "root").Issue(t, "node1").PEM(t))
	write(t, files)
	cfg, _, err := Load(Sources{File: "conf/activemq.xml"})
	if err != nil {
		t.Fatal(err)
	}
	if p := cfg.Console.Ports; len(p) != 1 || p[0].TLS == nil || p[0].Bind != "0.0.0.0:8162" {
		t.Errorf("got %+v", p)
	}
}
