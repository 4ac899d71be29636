package sslcontext

import (
	"crypto/x509"
	"net"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// TestNamed checks that host names are verified as in Java.
func TestNamed(t *testing.T) {
	of := func(dns []string, ips ...net.IP) *x509.Certificate {
		return ca.New(t, "root").Issue(t, "node1", func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = dns, ips }).Cert
	}
	several, wild, old, address := of([]string{"node1.corp", "node2.corp"}, net.ParseIP("10.0.0.1")), of([]string{"*.corp"}), of(nil), of(nil, net.ParseIP("::1"))
	for _, c := range []struct {
		cert *x509.Certificate
		host string
		want bool
	}{
		{several, "NODE2.corp", true}, {several, "10.0.0.1", true}, {several, "node1", false}, {several, "10.0.0.2", false},
		{wild, "node7.corp", true}, {wild, "node7.dmz.corp", false}, {wild, "node1", false},
		{old, "Node1", true}, {old, "node2", false}, {old, "", false},
		{address, "::1", true}, {address, "node1", false},
	} {
		if err := Named(c.cert, c.host); (err == nil) != c.want {
			t.Errorf("%v for %q: %v", namesOf(c.cert), c.host, err)
		}
	}
}
