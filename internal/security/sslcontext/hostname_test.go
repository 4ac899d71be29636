package sslcontext

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// TestNamed checks that host names are verified as in Java.
func TestNamed(t *testing.T) {
	of := func(dns []string, ips ...net.IP) *x509.Certificate {
		return ca.New(t, "root").Issue(t, "node1", func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = dns, ips }).Cert
	}
	commonName := func(name string) *x509.Certificate { return &x509.Certificate{Subject: pkix.Name{CommonName: name}} }
	several, wild, old, address := of([]string{"node1.corp", "node2.corp"}, net.ParseIP("10.0.0.1")), of([]string{"*.corp"}), of(nil), of(nil, net.ParseIP("::1"))
	for _, c := range []struct {
		cert *x509.Certificate
		host string
		want bool
	}{
		{several, "NODE2.corp", true}, {several, "10.0.0.1", true}, {several, "node1", false}, {several, "10.0.0.2", false},
		{wild, "node7.corp", true}, {wild, "node7.dmz.corp", false}, {wild, "node1", false},
		{old, "Node1", true}, {old, "node2", false}, {old, "", false},
		{address, "::1", true}, {address, "node1", true}, {address, "node2", false},
		{commonName("*.corp"), "node7.corp", true}, {commonName("*.corp"), "node7.dmz.corp", false}, {commonName("10.0.0.1"), "10.0.0.1", true},
	} {
		if err := Named(c.cert, c.host); (err == nil) != c.want {
			t.Errorf("%v for %q: %v", namesOf(c.cert), c.host, err)
		}
	}
}

func TestForHost(t *testing.T) {
	root := ca.New(t, "root")
	limited := root.Issue(t, "limited", func(c *x509.Certificate) {
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage, c.PermittedDNSDomains = true, true, x509.KeyUsageCertSign, []string{"localhost"}
	})
	unnamed := func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil }
	for name, c := range map[string]struct {
		server *ca.Pair
		host   string
		want   bool
	}{
		"alternative name":            {root.Issue(t, "node1"), "localhost", true},
		"common name":                 {root.Issue(t, "node1", unnamed), "node1", true},
		"other common name":           {root.Issue(t, "node2", unnamed), "node1", false},
		"common name beside DNS name": {root.Issue(t, "node1"), "node1", false},
		"expired":                     {root.Issue(t, "node1", unnamed, ca.Expired), "node1", false},
		"unknown CA":                  {ca.New(t, "other").Issue(t, "node1", unnamed), "node1", false},
		"within a CA's limits":        {limited.Issue(t, "node1"), "localhost", true},
		"beyond a CA's limits":        {limited.Issue(t, "node1", unnamed), "node1", false},
	} {
		chains := 0
		base := &tls.Config{
			RootCAs:               x509.NewCertPool(),
			VerifyPeerCertificate: func(_ [][]byte, verified [][]*x509.Certificate) error { chains += len(verified); return nil },
			VerifyConnection:      func(s tls.ConnectionState) error { chains += len(s.VerifiedChains); return nil },
		}
		base.RootCAs.AddCert(root.Cert)
		err := ForHost(base, c.host).VerifyConnection(tls.ConnectionState{PeerCertificates: c.server.Chain()})
		_, refused := errors.AsType[*tls.CertificateVerificationError](err)
		if refused == c.want || (chains == 2) != c.want {
			t.Errorf("%s: got %v, and the callbacks saw %d chains", name, err, chains)
		}
	}
}
