package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/security/sslcontext"
	"github.com/quorate/quorate/internal/testkit/ca"
)

const secureFile = `<broker dataDirectory="%s">
  <sslContext><sslContext keyStore="broker.pem" trustStore="trust.pem"/></sslContext>
  <transportConnectors>
    <transportConnector uri="ssl://127.0.0.1:0?needClientAuth=true"/>
    <transportConnector uri="stomp+ssl://127.0.0.1:0"/>
  </transportConnectors>
</broker>`

// TestClientsOverTLS sends a message over OpenWire and receives it over STOMP. A replaced
// certificate applies to new connections and does not close existing ones.
func TestClientsOverTLS(t *testing.T) { directAndThroughEdge(t, testClientsOverTLS) }

func testClientsOverTLS(t *testing.T, clients string) {
	root, dir := ca.New(t, "root"), t.TempDir()
	ca.File(t, dir, "broker.pem", root.Issue(t, "first").PEM(t))
	trust := ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	ann := ca.File(t, dir, "ann.pem", root.Issue(t, "ann").PEM(t))
	other := ca.File(t, dir, "other.pem", ca.Certificates(ca.New(t, "other").Cert))
	n := runStandalone(t, ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, secureFile, dir)), clients)
	stomp, openwire := n.Status().Connectors[0].Address, n.Status().Connectors[1].Address

	dial := func(url string) (*client.Client, error) {
		return client.Dial(t.Context(), url, client.Options{DialTimeout: 2 * time.Minute, HeartBeat: [2]time.Duration{-1, -1}}) // for a busy machine
	}
	for _, url := range []string{
		"ssl://" + openwire + "?socket.trustStore=" + trust, // no client certificate
		"stomp+ssl://" + stomp + "?socket.trustStore=" + other,
		"stomp://" + stomp,
	} {
		if c, err := dial(url); err == nil {
			t.Errorf("%s: the connection was accepted", url)
			c.Close()
		}
	}
	in, err := dial("ssl://" + openwire + "?socket.trustStore=" + trust + "&socket.keyStore=" + ann)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	out, err := dial("stomp+ssl://" + stomp + "?socket.trustStore=" + trust)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	sub, err := out.Subscribe(t.Context(), client.Spec{Destination: "/queue/a"})
	if err != nil {
		t.Fatal(err)
	}
	through := func(body string) {
		t.Helper()
		if err := in.Send(t.Context(), &client.Message{Destination: "/queue/a", Body: []byte(body), Persistent: true}); err != nil {
			t.Fatal(err)
		}
		if d, err := sub.Receive(t.Context()); err != nil || string(d.Body) != body {
			t.Fatalf("got %+v, %v", d, err)
		}
	}
	through("before")
	ca.File(t, dir, "broker.pem", root.Issue(t, "second").PEM(t))
	pool := x509.NewCertPool()
	pool.AddCert(root.Cert)
	eventually(t, "the new certificate is in use", func() bool {
		c, err := tls.Dial("tcp", stomp, &tls.Config{RootCAs: pool})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].Subject.CommonName == "second"
	})
	through("after")
	if a, b := in.Stats().Connects, out.Stats().Connects; a != 1 || b != 1 {
		t.Errorf("the clients connected %d and %d times", a, b)
	}
}

// A client that connected over TLS never receives a URL without TLS.
func TestURLsOfTLSConnectors(t *testing.T) {
	plain := config.Connector{Speaks: []string{"tcp"}, Bind: "0.0.0.0:61616"}
	secure := config.Connector{Speaks: []string{"tcp"}, Bind: "0.0.0.0:61617", TLS: &sslcontext.Terms{}}
	for name, c := range map[string]struct {
		connectors  []config.Connector
		addresses   config.OpenWire
		ssl, broker string
	}{
		"only TLS":      {[]config.Connector{secure}, config.OpenWire{Addresses: []string{"a:1", "b:1"}}, "ssl://a:1 ssl://b:1", "ssl://a:1"},
		"plain and TLS": {[]config.Connector{plain, secure}, config.OpenWire{Addresses: []string{"a:1", "b:1"}}, "", "tcp://a:1"},
		"TLS addresses": {[]config.Connector{plain, secure}, config.OpenWire{Addresses: []string{"a:1"}, SecureAddresses: []string{"a:2", "b:2"}}, "ssl://a:2 ssl://b:2", "tcp://a:1"},
		"no addresses":  {[]config.Connector{secure}, config.OpenWire{}, "", "ssl://a:61617"},
	} {
		n := &Node{cfg: &config.Config{Transports: c.connectors, OpenWire: c.addresses, Store: config.Store{Hostname: "a"}}}
		if got := strings.Join(n.clientURLs(secure, nil), " "); got != c.ssl {
			t.Errorf("%s: client URLs are %q, want %q", name, got, c.ssl)
		}
		if got := n.brokerURL(); got != c.broker {
			t.Errorf("%s: the broker is at %s, want %s", name, got, c.broker)
		}
	}
}

// expectOnlySuite runs a node with a Java property that enables one cipher suite, and checks its first
// handshake with a server. The format store has the attributes of the store, with %s for that server.
func expectOnlySuite(t *testing.T, property, store string) {
	t.Helper()
	const suite = tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
	var offered []uint16
	server, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		offered = hello.CipherSuites
		return nil, errors.ErrUnsupported
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	dir := t.TempDir()
	ca.File(t, dir, "trust.pem", ca.Certificates(ca.New(t, "root").Cert))
	file := fmt.Appendf(nil, `<broker dataDirectory="%s"><sslContext><sslContext trustStore="trust.pem"/></sslContext>
		<persistenceAdapter><replicatedLevelDB %s/></persistenceAdapter>
		<transportConnectors><transportConnector uri="stomp://127.0.0.1:0"/></transportConnectors></broker>`, dir, fmt.Sprintf(store, server.Addr()))
	runNode(t, World{}, config.Sources{File: ca.File(t, dir, "activemq.xml", file), Environ: []string{"QUORATE_CONSOLE=off"},
		Define: map[string]string{property: tls.CipherSuiteName(suite)}})
	defer time.AfterFunc(time.Minute, func() { server.Close() }).Stop()
	c, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.(*tls.Conn).Handshake(); !slices.Equal(offered, []uint16{suite}) {
		t.Errorf("%s: the node offers the suites %x, want %x: %v", property, offered, suite, err)
	}
}

func TestZooKeeperCipherSuites(t *testing.T) {
	t.Parallel()
	for _, property := range []string{"zookeeper.ssl.ciphersuites", "jdk.tls.client.cipherSuites"} {
		expectOnlySuite(t, property, `replicas="3" bind="tcp://127.0.0.1:0" hostname="127.0.0.1" zkSecure="true" zkAddress="%s"`)
	}
}
