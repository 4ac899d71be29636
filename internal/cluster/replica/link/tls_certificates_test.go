package link

import (
	"crypto/x509"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/security/sslcontext"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/memnet"
)

// hosts returns an option that issues a certificate for the given hosts instead of this machine.
func hosts(names ...string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = names, nil }
}

// stores returns the TLS context of a node with the key pair own. It trusts the CA trust, which has
// revoked the given certificates.
func stores(t testing.TB, trust, own *ca.Pair, revoked ...*ca.Pair) *sslcontext.Context {
	t.Helper()
	dir := t.TempDir()
	c, err := sslcontext.Open(sslcontext.Settings{
		KeyStore:   sslcontext.File{Path: ca.File(t, dir, "own.pem", own.PEM(t))},
		TrustStore: sslcontext.File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(trust.Cert))},
		Revoked:    ca.File(t, dir, "revoked.pem", trust.Revoke(t, time.Now().Add(time.Hour), revoked...)),
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestTLSCombinations connects two nodes on which certificates are required, optional or off. If they cannot
// connect, each must log the specific reason.
func TestTLSCombinations(t *testing.T) {
	const none, keys, certificates = "no link", "keys", "certificates"
	type side struct {
		tls, optional bool
		name          string // TLSName
		host          string // host in its certificate; empty for its own name
		stranger      bool   // another CA issued the certificate
		revoked       bool
	}
	must, both, bare := side{tls: true}, side{tls: true, optional: true}, side{}
	for name, c := range map[string]struct {
		a, b       side
		want       string
		logA, logB string // expected in the logs of a and b
	}{
		"both with TLS":         {must, must, certificates, "Replication connection is encrypted", `certificate="CN=a"`},
		"both without":          {bare, bare, keys, "", ""},
		"one with, one without": {must, bare, none, "b has no certificate, but a requires one", "the peer uses certificates, but this node does not"},
		"without, the other with": {bare, must, none, "refused by the peer: a has no certificate, but b requires one",
			"this node uses certificates, but the peer does not"},
		"optional, without":      {both, bare, keys, "Replication connection is encrypted, but uses no certificate", "the peer uses certificates, but this node does not"},
		"both optional":          {both, both, certificates, "Replication connection is encrypted", "Replication connection is encrypted"},
		"optional, required":     {both, must, certificates, "Replication connection is encrypted", "Replication connection is encrypted"},
		"another host":           {must, side{tls: true, host: "c"}, none, "the certificate of CN=b is valid for c, but not for b", "the peer rejected the TLS handshake"},
		"another host, accepted": {both, side{tls: true, optional: true, host: "c"}, keys, "the certificate of CN=b is valid for c, but not for b", "Replication connection is encrypted, but uses no certificate"},
		"another host, optional": {side{tls: true, optional: true, host: "c"}, must, none, "the certificate of CN=a is valid for c, but not for a; without a certificate: refused", ""},
		"a configured name": {side{tls: true, name: "node", host: "node"}, side{tls: true, name: "node", host: "node"}, certificates,
			"Replication connection is encrypted", "Replication connection is encrypted"},
		"without the configured name": {side{tls: true, name: "node", host: "node"}, side{tls: true, name: "node"}, none, "the certificate of CN=b is valid for b, but not for node", ""},
		"another CA":                  {must, side{tls: true, stranger: true}, none, "the certificate of CN=b: x509: certificate signed by unknown authority", "the peer rejected the TLS handshake"},
		"revoked":                     {must, side{tls: true, revoked: true}, none, "the certificate of CN=b was revoked on", "the peer rejected the TLS handshake"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, root := memnet.New(1), ca.New(t, "root")
				var revoked []*ca.Pair
				issue := func(name string, s side) *ca.Pair {
					issuer, host := root, name
					if s.stranger {
						issuer = ca.New(t, "other")
					}
					if s.host != "" {
						host = s.host
					}
					p := issuer.Issue(t, name, hosts(host))
					if s.revoked {
						revoked = append(revoked, p)
					}
					return p
				}
				pairs := map[string]*ca.Pair{"a": issue("a", c.a), "b": issue("b", c.b)}
				begin := func(host string, id ID, s side, peer string) *member {
					return joinWith(t, n.Host(host), host, id, 1, func(conf *Config) {
						if s.tls {
							conf.TLS = stores(t, root, pairs[host], revoked...).Mutual()
						}
						conf.Token, conf.TLSName, conf.TLSOptional = "", s.name, s.optional
					}, peer)
				}
				a, b := begin("a", 1, c.a, "b:1"), begin("b", 2, c.b, "a:1")
				time.Sleep(10 * time.Second)
				for m, peer := range map[*member]ID{a: 2, b: 1} {
					got := none
					if p := m.Peers(); len(p) == 1 && p[0].ID == peer {
						got = map[bool]string{false: keys, true: certificates}[p[0].Proof.Approved]
					}
					if got != c.want {
						t.Errorf("%s: %s, want %s\n%s", m.hello.MemberName, got, c.want, m.lines.all())
					}
				}
				for m, want := range map[*member]string{a: c.logA, b: c.logB} {
					if m.lines.count(want) == 0 {
						t.Errorf("%s did not log %q:\n%s", m.hello.MemberName, want, m.lines.all())
					}
				}
				a.leave(t)
				b.leave(t)
			})
		})
	}
}

