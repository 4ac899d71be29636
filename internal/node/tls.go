package node

import (
	"crypto/tls"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// replicationTLS returns the operator's certificates for replication connections, or nil if the nodes
// use only their keys.
func (n *Node) replicationTLS() *tls.Config {
	if !n.cfg.Store.TLS {
		return nil
	}
	return n.cfg.SSL.Mutual()
}

// certificates returns the TLS contexts that are reloaded when their files change.
func (n *Node) certificates() (all []*sslcontext.Context) {
	if n.cfg.SSL != nil {
		all = append(all, n.cfg.SSL)
	}
	if zk := n.cfg.Store.ZK.SSL; zk != nil && zk != n.cfg.SSL {
		all = append(all, zk)
	}
	return all
}

// addTLSNotes adds status notes for certificates and revocation lists that have expired,
// expire soon or have another problem.
func (n *Node) addTLSNotes(s *console.Status) {
	for _, c := range n.certificates() {
		for _, r := range c.Remarks(n.env.Now()) {
			code := console.NoteTLSFile
			if r.Expiry {
				code = console.NoteCertificateExpiry
			}
			s.AddNote(code, r.String())
		}
	}
}

// zkTLS returns the TLS configuration for ZooKeeper connections, or nil if they are not encrypted.
func zkTLS(c *sslcontext.Context, enabled sslcontext.Enabled) *tls.Config {
	if c == nil {
		return nil
	}
	cfg := c.Client()
	_ = enabled.Apply(cfg) // the loader has checked the lists
	return cfg
}
