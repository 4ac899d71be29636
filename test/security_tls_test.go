package test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestJavaOverTLS kills the master while a Java client sends over TLS with a required client
// certificate.
func TestJavaOverTLS(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	root, dir := ca.New(t, "root"), t.TempDir()
	broker := ca.File(t, dir, "broker.pem", root.Issue(t, "broker").PEM(t))
	trust := ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	address := fmt.Sprintf("127.0.0.1:%d", ports[0])
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, Elements: fmt.Sprintf(`<sslContext><sslContext keyStore="%s" trustStore="%s"/></sslContext>
		<transportConnectors><transportConnector uri="ssl://%s?needClientAuth=true"/></transportConnectors>`, broker, trust, address)})
	master := startComplete(ctx, t, c)

	cmd := java(ctx, t, "Sender", "failover:(ssl://"+address+")?maxReconnectDelay=200")
	cmd.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS="+strings.Join([]string{
		"-Djavax.net.ssl.trustStoreType=PKCS12", "-Djavax.net.ssl.trustStore=" + ca.File(t, dir, "trust.p12", root.TrustStore(t, "changeit")), "-Djavax.net.ssl.trustStorePassword=changeit",
		"-Djavax.net.ssl.keyStoreType=PKCS12", "-Djavax.net.ssl.keyStore=" + ca.File(t, dir, "ann.p12", root.Issue(t, "ann").Store(t, "changeit")), "-Djavax.net.ssl.keyStorePassword=changeit",
	}, " "))
	in, out := startPiped(t, cmd)
	sent := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		switch sent++; sent {
		case 50:
			kill(t, master)
		case 300:
			if _, err := io.WriteString(in, "\n"); err != nil {
				t.Error(err)
			}
		}
	}
	if err := cmd.Wait(); err != nil || sent < 300 {
		t.Errorf("the client sent %d messages: %v", sent, err)
	}
}
