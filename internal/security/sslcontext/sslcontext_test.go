package sslcontext

import (
	"crypto/mldsa"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// handshake performs a TLS handshake between a client and a server with the given configurations.
// It returns the client's state and the errors of both sides.
func handshake(t *testing.T, client, server *tls.Config) (state tls.ConnectionState, clientErr, serverErr error) {
	t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	done := make(chan error, 1)
	go func() {
		defer b.Close()
		s := tls.Server(b, server)
		err := s.Handshake()
		if err == nil { // with TLS 1.3, the client sees a rejection only on its first read
			_, err = s.Write([]byte("."))
		}
		done <- err
	}()
	c := tls.Client(a, client)
	if clientErr = c.Handshake(); clientErr == nil {
		_, clientErr = c.Read(make([]byte, 1))
	}
	a.Close()
	return c.ConnectionState(), clientErr, <-done
}

// TestClientCertificates checks which clients are accepted if a certificate is required, optional,
// or not requested.
func TestClientCertificates(t *testing.T) {
	root, foreign := ca.New(t, "root"), ca.New(t, "foreign")
	middle := root.Issue(t, "middle", func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true })
	alone := (*ca.Pair)(nil).Issue(t, "alone", ca.Expired)
	revoked := root.Issue(t, "revoked")
	dir := t.TempDir()
	s := Settings{KeyStore: File{Path: ca.File(t, dir, "broker.pem", root.Issue(t, "broker").PEM(t))},
		TrustStore: File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert, alone.Cert))},
		Revoked:    ca.File(t, dir, "revoked.pem", root.Revoke(t, time.Now().Add(time.Hour), revoked))}
	context, err := Open(s)
	if err != nil {
		t.Fatal(err)
	}
	need, want := Terms{Need: true}, Terms{Want: true}
	for _, c := range []struct {
		name  string
		pair  *ca.Pair
		terms Terms
		err   string // expected server error
	}{
		{"valid", root.Issue(t, "ann"), need, ""},
		{"trusted itself, though expired", alone, need, ""},
		{"none, needed", nil, need, "didn't provide a certificate"},
		{"none, wanted", nil, want, ""},
		{"foreign", foreign.Issue(t, "eve"), need, "CN=eve: x509: certificate signed by unknown authority"},
		{"foreign, wanted", foreign.Issue(t, "eve"), want, "unknown authority"},
		{"foreign, not asked for", foreign.Issue(t, "eve"), Terms{}, ""},
		{"expired", root.Issue(t, "ann", ca.Expired), need, "has expired"},
		{"revoked", revoked, need, "CN=revoked was revoked on"},
		{"CA without a revocation list", middle.Issue(t, "bob"), need, "no certificate revocation list from its issuer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
			client.RootCAs.AddCert(root.Cert)
			if c.pair != nil {
				cert := tls.Certificate{PrivateKey: c.pair.Key}
				for _, one := range c.pair.Chain() {
					cert.Certificate = append(cert.Certificate, one.Raw)
				}
				client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
			}
			_, clientErr, serverErr := handshake(t, client, context.Config(c.terms))
			if (clientErr == nil) != (c.err == "") || (serverErr == nil) != (c.err == "") || serverErr != nil && !strings.Contains(serverErr.Error(), c.err) {
				t.Errorf("the client: %v\nthe server: %v\nwant %q", clientErr, serverErr, c.err)
			}
		})
	}
}

// TestTerms checks the TLS version that results from Java's protocol and cipher suite names.
func TestTerms(t *testing.T) {
	root := ca.New(t, "root")
	context, err := Open(Settings{KeyStore: File{Path: ca.File(t, t.TempDir(), "broker.pem", root.Issue(t, "broker").PEM(t))}})
	if err != nil {
		t.Fatal(err)
	}
	const ecdsa = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
	for _, c := range []struct {
		protocols, ciphers string
		version            uint16 // negotiated version; 0 if no client can connect
		others             string
	}{
		{"", "", tls.VersionTLS13, ""},
		{"TLSv1.2", "", tls.VersionTLS12, ""},
		{"TLSv1,TLSv1.1, TLSv1.2", "", tls.VersionTLS12, ""},
		{"TLSv1.1,TLSv1.3,SSLv3", "", tls.VersionTLS13, "SSLv3 TLS 1.1"},
		{"", ecdsa, tls.VersionTLS12, ""},
		{"", ecdsa + ",TLS_AES_128_GCM_SHA256,TLS_DHE_RSA_WITH_AES_128_CBC_SHA", tls.VersionTLS13, "TLS_DHE_RSA_WITH_AES_128_CBC_SHA"},
		{"TLSv1.2", "TLS_AES_128_GCM_SHA256", 0, ""},
		{"TLSv1.3", ecdsa, 0, ""},
		{"TLSv1.2", "SSL_RSA_WITH_3DES_EDE_CBC_SHA,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", 0, ""}, // the key is not RSA
		{"TLSv1.1", ecdsa, 0, ""},
	} {
		var terms Terms
		var others, more []string
		if c.protocols != "" {
			terms.Protocols, others = Protocols(c.protocols)
		}
		if c.ciphers != "" {
			terms.Ciphers, more = Ciphers(c.ciphers)
		}
		if got := strings.Join(slices.Concat(others, more), " "); got != c.others {
			t.Errorf("%s %s: unsupported %q, want %q", c.protocols, c.ciphers, got, c.others)
		}
		if err := context.Check(terms); (err == nil) != (c.version != 0) {
			t.Errorf("%s %s: %v", c.protocols, c.ciphers, err)
		}
		if c.version == 0 {
			continue
		}
		state, clientErr, serverErr := handshake(t, &tls.Config{InsecureSkipVerify: true}, context.Config(terms))
		if state.Version != c.version || clientErr != nil || serverErr != nil {
			t.Errorf("%s %s: %s, %v, %v", c.protocols, c.ciphers, tls.VersionName(state.Version), clientErr, serverErr)
		}
	}
}

