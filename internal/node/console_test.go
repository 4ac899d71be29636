package node

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// consoleAddress starts a node with the beans in its jetty.xml, and returns the address of its console.
func consoleAddress(t *testing.T, dir, beans string) (*testNode, string) {
	t.Helper()
	ca.File(t, dir, "jetty.xml", []byte("<beans>"+beans+"</beans>"))
	n := runStandalone(t, ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, `<beans><broker dataDirectory=%q><transportConnectors>
		<transportConnector uri="tcp://127.0.0.1:0"/></transportConnectors></broker><import resource="jetty.xml"/></beans>`, dir)), proc.ConsoleLogin...)
	eventually(t, "the console is open", func() bool { return n.Status().Console != "" })
	_, address, _ := strings.Cut(n.Status().Console, "://")
	return n, address
}

const consoleConnector = `<bean class="org.eclipse.jetty.server.ServerConnector"><property name="host" value="127.0.0.1"/><property name="port" value="0"/>%s</bean>`

// statusOver sends a request as admin, and returns the status, or 0 if the connection fails.
func statusOver(c net.Conn, path string) int {
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic YWRtaW46YWRtaW4=\r\n\r\n", path)
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}

func TestConsoleNeedsClientCertificate(t *testing.T) {
	root, dir := ca.New(t, "root"), t.TempDir()
	_, address := consoleAddress(t, dir, fmt.Sprintf(consoleConnector, `<constructor-arg ref="tls"/>`)+fmt.Sprintf(
		`<bean id="tls" class="org.eclipse.jetty.util.ssl.SslContextFactory$Server"><property name="keyStorePath" value=%q/>
		<property name="trustStorePath" value=%q/><property name="needClientAuth" value="true"/></bean>`,
		ca.File(t, dir, "key.pem", root.Issue(t, "node").PEM(t)), ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))))
	roots := x509.NewCertPool()
	roots.AddCert(root.Cert)
	for client, want := range map[*ca.Pair]int{root.Issue(t, "ann"): http.StatusOK, ca.New(t, "other").Issue(t, "eve"): 0, nil: 0} {
		cfg := &tls.Config{RootCAs: roots}
		if client != nil {
			pair, err := tls.X509KeyPair(client.PEM(t), client.PEM(t))
			if err != nil {
				t.Fatal(err)
			}
			cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}
		c, err := (&tls.Dialer{Config: cfg}).DialContext(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err) // in TLS 1.3 the client learns of a refusal after its handshake
		}
		if got := statusOver(c, "/api/v1/me"); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
		c.Close()
	}
}

func TestHealthChecksHaveTheirOwnCapacity(t *testing.T) {
	n, address := consoleAddress(t, t.TempDir(), fmt.Sprintf(consoleConnector, ""))
	dial := func() net.Conn {
		c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	for i := range n.files.console + 20 {
		path, want := "/api/v1/me", http.StatusOK
		if i >= n.files.console && i%2 == 0 { // the reserve serves an operator, but no application
			path, want = "/api/message/q", http.StatusServiceUnavailable
		}
		if got := statusOver(dial(), path); got != want {
			t.Fatalf("connection %d: got %d, want %d", i, got, want)
		}
	}
	for range 20 {
		dial() // idle connections
	}
	for _, path := range []string{"/livez", "/readyz", "/leaderz"} {
		if got := statusOver(dial(), path); got != http.StatusOK {
			t.Errorf("%s: %d", path, got)
		}
	}
}
