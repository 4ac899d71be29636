package config

import (
	"net"

	"github.com/quorate/quorate/sslcontext"
)

// links looks whether what is said of TLS between nodes goes together.
func (l *loader) checkReplicationTLS() {
	s := &l.target.cfg.Store
	s.TLS = s.TLS && s.Election != Alone
	for _, key := range []string{"store.plainLinks", "store.certificateName"} {
		if !s.TLS && l.precedence(key) > 0 && (s.PlainLinks || s.CertificateName != "") {
			l.warn(key, `it has no effect, since links have no TLS: bind="ssl://…" is what encrypts them`)
		}
	}
}

// linkCertificates looks whether other nodes could link to this one.
func (l *loader) checkReplicationCertificate(context *sslcontext.Context) {
	if l.target.ssl.TrustStore.Path == "" {
		l.amend("store.bind", Refused, "TLS between nodes takes a trustStore with their certificates, or with those of who has issued them. Write it into the <sslContext>")
		return
	}
	host := l.target.cfg.Store.certificateHost()
	context.Linked(host)
	if err := context.Alike(host); err != nil {
		l.warn("store.bind", "other nodes with the same trustStore will refuse this one: "+err.Error())
	}
}

// certified returns whom this node's certificate has to name.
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
