package sslcontext

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"io"
	"log/slog"
	"math/big"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// TestEveryRevocationListCounts checks that a revoked certificate is rejected regardless of the
// order and encoding of the lists, and even if it is in the trust store.
func TestEveryRevocationListCounts(t *testing.T) {
	now := time.Now()
	root := ca.New(t, "root")
	middle := root.Issue(t, "middle", func(c *x509.Certificate) {
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	})
	ann, bob := root.Issue(t, "ann"), middle.Issue(t, "bob")
	end := now.Add(time.Hour)
	older, newer, expired := root.Revoke(t, end), root.Revoke(t, end, ann), root.Revoke(t, now.Add(-time.Hour))
	der := func(list []byte) []byte {
		block, _ := pem.Decode(list)
		return block.Bytes
	}
	delta, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(2), ThisUpdate: now, NextUpdate: end,
		ExtraExtensions: []pkix.Extension{{Id: deltaIndicator, Critical: true, Value: []byte{2, 1, 1}}}}, root.Cert, root.Key)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		lists   []byte
		trusted *ca.Pair // trusted in addition to the root
		client  *ca.Pair
		want    string
	}{
		"the newer list last":     {slices.Concat(older, newer), root, ann, "CN=ann was revoked"},
		"the newer list first":    {slices.Concat(newer, older), root, ann, "CN=ann was revoked"},
		"DER":                     {slices.Concat(der(older), der(newer)), root, ann, "CN=ann was revoked"},
		"PEM after DER":           {slices.Concat(der(older), newer), root, ann, "CN=ann was revoked"},
		"version 1":               {version1(t, root, der(older)), root, ann, ""},
		"version 1, revoked":      {slices.Concat(version1(t, root, der(older)), version1(t, root, der(newer))), root, ann, "CN=ann was revoked"},
		"version 1, wrong key":    {version1(t, middle, der(older)), root, ann, "not signed by its issuer"},
		"a trusted client":        {newer, ann, ann, "CN=ann was revoked"},
		"a trusted CA":            {slices.Concat(middle.Revoke(t, end), root.Revoke(t, end, middle)), middle, bob, "CN=middle was revoked"},
		"only a delta list":       {delta, root, ann, "there is no certificate revocation list"},
		"a damaged list":          {slices.Concat(older, bytes.Replace(newer, []byte("\n"), []byte("\n!"), 1)), root, ann, "only 1 of the 2 certificate revocation lists"},
		"a replaced expired list": {slices.Concat(expired, older), root, ann, ""},
	} {
		dir := t.TempDir()
		s := Settings{TrustStore: File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert, c.trusted.Cert))}, Revoked: ca.File(t, dir, "revoked", c.lists)}
		m, err := load(&s)
		if err == nil {
			_, err = m.verify(c.client.Chain(), now)
			if remarks := m.expiryWarnings(&s, now); len(remarks) > 0 {
				t.Errorf("%s: unexpected remarks %v", name, remarks)
			}
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// version1 removes the version and the extensions from a list, and signs it again.
func version1(t *testing.T, signer *ca.Pair, der []byte) []byte {
	var list struct {
		Fields    []asn1.RawValue
		Algorithm asn1.RawValue
		Signature asn1.BitString
	}
	check := func(data []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	check(asn1.Unmarshal(der, &list))
	list.Fields = list.Fields[1 : len(list.Fields)-1]
	signature := check(crypto.SignMessage(signer.Key, rand.Reader, check(asn1.Marshal(list.Fields)), crypto.SHA256))
	list.Signature = asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}
	return check(asn1.Marshal(list))
}

func TestClientRefusesARevokedBroker(t *testing.T) {
	root, dir := ca.New(t, "root"), t.TempDir()
	good, revoked := root.Issue(t, "good"), root.Issue(t, "revoked")
	c := Client{TrustStore: File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))}, Revoked: ca.File(t, dir, "crl.pem", root.Revoke(t, time.Now().Add(time.Hour), revoked))}
	for _, c.AnyHost = range []bool{false, true} {
		for _, broker := range []*ca.Pair{good, revoked} {
			server, err := Open(Settings{KeyStore: File{Path: ca.File(t, t.TempDir(), "broker.pem", broker.PEM(t))}})
			cfg := &tls.Config{ServerName: "localhost"}
			if err = cmp.Or(err, c.Apply(cfg)); err != nil {
				t.Fatal(err)
			}
			if _, err, _ = handshake(t, cfg, server.Config(Terms{})); (err != nil && strings.Contains(err.Error(), "was revoked")) != (broker == revoked) || broker == good && err != nil {
				t.Errorf("%s, any host %v: %v", broker.Cert.Subject, c.AnyHost, err)
			}
		}
	}
}

