package node

import (
	"crypto/tls"
	"fmt"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/sslcontext"
)

// linkTLS returns what links between nodes are encrypted with, nil if they are not.
func (n *Node) replicationTLS() *tls.Config {
	if !n.cfg.Store.TLS {
		return nil
	}
	return n.cfg.SSL.Mutual()
}

// certificates returns whose files are read again when they change.
func (n *Node) certificates() (all []*sslcontext.Context) {
	if n.cfg.SSL != nil {
		all = append(all, n.cfg.SSL)
	}
	if zk := n.cfg.Store.ZK.SSL; zk != nil && zk != n.cfg.SSL {
		all = append(all, zk)
	}
	return all
}

// agedCertificates tells of certificates and lists that have ended, or do so soon.
func (n *Node) expiryNotes() (notes []string) {
	for _, c := range n.certificates() {
		for _, r := range c.Remarks(n.env.Now()) {
			notes = append(notes, r.String())
		}
	}
	return notes
}

// bareLinks tells of links without TLS on a node that has it.
func (n *Node) unencryptedPeerNotes(st *replica.Status) (notes []string) {
	for _, p := range st.Peers {
		if n.cfg.Store.TLS && p.Up && !p.Encrypted {
			notes = append(notes, fmt.Sprintf("the link to %s is not encrypted: the log says why", p.Seat))
		}
	}
	return notes
}

// zkTLS returns what connections to ZooKeeper are encrypted with, nil if they are not.
func zkTLS(c *sslcontext.Context) *tls.Config {
	if c == nil {
		return nil
	}
	return c.Client()
}
