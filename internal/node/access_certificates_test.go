package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/ca"
)

const certifiedFile = `<broker dataDirectory="%s" populateJMSXUserID="true">
  <sslContext><sslContext keyStore="broker.pem" trustStore="trust.pem"/></sslContext>
  <plugins>
    <jaasDualAuthenticationPlugin configuration="passwords" sslConfiguration="certificates"/>
    <authorizationPlugin><map><authorizationMap><authorizationEntries>
      <authorizationEntry queue=">" read="readers" write="writers" admin="readers,writers"/>
      <authorizationEntry topic=">" read="readers" write="readers" admin="readers"/>
    </authorizationEntries></authorizationMap></map></authorizationPlugin>
  </plugins>
  <transportConnectors>
    <transportConnector name="openwire" uri="ssl://127.0.0.1:0?wantClientAuth=true"/>
    <transportConnector name="secure" uri="stomp+ssl://127.0.0.1:0?needClientAuth=true"/>
    <transportConnector name="plain" uri="stomp://127.0.0.1:0"/>
  </transportConnectors>
</broker>`

const certifiedLogins = `
passwords { org.apache.activemq.jaas.PropertiesLoginModule required
  org.apache.activemq.jaas.properties.user="users.properties" org.apache.activemq.jaas.properties.group="groups.properties"; };
certificates { org.apache.activemq.jaas.TextFileCertificateLoginModule required
  org.apache.activemq.jaas.textfiledn.user="subjects.properties" org.apache.activemq.jaas.textfiledn.group="groups.properties"; };`

// Over OpenWire and STOMP, the client certificate determines the user, the permissions, and the
// user name in messages and advisories. The connection closes when the certificate is mapped to
// another user.
func TestLoginsByCertificate(t *testing.T) { directAndThroughEdge(t, testLoginsByCertificate) }

func testLoginsByCertificate(t *testing.T, clients string) {
	root, dir := ca.New(t, "root"), t.TempDir()
	for name, text := range map[string]string{
		"login.config": certifiedLogins, "users.properties": "bob=b\n", "subjects.properties": "ann=CN=ann\ncarl=/CN=carl.*/\n", "groups.properties": "writers=ann,carl\nreaders=bob\n",
	} {
		ca.File(t, dir, name, []byte(text))
	}
	ca.File(t, dir, "broker.pem", root.Issue(t, "broker").PEM(t))
	trust := ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	n := runStandalone(t, ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, certifiedFile, dir)), clients)
	urls := map[string]string{}
	for _, c := range n.Status().Connectors {
		urls[c.Name] = c.Address
	}
	urls["openwire"], urls["secure"], urls["plain"] = "ssl://"+urls["openwire"], "stomp+ssl://"+urls["secure"], "stomp://"+urls["plain"]
	dial := func(connector, owner string, o client.Options) (*client.Client, error) {
		url := urls[connector]
		if connector != "plain" {
			url += "?socket.trustStore=" + trust
		}
		if owner != "" {
			url += "&socket.keyStore=" + ca.File(t, dir, owner+".pem", root.Issue(t, owner).PEM(t))
		}
		o.DialTimeout, o.HeartBeat = 2*time.Minute, [2]time.Duration{-1, -1} // for a busy machine
		return client.Dial(t.Context(), url, o)
	}
	for _, c := range []struct{ connector, owner, user, want string }{
		{"openwire", "", "bob", "Unable to authenticate transport without SSL certificate."},
		{"openwire", "eve", "bob", "No user for client certificate: CN=eve"},
		{"secure", "eve", "ann", "No user for client certificate: CN=eve"},
		{"plain", "", "ann", "User name [ann] or password is invalid."},
	} {
		in, err := dial(c.connector, c.owner, client.Options{Login: c.user, Passcode: "b"})
		if err == nil {
			in.Close()
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s as %q with the certificate of %q: got %v, want %s", c.connector, c.user, c.owner, err, c.want)
		}
	}

	bob, err := dial("plain", "", client.Options{Login: "bob", Passcode: "b"})
	if err != nil {
		t.Fatal(err)
	}
	defer bob.Close()
	connections, err := bob.Subscribe(t.Context(), client.Spec{Destination: "/topic/ActiveMQ.Advisory.Connection"})
	if err != nil {
		t.Fatal(err)
	}
	messages, err := bob.Subscribe(t.Context(), client.Spec{Destination: "/queue/a"})
	if err != nil {
		t.Fatal(err)
	}
	lost := make(chan error, 100)
	for _, c := range []struct{ connector, owner, user string }{{"openwire", "carl 1", "carl"}, {"secure", "ann", "ann"}} {
		o := client.Options{Login: "bob", Passcode: "b"} // bob may not send
		if c.user == "ann" {
			o.Changed = func(e client.Event) { lost <- e.Err }
		}
		in, err := dial(c.connector, c.owner, o)
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		for user := ""; user != c.user; { // skip the advisory for bob's own connection
			d, err := connections.Receive(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			user = d.Header("userName")
		}
		if err := in.Send(t.Context(), &client.Message{Destination: "/queue/a", Persistent: true}); err != nil {
			t.Fatal(err)
		}
		if d, err := messages.Receive(t.Context()); err != nil || d.Header("JMSXUserID") != c.user {
			t.Errorf("over %s: got %+v, %v, want a message of %s", c.connector, d, err, c.user)
		}
	}
	ca.File(t, dir, "subjects.properties", []byte("anna=CN=ann\ncarl=/CN=carl.*/\n"))
	for err := error(nil); err == nil; { // skip the connect event
		select {
		case err = <-lost:
		case <-time.After(2 * time.Minute):
			t.Fatal("ann is still connected although her certificate now maps to another user")
		}
	}
}
