package transport

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/security/sslcontext"
	"github.com/quorate/quorate/internal/testkit/ca"
)

// serveTLS is like serve, but with TLS. It also returns a client configuration that accepts the
// server's certificate.
func serveTLS(t *testing.T, cfg Config) (*Server, *tls.Config) {
	t.Helper()
	pair := ca.New(t, "broker")
	cfg.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key}}}
	return serve(t, cfg), &tls.Config{InsecureSkipVerify: true}
}

// recordHeader is the header of a TLS handshake record of 16 KiB.
const recordHeader = "\x16\x03\x01\x40\x00"

// TestFailedHandshakes checks that each failed handshake logs its reason.
func TestFailedHandshakes(t *testing.T) {
	long := recordHeader + "\x01\x00\xff\xff" + strings.Repeat("x", 16<<10-4) // the start of a ClientHello of 64 KiB
	for name, c := range map[string]struct {
		says string // sent by the client
		want string // expected in the log
	}{
		"STOMP":           {"CONNECT\naccept-version:1.2\n\n\x00", `does not use TLS: its first bytes were \"CONNE\"`},
		"a long greeting": {long + strings.Repeat(recordHeader+strings.Repeat("x", 16<<10), 2), "sent more than 32768 bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			var log buffer
			s, _ := serveTLS(t, Config{LoginTimeout: time.Minute, Logger: slog.New(slog.NewTextHandler(&log, nil)), Handler: echo})
			bad := dial(t, s)
			if _, err := io.WriteString(bad, c.says); err != nil && name != "a long greeting" {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, bad) // wait until the server closes the connection

			// The connection is unregistered after the failure is logged.
			awaitConnections(t, s, 0, 0)
			s.Close()
			if got := log.String(); strings.Count(got, "TLS handshake failed") != 1 || !strings.Contains(got, c.want) {
				t.Errorf("want %q once, got %s", c.want, got)
			}
		})
	}
}

// TestHandshakeTakesTooLong checks that a handshake that stalls is logged.
func TestHandshakeTakesTooLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log buffer
		s := New(Config{TLS: &tls.Config{}, LoginTimeout: time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil)), Handler: echo})
		bad := dialPipe(t, s)
		if _, err := io.WriteString(bad, recordHeader+"\x01"); err != nil {
			t.Error(err)
		}
		_, _ = io.Copy(io.Discard, bad)
		awaitConnections(t, s, 0, 0)
		s.Close()
		if got := log.String(); !strings.Contains(got, "did not complete within 1s") {
			t.Errorf("got %q", got)
		}
	})
}

// TestStalledHandshakeBlocksNoOther checks that a stalled handshake does not delay other clients.
func TestStalledHandshakeBlocksNoOther(t *testing.T) {
	s, trusting := serveTLS(t, Config{LoginTimeout: time.Minute, Handler: echo})
	if _, err := io.WriteString(dial(t, s), recordHeader+"\x01"); err != nil {
		t.Fatal(err)
	}
	roundTrip(t, tls.Client(dial(t, s), trusting))
}

// TestPortProbeIsNotLogged checks that a connection without data is not logged as a failed
// handshake.
func TestPortProbeIsNotLogged(t *testing.T) {
	var log buffer
	s, _ := serveTLS(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil)), Handler: echo})
	probe := dial(t, s)
	awaitConnections(t, s, 1, 1)
	probe.Close()
	awaitConnections(t, s, 0, 0)
	s.Close()
	if got := log.String(); got != "" {
		t.Errorf("got %s", got)
	}
}

// TestClosingAStalledClient checks that closing a connection is fast even if the client does not
// read. By default, crypto/tls waits up to 5 s to send the close alert.
func TestClosingAStalledClient(t *testing.T) {
	pair := ca.New(t, "broker")
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		s := New(Config{TLS: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key}}}})
		defer s.Close()
		c := &Conn{Conn: ours, server: s}
		c.wrapTLS()
		client := tls.Client(theirs, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12})
		go func() { _ = client.Handshake() }()
		if !c.handshake() {
			t.Fatal("no handshake")
		}
		begin := time.Now()
		_ = c.closeWithAlert()
		if took := time.Since(begin); took > closeAlertTimeout {
			t.Errorf("closing took %v", took)
		}
	})
}

func TestRevocationClosesOnlyItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, dir, end := ca.New(t, "root"), t.TempDir(), time.Now().Add(time.Hour)
		certificates, err := sslcontext.Open(sslcontext.Settings{Revoked: ca.File(t, dir, "crl.pem", root.Revoke(t, end)),
			KeyStore:   sslcontext.File{Path: ca.File(t, dir, "broker.pem", root.Issue(t, "broker").PEM(t))},
			TrustStore: sslcontext.File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))}})
		if err != nil {
			t.Fatal(err)
		}
		go certificates.Watch(t.Context(), slog.New(slog.DiscardHandler))
		var log buffer
		s := New(Config{TLS: certificates.Config(sslcontext.Terms{Need: true}), LoginTimeout: time.Hour, Logger: slog.New(slog.NewTextHandler(&log, nil)), Handler: echo})
		defer s.Close()
		ann, late := root.Issue(t, "ann"), root.Issue(t, "late")
		for _, p := range []*ca.Pair{ann, root.Issue(t, "bob"), late} {
			c := tls.Client(dialPipe(t, s), &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				if p == late { // the list changes during this handshake
					ca.File(t, dir, "crl.pem", root.Revoke(t, end, ann, late))
					time.Sleep(time.Minute)
				}
				return &tls.Certificate{Certificate: [][]byte{p.Cert.Raw}, PrivateKey: p.Key}, nil
			}})
			if err := c.Handshake(); err != nil {
				t.Fatal(err)
			}
			go func() { _, _ = io.Copy(io.Discard, c) }()
			synctest.Wait()
		}
		if open := s.Conns(); len(open) != 1 || open[0].TLS().PeerCertificates[0].Subject.CommonName != "bob" || !strings.Contains(log.String(), "CN=ann was revoked") {
			t.Errorf("%d connections are open; log: %s", len(open), log.String())
		}
	})
}
