package test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/issuer"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/slapd"
	"github.com/quorate/quorate/internal/testkit/window"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// A consoleSite is a cluster of three nodes with a browser. It has no console login besides those of its configuration.
type consoleSite struct {
	*proc.Cluster
	t        *testing.T
	ctx      context.Context
	conf     string // the directory of the configuration files
	consoles map[*proc.Node]string
	page     *window.Window
}

const jaasPlugin = `<plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins>`

func newConsoleSite(t *testing.T, setup proc.Setup) *consoleSite {
	setup.Nodes, setup.LongTimeouts = 3, true
	s := &consoleSite{Cluster: proc.New(t, setup), t: t, ctx: timeout(t, 15*time.Minute), consoles: map[*proc.Node]string{}}
	s.conf, s.page = filepath.Dir(s.Nodes[0].Dir), window.Open(s.ctx, t)
	for _, n := range s.Nodes {
		s.consoles[n] = s.freeAddress()
		n.Env = []string{"QUORATE_CONSOLE=" + s.consoles[n]}
	}
	return s
}

func (s *consoleSite) freeAddress() string {
	ports, err := proc.Ports(1)
	if err != nil {
		s.t.Fatal(err)
	}
	return fmt.Sprint("127.0.0.1:", ports[0])
}

// importJetty gives each node a jetty.xml with its port, a realm with the administrator ann, and a constraint that admits
// only administrators. tlsFactory is the connector's argument, or empty.
func (s *consoleSite) importJetty(tlsFactory string) {
	realm := ca.File(s.t, s.conf, "jetty-realm.properties", []byte("ann: secret, admin\nbob: secret, monitor\n"))
	for _, n := range s.Nodes {
		_, port, _ := strings.Cut(s.consoles[n], ":")
		jetty := ca.File(s.t, n.Dir, "jetty.xml", fmt.Appendf(nil, `<beans>
  <bean id="logins" class="org.eclipse.jetty.security.HashLoginService"><property name="config" value=%q/></bean>
  <bean class="org.eclipse.jetty.security.ConstraintMapping"><property name="pathSpec" value="/*"/><property name="constraint">
    <bean class="org.eclipse.jetty.util.security.Constraint"><property name="roles" value="admin"/><property name="authenticate" value="true"/></bean></property></bean>
  <bean class="org.eclipse.jetty.server.ServerConnector">%s<property name="host" value="127.0.0.1"/><property name="port" value=%q/></bean>
</beans>`, realm, tlsFactory, port))
		text, err := os.ReadFile(n.Dir + ".xml")
		if err != nil {
			s.t.Fatal(err)
		}
		ca.File(s.t, s.conf, n.Name+".xml", []byte(strings.Replace(string(text), "</beans>", fmt.Sprintf(`<import resource=%q/></beans>`, jetty), 1)))
		n.Env = nil
	}
}

// start starts the nodes, and returns the console of a slave, which must forward the user's requests.
func (s *consoleSite) start() string {
	master := startComplete(s.ctx, s.t, s.Cluster)
	for _, n := range s.Nodes {
		awaitConsole(s.ctx, s.t, n)
	}
	return s.consoles[s.Others(master)[0]]
}

// administer opens the console at a URL as the administrator ann. It changes a queue under two masters, and finds both
// changes in the audit log.
func (s *consoleSite) administer(url string) {
	page, first := s.page, s.Master(s.ctx)
	second := s.Others(first)[1]
	page.Load(url + "/admin/#/queues")
	page.See("#user", "ann (admin)")
	page.See("#node", "served by")
	page.Call("/queues/orders.new/messages", `{"text":"before the transfer"}`)
	page.See("td a", "orders.new")

	page.Click(`nav a[href="#/cluster"]`)
	page.Press("Transfer leadership …")
	page.Enter("to", second.Link)
	page.See("dialog p", "master is now "+second.Link)
	page.Confirm()
	page.See("tr", "by an operator"+first.Link+second.Link)
	page.Call("/queues/orders.new/messages", `{"text":"after the transfer"}`)
	page.Run(`location.hash = "#/queues/orders.new"`)
	page.See(".preview", "before the transfer")
	page.See(".preview", "after the transfer")

	page.Run(`location.hash = "#/audit?user=ann&search=orders.new"`)
	page.See(`td[data-label="Node"]`, first.Link)
	page.See(`td[data-label="Node"]`, second.Link)
	page.Absent(".warnings li, .alert")
}

func TestConsoleWithZooKeeper(t *testing.T) {
	proc.OnlyIfLong(t)
	s := newConsoleSite(t, proc.Setup{Zk: zookeeper.Start(t).Connect()})
	for _, n := range s.Nodes {
		n.Env = append(n.Env, "ACTIVEMQ_WEB_USER=ann", "ACTIVEMQ_WEB_PASSWORD=secret")
	}
	s.administer("http://ann:secret@" + s.start())
}

