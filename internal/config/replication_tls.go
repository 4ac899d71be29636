package config

import (
	"net"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

// checkReplicationTLS warns about replication TLS settings that have no effect.
func (l *loader) checkReplicationTLS() {
	s := &l.target.cfg.Store
	s.TLS = s.TLS && s.Election != Alone
	for _, key := range []string{"store.plainLinks", "store.certificateName"} {
		if !s.TLS && l.precedence(key) > 0 && (s.PlainLinks || s.CertificateName != "") {
			l.warn(key, `it has no effect, because replication uses no certificates: enable them with bind="ssl://…"`)
		}
	}
}

// checkReplicationCertificate checks that other nodes would accept this node's certificate.
func (l *loader) checkReplicationCertificate(context *sslcontext.Context) {
	if l.target.ssl.TrustStore.Path == "" {
		l.amend("store.bind", Refused, "certificates between nodes require a trustStore with the node certificates or their CA: add it to the <sslContext>")
		return
	}
	host := l.target.cfg.Store.certificateHost()
	context.Linked(host)
	if err := context.CheckAsPeer(host); err != nil {
		l.warn("store.bind", "other nodes with the same trustStore will reject this node's certificate: "+err.Error())
	}
}

// certificateHost returns the host name that this node's certificate must contain.
func (s *Store) certificateHost() string {
	if s.CertificateName != "" {
		return s.CertificateName
	}
	reached := s.ConnectURL
	if reached == "" && s.Election == Peers {
		reached = s.Self
	}
	if host, _, err := net.SplitHostPort(reached); err == nil && host != "" {
		return host
	}
	return s.Hostname
}