// An expired certificate is logged once for each direction, not for each attempt.
func TestExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, root := memnet.New(1), ca.New(t, "root")
		over := func(own *ca.Pair) func(*Config) { return func(c *Config) { c.TLS = stores(t, root, own).Mutual() } }
		a := joinWith(t, n.Host("a"), "a", 1, 1, over(root.Issue(t, "a", hosts("a"))), "b:1")
		b := joinWith(t, n.Host("b"), "b", 2, 1, over(root.Issue(t, "b", hosts("b"), ca.Expired)), "a:1")
		time.Sleep(30 * time.Second)
		if got := a.lines.count("has expired"); got != 2 {
			t.Errorf("%d log lines report the expiry, want 2:\n%s", got, a.lines.all())
		}
		a.leave(t)
		b.leave(t)
	})
}

// A stream uses certificates if its link does.
func TestStreamsOverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, root := memnet.New(1), ca.New(t, "root")
		secure := func(c *Config) { c.TLS = stores(t, root, root.Issue(t, "all", hosts("a", "b"))).Mutual() }
		a, b := joinWith(t, n.Host("a"), "a", 1, 1, secure, "b:1"), joinWith(t, n.Host("b"), "b", 2, 1, secure, "a:1")
		time.Sleep(time.Second)
		c, err := a.Open(t.Context(), 2, "snapshot")
		if err != nil {
			t.Fatal(err)
		}
		if c.(*conn).mode != byCertificate {
			t.Error("the stream uses no certificates")
		}
		if _, err := c.Write(make([]byte, 1<<20)); err != nil {
			t.Error(err)
		}
		c.Close()
		time.Sleep(time.Second)
		if len(b.seen("stream")) != 1 {
			t.Error("the handler did not receive the stream")
		}
		a.leave(t)
		b.leave(t)
	})
}

// Renewing a certificate does not break existing links. New links use the new certificate.
func TestRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, root, dir := memnet.New(1), ca.New(t, "root"), t.TempDir()
		write := func(name string) { ca.File(t, dir, "own.pem", root.Issue(t, name, hosts("a", "b")).PEM(t)) }
		write("first")
		context, err := sslcontext.Open(sslcontext.Settings{
			KeyStore:   sslcontext.File{Path: filepath.Join(dir, "own.pem")},
			TrustStore: sslcontext.File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))},
		})
		if err != nil {
			t.Fatal(err)
		}
		go context.Watch(t.Context(), slog.New(slog.DiscardHandler))
		secure := func(c *Config) { c.TLS = context.Mutual() }
		a, b := joinWith(t, n.Host("a"), "a", 1, 1, secure, "b:1"), joinWith(t, n.Host("b"), "b", 2, 1, secure, "a:1")
		time.Sleep(time.Second)
		write("second certificate") // a different size, because the modification time may not change
		time.Sleep(10 * time.Second)
		if len(a.seen("down")) != 0 || a.lines.count("CN=first") != 1 {
			t.Errorf("the renewal broke the link:\n%s", a.lines.all())
		}
		n.Reset("a", "b")
		time.Sleep(time.Second)
		if len(a.Peers()) != 1 || a.lines.count("CN=second certificate") != 1 {
			t.Errorf("the new certificate is not used:\n%s", a.lines.all())
		}
		a.leave(t)
		b.leave(t)
	})
}

// A connection with invalid input is rejected with exactly one log line, however much it sends.
func TestInvalidInputBeforeTLS(t *testing.T) {
	record := func(size int) string { return "\x16\x03\x01" + string([]byte{byte(size >> 8), byte(size)}) }
	hello := record(1<<14) + "\x01\x00\xff\xfc" // announces a message longer than one record
	for name, c := range map[string]struct{ sent, want string }{
		"nothing":         {"", "EOF"},
		"another service": {"GET / HTTP/1.1\r\n\r\n", "does not use the replication protocol"},
		"no record":       {"\x16GET / HTTP/1.1\r\n\r\n", "first record does not look like a TLS handshake"},
		"half a record":   {record(100) + "\x01\x00", "EOF"},
		"without end":     {hello + strings.Repeat(strings.Repeat("x", 1<<14-4)+record(1<<14)+"xxxx", 3), "before authenticating"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, root := memnet.New(1), ca.New(t, "root")
				a := joinWith(t, n.Host("a"), "a", 1, 1, func(c *Config) { c.TLS = stores(t, root, root.Issue(t, "a", hosts("a"))).Mutual() })
				conn, err := n.Host("stranger").Dial(t.Context(), "a:1")
				if err != nil {
					t.Fatal(err)
				}
				_, _ = io.WriteString(conn, c.sent) // the peer may close the connection early
				conn.Close()
				time.Sleep(10 * time.Second)
				if a.lines.count("Rejected a replication connection") != 1 || a.lines.count(c.want) != 1 {
					t.Errorf("%q was not logged exactly once:\n%s", c.want, a.lines.all())
				}
				a.leave(t)
			})
		})
	}
}
