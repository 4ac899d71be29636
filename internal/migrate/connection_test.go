package migrate

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/protocol/openwire"
)

// Run retries after a lost connection, so it would repeat a permanent error for ever.
func TestConnectionThatIsClosedTwiceIsNotLost(t *testing.T) {
	from, _, _ := startBrokers(t)
	conn := from.client("c")
	m := &mover{conns: []*connection{conn}}
	conn.disconnect()
	if m.close(); m.connectionLost() {
		t.Error("the connection counts as lost")
	}
}

func TestHasLogin(t *testing.T) {
	for b, want := range map[Broker]bool{
		{URL: "ssl://a:1?socket.trustStore=ca.pem", TLS: &tls.Config{}}: false,
		{User: "u"}:         true,
		{Password: "token"}: true,
		{URL: "failover:(ssl://a:1)?nested.socket.keyStore=u.pem"}:   true,
		{TLS: &tls.Config{Certificates: make([]tls.Certificate, 1)}}: true,
	} {
		if got := b.hasLogin(); got != want {
			t.Errorf("hasLogin of %+v = %v, want %v", b, got, want)
		}
	}
}

func TestUnsupportedReleaseIsRefused(t *testing.T) {
	t.Parallel()
	current, other := start(t, master.Config{Name: "current"}), start(t, master.Config{Name: "other"})
	for version, refused := range map[string]bool{
		"82c30656": true, "5d22405-dirty": true, "dev": true, "v0.0.0-20260101000000-82c306560000": true, "v0.3": true,
		"0.4.0-dev+de15b04e": false, "0.4.0": false, "v0.30.1": false, "1.0.0": false,
	} {
		b := Broker{URL: "tcp://" + other.node.Serve(func(ctx context.Context, conn net.Conn) {
			_ = openwire.Serve(ctx, conn, other.node.Broker, openwire.Options{BrokerName: "other", Version: version}) // the client reports any error
		})}
		_, asSource := Run(testContext(t), Options{From: b, To: current.Broker})
		_, asTarget := Run(testContext(t), Options{From: current.Broker, To: b})
		_, ofImport := Import(testContext(t), ImportOptions{To: b})
		for _, err := range []error{asSource, asTarget, ofImport} {
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "upgrade all its nodes") {
				t.Errorf("version %s: got %v", version, err)
			}
		}
	}
}
