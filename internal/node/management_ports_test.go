package node

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/security/sslcontext"
	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestForwardedConnectionNeedsAPort(t *testing.T) {
	dir, root := t.TempDir(), ca.New(t, "root")
	revoked := root.Issue(t, "revoked")
	keys, err := sslcontext.Open(sslcontext.Settings{
		KeyStore:   sslcontext.File{Path: ca.File(t, dir, "key.pem", root.Issue(t, "node").PEM(t))},
		TrustStore: sslcontext.File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))},
		Revoked:    ca.File(t, dir, "crl.pem", root.Revoke(t, time.Now().Add(time.Hour), revoked))})
	if err != nil {
		t.Fatal(err)
	}
	https := func(terms sslcontext.Terms) consolePorts {
		return consolePorts{{Bind: "127.0.0.1:1"}, {Bind: ":2", TLS: keys, Terms: &terms}}
	}
	with := func(p *ca.Pair) forward.Connection {
		return forward.Connection{Version: tls.VersionTLS13, Chain: [][]byte{p.Cert.Raw}}
	}
	need := https(sslcontext.Terms{Need: true})
	plain, tls12 := forward.Connection{}, forward.Connection{Version: tls.VersionTLS12, Cipher: tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}
	for i, c := range []struct {
		ports   consolePorts
		conn    forward.Connection
		refusal string
	}{
		{nil, plain, "turned off"},
		{consolePorts{{Bind: ":1"}}, tls12, ""},
		{consolePorts{{Bind: "localhost:1"}}, plain, "loopback"},
		{https(sslcontext.Terms{}), plain, "HTTPS"},
		{https(sslcontext.Terms{Want: true}), tls12, ""},
		{https(sslcontext.Terms{Protocols: []uint16{tls.VersionTLS13}}), tls12, "TLS 1.2"},
		{https(sslcontext.Terms{Ciphers: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384}}), tls12, "AES_128"},
		{need, forward.Connection{Loopback: true}, ""},
		{need, tls12, "client certificate"},
		{need, with(root.Issue(t, "ann")), ""},
		{need, with(revoked), "was revoked"},
		{need, with(ca.New(t, "other").Issue(t, "eve")), "unknown authority"},
	} {
		if got := fmt.Sprint(c.ports.accept(c.conn)); !strings.Contains(got, cmp.Or(c.refusal, "<nil>")) {
			t.Errorf("case %d: got %s, want %q", i, got, c.refusal)
		}
	}
}