// TestFilesChange checks that the files are reloaded together or not at all, and not while they are
// being written.
func TestFilesChange(t *testing.T) {
	root, dir := ca.New(t, "root"), t.TempDir()
	path := ca.File(t, dir, "broker.pem", root.Issue(t, "first").PEM(t))
	trust := ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	context, err := Open(Settings{KeyStore: File{Path: path}, TrustStore: File{Path: trust}})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	w := context.watcher(slog.New(slog.NewTextHandler(&log, nil)))
	shown := func() string {
		state, _, _ := handshake(t, &tls.Config{InsecureSkipVerify: true}, context.Config(Terms{}))
		return state.PeerCertificates[0].Subject.CommonName
	}
	look := func(want, wantLog string) {
		t.Helper()
		log.Reset()
		w.poll(time.Now())
		if got := shown(); got != want || (wantLog == "") != (log.Len() == 0) || !strings.Contains(log.String(), wantLog) {
			t.Errorf("the server presents %s, want %s; the log has %q, want %q", got, want, log.String(), wantLog)
		}
	}
	look("first", "Certificates need attention")
	look("first", "")
	ca.File(t, dir, "broker.pem", root.Issue(t, "second, which is longer").PEM(t))
	look("first", "") // the file may still be being written
	look("second, which is longer", "CN=first")
	look("second, which is longer", "")

	ca.File(t, dir, "broker.pem", root.Issue(t, "the third").PEM(t))
	ca.File(t, dir, "trust.pem", []byte("half"))
	look("second, which is longer", "")
	look("second, which is longer", "trust.pem: the file is not in JKS")
	look("second, which is longer", "")
	if err := os.Remove(trust); err != nil {
		t.Fatal(err)
	}
	look("second, which is longer", "")
	look("second, which is longer", "no such file")
	ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	look("second, which is longer", "")
	look("the third", "was added")

	log.Reset()
	w.poll(time.Now().Add(2 * time.Hour))
	w.poll(time.Now().Add(2 * time.Hour))
	if n := strings.Count(log.String(), "expired on"); n != 1 {
		t.Errorf("the expiry was logged %d times: %s", n, log.String())
	}
}

// TestRenewedForAnotherHost checks the warning about a renewed certificate that other nodes will
// reject when they reconnect.
func TestRenewedForAnotherHost(t *testing.T) {
	root, dir := ca.New(t, "root"), t.TempDir()
	write := func(name, host string) string {
		return ca.File(t, dir, "node.pem", root.Issue(t, name, func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = []string{host}, nil }).PEM(t))
	}
	context, err := Open(Settings{KeyStore: File{Path: write("first", "node1")}, TrustStore: File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))}})
	if err != nil {
		t.Fatal(err)
	}
	context.Linked("node1")
	var log strings.Builder
	w := context.watcher(slog.New(slog.NewTextHandler(&log, nil)))
	const refused = "other nodes with the same trustStore will reject this node's certificate"
	if w.poll(time.Now()); strings.Contains(log.String(), refused) {
		t.Errorf("first certificate: %s", &log)
	}
	write("second, which is longer", "node2")
	w.poll(time.Now())
	if w.poll(time.Now()); strings.Count(log.String(), refused) != 1 {
		t.Errorf("second certificate: %s", &log)
	}
}

func TestJavaClient(t *testing.T) {
	got := JavaClient([]string{"-Xmx1g", "-Djavax.net.ssl.trustStore=/etc/my ca.ts", "-Djavax.net.ssl.trustStorePassword=a=b", "-Djavax.net.ssl.keyStore=k"})
	want := Client{TrustStore: File{"/etc/my ca.ts", "a=b"}, KeyStore: File{Path: "k"}}
	if got != want {
		t.Errorf("got %+v", got)
	}
}

func TestClientOffersOnlyEnabledProtocols(t *testing.T) {
	root := ca.New(t, "root")
	server := nodeContext(t, t.TempDir(), root, root.Issue(t, "broker"))
	for version, want := range map[string]bool{"TLSv1.2": true, "TLSv1.3": false} {
		c, cfg := JavaClient([]string{"-Djdk.tls.client.protocols=" + version}), server.Client()
		if err := c.Apply(cfg); err != nil {
			t.Fatal(err)
		}
		if _, err, _ := handshake(t, cfg, server.Config(Terms{Protocols: []uint16{tls.VersionTLS12}})); (err == nil) != want {
			t.Errorf("%s: %v", version, err)
		}
	}
}

func TestPostQuantumKeyFitsNoOlderCipherSuite(t *testing.T) {
	var c Context
	c.material.Store(&material{certificates: []tls.Certificate{{PrivateKey: new(mldsa.PrivateKey)}}})
	if c.hasKeyFor("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256") {
		t.Error("an ML-DSA key counts as an RSA key")
	}
}
