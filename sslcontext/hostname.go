package sslcontext

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Named returns why a certificate is not for a host name or address, nil if it is. As in Java
// the common name counts in a certificate that has no other.
func Named(c *x509.Certificate, host string) error {
	others := namesOf(c)
	if c.VerifyHostname(host) == nil || others == nil && strings.EqualFold(c.Subject.CommonName, host) {
		return nil
	}
	if others == nil {
		others = []string{c.Subject.CommonName}
	}
	return fmt.Errorf("the certificate of %s is for %s, and not for %s", c.Subject, strings.Join(others, ", "), host)
}

// namesOf returns the hosts and addresses that a certificate is for.
func namesOf(c *x509.Certificate) []string {
	names := append([]string(nil), c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// Linked has Remarks tell also why other nodes would refuse this one: a link that stands would not
// show that a new certificate is wrong. It belongs to the making.
func (c *Context) Linked(host string) { c.host = host }

// Alike returns why another node with the same files would refuse this one, whose certificate has to
// be for host. It returns nil if it would not.
func (c *Context) Alike(host string) error {
	m := c.material.Load()
	var cause error
	for _, own := range m.certificates {
		chain, err := x509.ParseCertificates(slices.Concat(own.Certificate...))
		if err == nil {
			err = m.verifyChain(chain, m.pool, time.Now(), x509.ExtKeyUsageServerAuth)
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
