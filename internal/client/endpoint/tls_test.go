package endpoint

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestEachAddressHasItsOwnTLSOptions(t *testing.T) {
	serve := func(p *ca.Pair) string {
		s := httptest.NewUnstartedServer(nil)
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{p.Cert.Raw}, PrivateKey: p.Key}}}
		s.StartTLS()
		t.Cleanup(s.Close)
		return "ssl://" + s.Listener.Addr().String()
	}
	trust := func(p *ca.Pair) string {
		return "socket.trustStore=" + url.QueryEscape(ca.File(t, t.TempDir(), "ca.pem", ca.Certificates(p.Cert)))
	}
	a, b := ca.New(t, "a"), ca.New(t, "b")
	expand := strings.NewReplacer("A1", serve(a.Issue(t, "1")), "A2", serve(a.Issue(t, "2")), "B1", serve(b.Issue(t, "1")),
		"MISNAMED", serve(a.Issue(t, "3", func(c *x509.Certificate) { c.IPAddresses = nil })), "trustA", trust(a), "trustB", trust(b))
	for list, want := range map[string][2]bool{
		"(A1?trustA,B1?trustB)": {true, true},
		"(A1?trustB,A2?trustA)": {false, true},
		"(A1?trustA,A2)":        {true, true},
		"(A1?socket.verifyHostName=false,MISNAMED)?nested.trustA": {true, false},
		"(A1,MISNAMED?socket.verifyHostName=false)?nested.trustA": {true, true},
		"(A1?trustA,MISNAMED)?nested.socket.verifyHostName=false": {true, true},
	} {
		target, err := ParseURL("failover:" + expand.Replace(list))
		if err != nil {
			t.Fatal(err)
		}
		for i, address := range target.Addresses {
			conn, err := Connect(t.Context(), &target, address, nil)
			if err == nil {
				conn.Close()
			}
			if (err == nil) != want[i] {
				t.Errorf("%s, address %d: got %v, want a connection: %v", list, i+1, err, want[i])
			}
		}
	}
}