func TestConsoleWithPermissions(t *testing.T) {
	proc.OnlyIfLong(t)
	s := newConsoleSite(t, proc.Setup{Elements: `<plugins>
  <simpleAuthenticationPlugin><users>
    <authenticationUser username="ann" password="secret" groups="admins"/>
    <authenticationUser username="bob" password="secret" groups="operators,shop"/>
    <authenticationUser username="eve" password="secret" groups="shop"/>
  </users></simpleAuthenticationPlugin>
  <authorizationPlugin><map><authorizationMap><authorizationEntries>
    <authorizationEntry queue=">" read="admins" write="admins" admin="admins"/>
    <authorizationEntry topic=">" read="admins" write="admins" admin="admins"/>
    <authorizationEntry queue="shop.>" read="shop" write="shop" admin="shop"/>
  </authorizationEntries></authorizationMap></map></authorizationPlugin></plugins>`})
	address, page := s.start(), s.page
	s.administer("http://ann:secret@" + address)
	page.Click("#logout")
	page.See("h1", "You are logged out")

	page.Load("http://bob:secret@" + address + "/admin/#/queues")
	page.See("#user", "bob (operator)")
	page.Call("/queues/shop.stock/messages", `{}`)
	page.See("td a", "shop.stock")
	page.Until(`!document.body.innerText.includes("orders.new")`)
	page.Run(`location.hash = "#/queues/orders.new"`)
	page.Until(`document.querySelector("h1")?.innerText.includes("orders.new") && !/Loading|the transfer/.test(document.body.innerText)`)
	page.Click(`nav a[href="#/cluster"]`)
	page.See("tr", "by an operator")
	page.See("main button:disabled", "Transfer leadership")
	page.Click("#logout")
	page.See("h1", "You are logged out")

	page.Load("http://eve:secret@" + address + "/admin/")
	page.See("#reason", "eve has no console role")
}

func TestConsoleWithLDAP(t *testing.T) {
	proc.OnlyIfLong(t)
	directory := slapd.New(t, "dn: dc=x\nobjectClass: domain\ndc: x\n\ndn: cn=ann,dc=x\nobjectClass: person\ncn: ann\nsn: admins\nuserPassword: secret\n")
	s := newConsoleSite(t, proc.Setup{Elements: jaasPlugin})
	ca.File(t, s.conf, "login.config", fmt.Appendf(nil, `activemq { org.apache.activemq.jaas.LDAPLoginModule required connectionURL="ldap://%s"
  connectionUsername="cn=root,dc=x" connectionPassword=secret userBase="dc=x" userSearchMatching="(cn={0})" userRoleName=sn; };`, directory.Address))
	s.administer("http://ann:secret@" + s.start())
}

func TestConsoleWithTokens(t *testing.T) {
	proc.OnlyIfLong(t)
	tokens := issuer.New(t)
	s := newConsoleSite(t, proc.Setup{Elements: jaasPlugin})
	ca.File(t, s.conf, "login.config", fmt.Appendf(nil, `activemq { org.apache.activemq.oauth2.OAuth2LoginModule required issuer=%q audience=broker; };`, tokens.URL))
	s.page.SendToken(tokens.Token("ann", issuer.Claims{"groups": []string{"admins"}}))
	s.administer("http://" + s.start())

	s.page.SendToken(tokens.Token("ann", issuer.Claims{"groups": []string{"admins"}, "exp": time.Now().Add(-time.Hour).Unix()}))
	s.page.See("h1", "Your login has ended")
}

func TestConsoleWithJettyLogins(t *testing.T) {
	proc.OnlyIfLong(t)
	s := newConsoleSite(t, proc.Setup{})
	s.importJetty("")
	address := s.start()
	s.administer("http://ann:secret@" + address)
	s.page.Click("#logout")
	s.page.See("h1", "You are logged out")

	s.page.Load("http://bob:secret@" + address + "/admin/")
	s.page.See("#reason", "jetty.xml limits this request to the roles admin")
	s.page.Press("Log out")
	s.page.See("h1", "You are logged out")
}

// HAProxy ends the browser's TLS connection, and opens its own to a node.
func TestConsoleWithTLSBehindHAProxy(t *testing.T) {
	proc.OnlyIfLong(t)
	if _, err := os.Stat("/usr/sbin/haproxy"); err != nil {
		t.Skipf("%v (make deps installs it)", err)
	}
	s := newConsoleSite(t, proc.Setup{})
	root := ca.New(t, "root")
	own, trust := ca.File(t, s.conf, "console.pem", root.Issue(t, "console").PEM(t)), ca.File(t, s.conf, "ca.pem", ca.Certificates(root.Cert))
	s.importJetty(fmt.Sprintf(`<constructor-arg><bean class="org.eclipse.jetty.util.ssl.SslContextFactory"><property name="keyStorePath" value=%q/></bean></constructor-arg>`, own))
	s.start()
	address := s.freeAddress()
	changes := map[string]string{"bind :8161": "bind " + address + " ssl crt " + own, "default-server": "default-server ssl verify required ca-file " + trust}
	for i, n := range s.Nodes {
		changes[fmt.Sprintf("10.0.1.%d:8161", i+1)] = s.consoles[n]
	}
	runHAProxy(s.ctx, t, "console", changes)
	eventually(s.ctx, t, "HAProxy listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	s.page.AcceptCertificates()
	s.administer("https://ann:secret@" + address)
	s.page.Click("#logout")
	s.page.See("h1", "You are logged out")
}