// nodeContext returns the context of a node whose CA has revoked nothing yet. Its files are in dir.
func nodeContext(t *testing.T, dir string, root, own *ca.Pair) *Context {
	t.Helper()
	c, err := Open(Settings{KeyStore: File{Path: ca.File(t, dir, "own.pem", own.PEM(t))},
		TrustStore: File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))},
		Revoked:    ca.File(t, dir, "crl.pem", root.Revoke(t, time.Now().Add(time.Hour)))})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// connect opens a connection whose server discards its input.
func connect(t *testing.T, client, server *tls.Config) Conn {
	t.Helper()
	a, b := net.Pipe()
	t.Cleanup(func() { a.Close() })
	go func() { _, _ = io.Copy(io.Discard, tls.Server(b, server)) }()
	c, err := Dial(a, client, "localhost")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Only one end learns of the revocation, because a revoked peer cannot be trusted to disconnect.
func TestRevocationClosesBothDirections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, dir := ca.New(t, "root"), t.TempDir()
		own, revoked := nodeContext(t, dir, root, root.Issue(t, "own")), root.Issue(t, "revoked")
		go own.Watch(t.Context(), slog.New(slog.DiscardHandler))
		conns := map[*ca.Pair]map[string]Conn{}
		for _, p := range []*ca.Pair{revoked, root.Issue(t, "good")} {
			other := nodeContext(t, t.TempDir(), root, p)
			conns[p] = map[string]Conn{
				"to the node":   connect(t, own.Mutual(), other.Mutual()),
				"from the node": connect(t, other.Mutual(), own.Mutual()),
				"to the server": connect(t, own.Client(), other.Config(Terms{})),
			}
		}
		synctest.Wait()
		runtime.GC() // must not forget an open connection
		ca.File(t, dir, "crl.pem", root.Revoke(t, time.Now().Add(time.Hour), revoked))
		time.Sleep(10 * time.Second)
		for p, all := range conns {
			for name, c := range all {
				if _, err := c.Write([]byte(".")); (err != nil) != (p == revoked) {
					t.Errorf("write %s %s: %v", name, p.Cert.Subject, err)
				}
			}
		}
	})
}

func TestRemarksAreLoggedAtTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := ca.New(t, "root")
		c := nodeContext(t, t.TempDir(), root, root.Issue(t, "own", ca.Expired))
		var log strings.Builder
		go c.Watch(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
		for _, wait := range []time.Duration{0, time.Minute} {
			time.Sleep(wait)
			synctest.Wait()
			if strings.Count(log.String(), "Certificates need attention") != 1 {
				t.Errorf("the log after %v: %s", wait, &log)
			}
		}
	})
}

func TestRevocationClosesAWatchedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, end := ca.New(t, "root"), time.Now().Add(time.Hour)
		good, revoked := root.Issue(t, "good"), root.Issue(t, "revoked")
		for i, broker := range []*ca.Pair{good, revoked, good, revoked, good, revoked, revoked} {
			dir, cfg := t.TempDir(), &tls.Config{ServerName: "localhost"}
			server := nodeContext(t, dir, root, broker)
			c := Client{TrustStore: server.settings.TrustStore, Revoked: server.settings.Revoked, AnyHost: i/2 == 1}
			if i > 3 { // only the trust store decides
				c.Revoked = ""
			}
			a, b := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, tls.Server(b, server.Config(Terms{}))) }()
			applied := c.Apply(cfg)
			raw, err := c.Watched(a, cfg)
			if err = cmp.Or(applied, err); err != nil {
				t.Fatal(err)
			}
			conn := tls.Client(raw, cfg.Clone())
			if err := conn.Handshake(); err != nil {
				t.Fatal(err)
			}
			runtime.GC() // must not forget an open connection
			if ca.File(t, dir, "crl.pem", root.Revoke(t, end, revoked)); c.Revoked == "" {
				ca.File(t, dir, "trust.pem", ca.Certificates(good.Cert))
			}
			if i == 6 { // a valid store without entries
				empty, err := pkcs12.Passwordless.EncodeTrustStore(nil, "")
				if err != nil {
					t.Fatal(err)
				}
				ca.File(t, dir, "trust.pem", empty)
			}
			time.Sleep(10 * time.Second)
			if _, err := conn.Write([]byte(".")); (err != nil) != (broker == revoked) {
				t.Errorf("write to %s, any host %v: %v", broker.Cert.Subject, c.AnyHost, err)
			}
			conn.Close()
		}
	})
}

