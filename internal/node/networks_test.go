package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// securedBrokerXML configures a broker with password logins and a TLS connector that requires a
// client certificate.
const securedBrokerXML = `<broker brokerName="%s" dataDirectory="%s">
  <plugins><simpleAuthenticationPlugin><users>
    <authenticationUser username="ann" password="a" groups="all"/><authenticationUser username="net" password="%s" groups="all"/>
  </users></simpleAuthenticationPlugin></plugins>
  <sslContext><sslContext keyStore="%s" trustStore="%s"/></sslContext>
  <transportConnectors><transportConnector uri="tcp://127.0.0.1:0"/><transportConnector uri="ssl://127.0.0.1:0?needClientAuth=true"/></transportConnectors>
  %s
</broker>`

// runXML starts a node with the given configuration, and returns it once it is master.
func runXML(t *testing.T, xml string) *testNode {
	t.Helper()
	return runStandalone(t, ca.File(t, t.TempDir(), "activemq.xml", []byte(xml)))
}

// A network connector authenticates at both brokers, and the status reports its state.
func TestNetworkWithLogins(t *testing.T) {
	t.Parallel()
	root, dir := ca.New(t, "root"), t.TempDir()
	trust := ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	key := ca.File(t, dir, "broker.pem", root.Issue(t, "broker").PEM(t))
	address := func(n *testNode, name string) string {
		all := n.Status().Connectors
		return all[slices.IndexFunc(all, func(c console.Connector) bool { return c.Name == name })].Address
	}
	far := runXML(t, fmt.Sprintf(securedBrokerXML, "far", t.TempDir(), "theirs", key, trust, ""))
	near := runXML(t, fmt.Sprintf(securedBrokerXML, "near", t.TempDir(), "ours", key, trust, `<networkConnectors>
		<networkConnector name="good" userName="net" password="ours" remoteUserName="net" remotePassword="theirs" uri="static:(ssl://`+address(far, "ssl")+`)"/>
		<networkConnector name="bad" userName="net" password="ours" uri="static:(ssl://`+address(far, "ssl")+`)"/>
	</networkConnectors>`))
	dial := func(n *testNode) *client.Client {
		c, err := client.Dial(t.Context(), "tcp://"+address(n, "openwire"), client.Options{Login: "ann", Passcode: "a", DialTimeout: 2 * time.Minute, HeartBeat: [2]time.Duration{-1, -1}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	if err := dial(near).Send(t.Context(), &client.Message{Destination: "/queue/q", Persistent: true, Body: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	sub, err := dial(far).Subscribe(t.Context(), client.Spec{Destination: "/queue/q"})
	if err != nil {
		t.Fatal(err)
	}
	if d, err := sub.Receive(t.Context()); err != nil || string(d.Body) != "1" {
		t.Fatalf("got %+v, %v", d, err)
	}
	near.await("the status shows both bridges", func(st console.Status) bool {
		good, bad := st.Bridges[0], st.Bridges[1]
		return good.Forwarded == 1 && good.Broker == "far" && good.Connected && !bad.Connected && bad.Refused && strings.Contains(bad.Trouble, "password is invalid")
	})
}

// The broker has no connector. Another broker has removed its duplex connector.
func TestUnreadBacklogOfABridgeIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, topic := solo.Start(t, master.Config{}).Broker, message.Destination{Kind: message.Topic, Name: "t"}
		for id, name := range map[string]string{"removed": "NC-DS_a_t", "connected": "NC-DS_b_t", "application": "s"} {
			conn, err := b.Connect(broker.ConnInfo{ClientID: id}, solo.Idle{})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			sub, err := conn.Subscribe(broker.Spec{Destination: topic, DurableName: name})
			if err != nil {
				t.Fatal(err)
			}
			if id != "connected" {
				sub.Close(nil)
			}
		}
		var log strings.Builder
		ctx, stop := context.WithCancel(t.Context())
		go watchBacklogs(ctx, b, slog.New(slog.NewTextHandler(&log, nil)))
		for range 5 {
			if _, err := b.Post(ctx, &message.Message{Destination: topic, Persistent: true}); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Minute + time.Second)
		}
		stop()
		synctest.Wait()
		if got := log.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "client=removed messages=2") || !strings.Contains(got, "client=removed messages=4") {
			t.Errorf("the log has:\n%s", got)
		}
	})
}
