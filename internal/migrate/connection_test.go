package migrate

import (
	"crypto/tls"
	"testing"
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
