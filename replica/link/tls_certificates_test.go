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

	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/memnet"
	"github.com/quorate/quorate/sslcontext"
)

// hosts makes a certificate one for other hosts than this machine.
func hosts(names ...string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = names, nil }
}

// stores returns what a node reads that has a pair, and trusts an authority that has revoked others.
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

// TestWhoIsLinked: two nodes, each with TLS, without, or with both as long as a cluster gets it. What
// keeps them apart is in the log of each, by its name.
func TestTLSCombinations(t *testing.T) {
	const none, plain, encrypted = "no link", "plain", "encrypted"
	type side struct {
		tls, optional bool
		name          string // TLSName
		host          string // of its certificate; "": its own
		stranger      bool   // another authority has issued it
		revoked       bool
	}
	must, both, bare := side{tls: true}, side{tls: true, optional: true}, side{}
	for name, c := range map[string]struct {
		a, b       side
		want       string
		logA, logB string // has to be in a's log, and in b's
	}{
		"both with TLS":         {must, must, encrypted, "A link is encrypted", `certificate="CN=a"`},
		"both without":          {bare, bare, plain, "", ""},
		"one with, one without": {must, bare, none, "b has no TLS, and a takes only links that have it", "it speaks TLS, and this node does not"},
		"without, the other with": {bare, must, none, "refused by the other side: a has no TLS, and b takes only links that have it",
			"it has no TLS, and this node wants it"},
		"on the way, without":      {both, bare, plain, "A link is not encrypted", "it speaks TLS, and this node does not"},
		"on the way, both":         {both, both, encrypted, "A link is encrypted", "A link is encrypted"},
		"on the way, with":         {both, must, encrypted, "A link is encrypted", "A link is encrypted"},
		"another host":             {must, side{tls: true, host: "c"}, none, "the certificate of CN=b is for c, and not for b", "it refuses TLS"},
		"another host, accepted":   {both, side{tls: true, optional: true, host: "c"}, plain, "the certificate of CN=b is for c, and not for b", "A link is not encrypted"},
		"another host, on the way": {side{tls: true, optional: true, host: "c"}, must, none, "the certificate of CN=a is for c, and not for a; without TLS: refused", ""},
		"a configured name": {side{tls: true, name: "node", host: "node"}, side{tls: true, name: "node", host: "node"}, encrypted,
			"A link is encrypted", "A link is encrypted"},
		"without the configured name": {side{tls: true, name: "node", host: "node"}, side{tls: true, name: "node"}, none, "the certificate of CN=b is for b, and not for node", ""},
		"another authority":           {must, side{tls: true, stranger: true}, none, "the certificate of CN=b: x509: certificate signed by unknown authority", "it refuses TLS"},
		"revoked":                     {must, side{tls: true, revoked: true}, none, "the certificate of CN=b: it was revoked on", "it refuses TLS"},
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
						conf.TLSName, conf.TLSOptional = s.name, s.optional
					}, peer)
				}
				a, b := begin("a", 1, c.a, "b:1"), begin("b", 2, c.b, "a:1")
				time.Sleep(10 * time.Second)
				for m, peer := range map[*member]ID{a: 2, b: 1} {
					got := none
					if len(m.Peers()) == 1 {
						got = plain
					}
					if m.Encrypted(peer) {
						got = encrypted
					}
					if got != c.want {
						t.Errorf("%s: %s, want %s\n%s", m.hello.Seat, got, c.want, m.lines.all())
					}
				}
				for m, want := range map[*member]string{a: c.logA, b: c.logB} {
					if m.lines.count(want) == 0 {
						t.Errorf("%s does not say %q:\n%s", m.hello.Seat, want, m.lines.all())
					}
				}
				a.leave(t)
				b.leave(t)
			})
		})
	}
}

// TestExpired: a certificate that has ended is told of once from each side, and not with each attempt.
func TestExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, root := memnet.New(1), ca.New(t, "root")
		over := func(own *ca.Pair) func(*Config) { return func(c *Config) { c.TLS = stores(t, root, own).Mutual() } }
		a := joinWith(t, n.Host("a"), "a", 1, 1, over(root.Issue(t, "a", hosts("a"))), "b:1")
		b := joinWith(t, n.Host("b"), "b", 2, 1, over(root.Issue(t, "b", hosts("b"), ca.Expired)), "a:1")
		time.Sleep(30 * time.Second)
		if got := a.lines.count("has expired"); got != 2 {
			t.Errorf("%d lines say so:\n%s", got, a.lines.all())
		}
		a.leave(t)
		b.leave(t)
	})
}

// TestStreamsOverTLS: a stream is encrypted as its link is.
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
		if !overTLS(c) {
			t.Error("it is not encrypted")
		}
		if _, err := c.Write(make([]byte, 1<<20)); err != nil {
			t.Error(err)
		}
		c.Close()
		time.Sleep(time.Second)
		if len(b.seen("stream")) != 1 {
			t.Error("nobody was handed the stream")
		}
		a.leave(t)
		b.leave(t)
	})
}

// TestRenewal: a new certificate costs no link, and counts for the next one.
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
		write("second certificate") // of another length: the clock of the files may stand still
		time.Sleep(10 * time.Second)
		if len(a.seen("down")) != 0 || a.lines.count("CN=first") != 1 {
			t.Errorf("the link did not last:\n%s", a.lines.all())
		}
		n.Reset("a", "b")
		time.Sleep(time.Second)
		if !a.Encrypted(2) || a.lines.count("CN=second certificate") != 1 {
			t.Errorf("the new certificate does not count:\n%s", a.lines.all())
		}
		a.leave(t)
		b.leave(t)
	})
}

// TestStrangersBeforeTLS: what does not become a link leaves a line that says so, however long it is.
func TestInvalidInputBeforeTLS(t *testing.T) {
	record := func(size int) string { return "\x16\x03\x01" + string([]byte{byte(size >> 8), byte(size)}) }
	hello := record(1<<14) + "\x01\x00\xff\xfc" // it announces more than one record
	for name, c := range map[string]struct{ sent, want string }{
		"nothing":         {"", "EOF"},
		"another service": {"GET / HTTP/1.1\r\n\r\n", "not a node of this protocol"},
		"no record":       {"\x16GET / HTTP/1.1\r\n\r\n", "first record does not look like a TLS handshake"},
		"half a record":   {record(100) + "\x01\x00", "EOF"},
		"without end":     {hello + strings.Repeat(strings.Repeat("x", 1<<14-4)+record(1<<14)+"xxxx", 3), "before it proved who it is"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, root := memnet.New(1), ca.New(t, "root")
				a := joinWith(t, n.Host("a"), "a", 1, 1, func(c *Config) { c.TLS = stores(t, root, root.Issue(t, "a", hosts("a"))).Mutual() })
				conn, err := n.Host("stranger").Dial(t.Context(), "a:1")
				if err != nil {
					t.Fatal(err)
				}
				_, _ = io.WriteString(conn, c.sent) // it may be cut short
				conn.Close()
				time.Sleep(10 * time.Second)
				if a.lines.count("A link is refused") != 1 || a.lines.count(c.want) != 1 {
					t.Errorf("it does not say %q once:\n%s", c.want, a.lines.all())
				}
				a.leave(t)
			})
		})
	}
}