// A list says nothing about a certificate outside its scope [RFC 5280 6.3.3].
func TestScopeOfRevocationLists(t *testing.T) {
	root, now := ca.New(t, "root"), time.Now()
	ann := root.Issue(t, "ann", func(c *x509.Certificate) { c.CRLDistributionPoints = []string{"a:1"} })
	const point, keyCompromise, otherReasons = "\xa0\x07\xa0\x05\x86\x03", "\x83\x02\x06\x40", "\x83\x03\x07\x3f\x80"
	for name, c := range map[string]struct {
		scopes  []string // the fields of each list's issuingDistributionPoint
		covered bool
	}{
		"users":         {[]string{"\x81\x01\xff"}, true},
		"CAs":           {[]string{"\x82\x01\xff"}, false},
		"attributes":    {[]string{"\x85\x01\xff"}, false},
		"its point":     {[]string{point + "a:2", point + "a:1"}, true},
		"another point": {[]string{point + "a:2"}, false},
		"one reason":    {[]string{keyCompromise}, false},
		"all reasons":   {[]string{keyCompromise, otherReasons}, true},
	} {
		var file []byte
		for _, s := range c.scopes {
			list, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour),
				ExtraExtensions: []pkix.Extension{{Id: []int{2, 5, 29, 28}, Critical: true, Value: append([]byte{0x30, byte(len(s))}, s...)}}}, root.Cert, root.Key)
			if err != nil {
				t.Fatal(err)
			}
			file = append(file, list...)
		}
		lists, err := readLists(file)
		if err != nil {
			t.Fatal(name, err)
		}
		if err := lists.check([]*x509.Certificate{ann.Cert, root.Cert}, now); (err == nil) != c.covered {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// A list and a certificate can have different string types in the name of their issuer [RFC 5280 7.1].
func TestIssuerInAnotherEncoding(t *testing.T) {
	root, now := ca.New(t, "root"), time.Now()
	ann, bob := root.Issue(t, "ann"), root.Issue(t, "bob")
	signer, cert := *root, *root.Cert
	signer.Cert, cert.RawSubject = &cert, bytes.Replace(cert.RawSubject, []byte("\x13\x04root"), []byte("\x0c\x04root"), 1)
	lists, err := readLists(signer.Revoke(t, now.Add(time.Hour), ann))
	if err != nil || bytes.Equal(lists[0].RawIssuer, ann.Cert.RawIssuer) {
		t.Fatalf("no list in another encoding: %v", err)
	}
	for _, p := range []*ca.Pair{ann, bob} {
		chain := []*x509.Certificate{p.Cert, root.Cert}
		for use, err := range map[string]error{"client": lists.check(chain, now), "server": lists.checkKnown(chain, now), "open connection": lists.anyListed(chain)} {
			if (err != nil) != (p == ann) {
				t.Errorf("%s, %s: got %v", p.Cert.Subject, use, err)
			}
		}
	}
}

// Java refuses these certificates, unless they are in the trust store.
func TestCertificateThatIsNotForClients(t *testing.T) {
	root := ca.New(t, "root")
	for _, c := range []struct {
		usage      x509.KeyUsage
		nsCertType byte
		want       bool
	}{{x509.KeyUsageDigitalSignature, 0x80, true}, {x509.KeyUsageKeyEncipherment, 0x80, false}, {0, 0x40, false}} {
		ann := root.Issue(t, "ann", func(cert *x509.Certificate) {
			cert.KeyUsage = c.usage
			cert.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}, Value: []byte{3, 2, 0, c.nsCertType}}}
		})
		m := &material{pool: x509.NewCertPool()}
		m.pool.AddCert(root.Cert)
		if _, err := m.verify(ann.Chain(), time.Now()); c.want != (err == nil) {
			t.Errorf("%+v: got %v", c, err)
		}
		m.trusted = ann.Chain()
		if _, err := m.verify(ann.Chain(), time.Now()); err != nil {
			t.Errorf("%+v in the trust store: %v", c, err)
		}
	}
}

