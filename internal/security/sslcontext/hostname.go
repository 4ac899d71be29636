package sslcontext

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Named returns an error if a certificate is not valid for a host name or IP address. As in Java,
// the common name is used if no subject alternative name is a DNS name.
func Named(c *x509.Certificate, host string) error {
	if c.VerifyHostname(host) == nil || commonNameMatches(c, host) {
		return nil
	}
	others := namesOf(c)
	if others == nil {
		others = []string{c.Subject.CommonName}
	}
	return fmt.Errorf("the certificate of %s is valid for %s, but not for %s", c.Subject, strings.Join(others, ", "), host)
}

func commonNameMatches(c *x509.Certificate, host string) bool {
	if len(c.DNSNames) > 0 {
		return false
	}
	if len(c.IPAddresses) == 0 && c.Subject.CommonName == host { // ZooKeeper also accepts an IP address here
		return true
	}
	alias := x509.Certificate{DNSNames: []string{c.Subject.CommonName}}
	return alias.VerifyHostname(host) == nil
}

// ForHost returns a copy of cfg for a connection to host. The copy verifies the server as crypto/tls does, except that
// [Named] checks the host name. The ServerName, InsecureSkipVerify and callbacks of cfg keep their meaning.
func ForHost(cfg *tls.Config, host string) *tls.Config { return verifying(cfg, host, verifyServer) }

// ForAnyHost is like [ForHost], but accepts a trusted certificate for another host.
func ForAnyHost(cfg *tls.Config, host string) *tls.Config { return verifying(cfg, host, verifyIssuer) }

func verifying(cfg *tls.Config, host string, verify func([]*x509.Certificate, *tls.Config) ([][]*x509.Certificate, error)) *tls.Config {
	own := cfg.Clone()
	own.ServerName = cmp.Or(cfg.ServerName, host)
	if cfg.InsecureSkipVerify {
		return own
	}
	own.InsecureSkipVerify, own.VerifyPeerCertificate = true, nil // VerifyConnection does both instead
	own.VerifyConnection = func(s tls.ConnectionState) (err error) {
		if s.VerifiedChains, err = verify(s.PeerCertificates, own); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return runCallbacks(cfg, s)
	}
	return own
}

// verifyServer verifies a server's chain and name with the settings of cfg.
func verifyServer(chain []*x509.Certificate, cfg *tls.Config) ([][]*x509.Certificate, error) {
	chains, err := verifyIssuer(chain, cfg)
	if err != nil {
		return nil, err
	}
	strict := chain[0].VerifyHostname(cfg.ServerName)
	if strict == nil {
		return chains, nil
	}
	if slices.ContainsFunc(slices.Concat(chains...), limitsNames) { // crypto/x509 does not apply these limits to a common name
		return nil, strict
	}
	return chains, Named(chain[0], cfg.ServerName)
}

// limitsNames reports whether a CA may certify only some hosts [RFC 5280 4.2.1.10].
func limitsNames(ca *x509.Certificate) bool {
	return len(ca.PermittedDNSDomains)+len(ca.ExcludedDNSDomains)+len(ca.PermittedIPRanges)+len(ca.ExcludedIPRanges) > 0
}

// runCallbacks calls the verification functions of cfg in the order of crypto/tls.
func runCallbacks(cfg *tls.Config, s tls.ConnectionState) error {
	if cfg.VerifyPeerCertificate != nil {
		var raw [][]byte
		for _, c := range s.PeerCertificates {
			raw = append(raw, c.Raw)
		}
		if err := cfg.VerifyPeerCertificate(raw, s.VerifiedChains); err != nil {
			return err
		}
	}
	if cfg.VerifyConnection == nil {
		return nil
	}
	return cfg.VerifyConnection(s)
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
