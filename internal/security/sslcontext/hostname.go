package sslcontext

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Named returns an error if a certificate is not valid for a host name or IP address. As in Java,
// the common name is used if the certificate has no subject alternative names.
func Named(c *x509.Certificate, host string) error {
	others := namesOf(c)
	if c.VerifyHostname(host) == nil || others == nil && strings.EqualFold(c.Subject.CommonName, host) {
		return nil
	}
	if others == nil {
		others = []string{c.Subject.CommonName}
	}
	return fmt.Errorf("the certificate of %s is valid for %s, but not for %s", c.Subject, strings.Join(others, ", "), host)
}

// namesOf returns the DNS names and IP addresses in a certificate.
func namesOf(c *x509.Certificate) []string {
	names := append([]string(nil), c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// Linked sets the host name that other nodes verify in this node's certificate, so that Remarks
// also warns if they would reject the certificate. Without the warning, a wrong renewed certificate
// would go unnoticed as long as the existing replication connections stay open. Call Linked before
// the Context is used concurrently.
func (c *Context) Linked(host string) { c.host = host }

// CheckAsPeer checks this node's certificate for host as another node with the same trust store would. It
// returns the error with which that node would reject the certificate, or nil.
func (c *Context) CheckAsPeer(host string) error {
	m := c.material.Load()
	var cause error
	for _, own := range m.certificates {
		chain, err := x509.ParseCertificates(slices.Concat(own.Certificate...))
		if err == nil {
			_, err = m.trustedChain(chain, m.pool, time.Now(), x509.ExtKeyUsageServerAuth)
		}
		if err == nil {
			err = Named(own.Leaf, host)
		}
		if err == nil {
			return nil
		}
		cause = err
	}
	return cause
}