func TestRemovalFromTheTrustStoreDisconnectsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, removed, dir := ca.New(t, "root"), ca.New(t, "removed"), t.TempDir()
		pinned, unpinned, issued := removed.Issue(t, "pinned"), ca.New(t, "other").Issue(t, "unpinned"), root.Issue(t, "issued")
		own, err := Open(Settings{KeyStore: File{Path: ca.File(t, dir, "own.pem", root.Issue(t, "own").PEM(t))},
			TrustStore: File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert, removed.Cert, unpinned.Cert, issued.Cert))}})
		if err != nil {
			t.Fatal(err)
		}
		go own.Watch(t.Context(), slog.New(slog.DiscardHandler))
		stays := map[*ca.Pair]bool{root.Issue(t, "kept"): true, pinned: true, issued: true, unpinned: false, removed.Issue(t, "orphan"): false}
		clients, nodes := map[*ca.Pair]Conn{}, map[*ca.Pair]Conn{}
		for p := range stays {
			other := nodeContext(t, t.TempDir(), root, p)
			clients[p], nodes[p] = connect(t, other.Client(), own.Config(Terms{Need: true})), connect(t, other.Mutual(), own.Mutual())
		}
		synctest.Wait()
		renewed := *root.Cert
		renewed.NotAfter = renewed.NotAfter.Add(time.Hour)
		if renewed.Raw, err = x509.CreateCertificate(rand.Reader, &renewed, &renewed, root.Cert.PublicKey, root.Key); err != nil {
			t.Fatal(err)
		}
		ca.File(t, dir, "trust.pem", ca.Certificates(&renewed, pinned.Cert))
		time.Sleep(10 * time.Second)
		for p, want := range stays {
			if _, err := clients[p].Write([]byte(".")); (err == nil) != want {
				t.Errorf("write as the client %s: %v", p.Cert.Subject, err)
			}
			if _, err := nodes[p].Write([]byte(".")); err != nil {
				t.Errorf("write as the node %s: %v", p.Cert.Subject, err)
			}
		}
	})
}

func TestEmptiedTrustStoreAdmitsNobody(t *testing.T) {
	p12, err := pkcs12.Passwordless.EncodeTrustStore(nil, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, empty := range []string{string(p12), "", "\uFEFF\n", "\uFEFF# none\r\n\r\n", "#-----BEGIN CERTIFICATE-----\n", "Bag Attributes\n    2.16.840: <Unsupported tag 6>\nsubject=CN = a\nissuer=CN = a\n"} {
		root, dir := ca.New(t, "root"), t.TempDir()
		c := nodeContext(t, dir, root, root.Issue(t, "node"))
		ca.File(t, dir, "trust.pem", []byte(empty))
		c.watcher(slog.New(slog.DiscardHandler)).read()
		if m := c.material.Load(); m.vouchesFor(root.Cert) || len(m.certificates) != 1 {
			t.Errorf("%q: %d trusted and %d own certificates, want 0 and 1", empty, len(m.trusted), len(m.certificates))
		}
		var cfg tls.Config
		if err := (&Client{TrustStore: c.settings.TrustStore}).Apply(&cfg); err != nil || !cfg.RootCAs.Equal(x509.NewCertPool()) {
			t.Errorf("%q: an outgoing connection must trust nobody: %v", empty, err)
		}
		ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert)[:100])
		if _, err := Open(c.settings); err == nil {
			t.Error("a truncated file counts as empty")
		}
	}
}

func TestWatchedConnectionLogsAnUnusableTrustStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		dir, root := t.TempDir(), ca.New(t, "root")
		c := Client{TrustStore: nodeContext(t, dir, root, root.Issue(t, "own")).settings.TrustStore, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		raw, _ := net.Pipe()
		conn, err := c.Watched(raw, new(tls.Config))
		if err != nil {
			t.Fatal(err)
		}
		ca.File(t, dir, "trust.pem", []byte("not a certificate"))
		time.Sleep(time.Minute)
		if conn.Close(); strings.Count(log.String(), "Cannot reload") != 1 {
			t.Errorf("the log: %s", &log)
		}
	})
}

func TestOnlyNodesStayConnectedWithoutTrust(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, dir := ca.New(t, "root"), t.TempDir()
		own, other := nodeContext(t, dir, root, root.Issue(t, "own")), nodeContext(t, t.TempDir(), root, root.Issue(t, "other"))
		go own.Watch(t.Context(), slog.New(slog.DiscardHandler))
		node, server := connect(t, own.Mutual(), other.Mutual()), connect(t, own.Client(), other.Config(Terms{}))
		synctest.Wait()
		ca.File(t, dir, "trust.pem", nil)
		time.Sleep(10 * time.Second)
		if _, err := node.Write([]byte(".")); err != nil {
			t.Errorf("the connection between nodes has ended: %v", err)
		}
		if _, err := server.Write([]byte(".")); err == nil {
			t.Error("the connection to the server is still open")
		}
	})
}
