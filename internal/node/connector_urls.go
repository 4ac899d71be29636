package node

import (
	"net"
	"os"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/protocol/openwire"
)

// OpenWire clients receive the addresses of all nodes, so a client's URL needs to name only one
// node.

// clusterClients are the OpenWire clients of one connector, which receive updates of the node
// addresses.
type clusterClients struct {
	cfg     config.Connector
	clients *openwire.Cluster
}

// updateClusterClients sends the addresses of the members in t to the OpenWire clients.
func (s *connectorSet) updateClusterClients(t *membership.Table) {
	for _, to := range s.clusterClients {
		urls := s.n.clientURLs(to.cfg, t)
		to.clients.Set(urls)
	}
}

// clientURLs returns the URLs of a connector on all nodes. It uses the configured addresses, or
// else combines each member's replication host with the connector's port. It returns nil if
// updateClusterClients is off, or if host and port do not identify each node uniquely.
func (n *Node) clientURLs(cfg config.Connector, t *membership.Table) []string {
	var urls []string
	for _, a := range n.configuredAddresses(cfg) {
		urls = append(urls, clientURL(cfg, a))
	}
	if urls != nil || !cfg.UpdateClients || t == nil {
		return urls
	}
	_, port, err := net.SplitHostPort(cfg.Bind)
	if err != nil || port == "0" {
		return nil
	}
	for _, s := range t.Members {
		host, _, err := net.SplitHostPort(s.Address)
		url := clientURL(cfg, net.JoinHostPort(host, port))
		if err != nil || s.Vacant || slices.Contains(urls, url) {
			return nil
		}
		urls = append(urls, url)
	}
	return urls
}

// clientURL returns address as a URL with the scheme of the connector.
func clientURL(cfg config.Connector, address string) string {
	if cfg.TLS != nil {
		return "ssl://" + address
	}
	return "tcp://" + address
}

// configuredAddresses returns the addresses of all nodes that are configured for a connector.
func (n *Node) configuredAddresses(cfg config.Connector) []string {
	if o := &n.cfg.OpenWire; n.isPrimaryConnector(cfg) && o.SecureAddresses == nil || cfg.TLS == nil {
		return o.Addresses
	}
	return n.cfg.OpenWire.SecureAddresses
}

// isPrimaryConnector reports whether the configured addresses that have no scheme refer to this
// connector. Such addresses refer to an OpenWire connector without TLS if there is one, and
// otherwise to a connector with TLS.
func (n *Node) isPrimaryConnector(cfg config.Connector) bool {
	return cfg.TLS == nil || !slices.ContainsFunc(n.cfg.Transports, func(t config.Connector) bool { return t.TLS == nil && slices.Contains(t.Speaks, "tcp") })
}

// ownURL returns the URL of a connector on this node, or "" if it is not configured. Behind NAT,
// the node cannot derive the URL itself.
func (n *Node) ownURL(cfg config.Connector) string {
	if o := &n.cfg.OpenWire; o.ConnectURL != "" && n.isPrimaryConnector(cfg) {
		return clientURL(cfg, o.ConnectURL)
	}
	self, err := os.Hostname()
	if err != nil {
		self = n.cfg.Store.Hostname
	}
	for _, a := range n.configuredAddresses(cfg) {
		host, _, err := net.SplitHostPort(a)
		if err == nil && (strings.EqualFold(host, n.cfg.Store.Hostname) || strings.EqualFold(host, self)) {
			return clientURL(cfg, a)
		}
	}
	return ""
}

// brokerURL returns the best known OpenWire URL of this node, or "" if it has no OpenWire
// connector.
func (n *Node) brokerURL() string {
	i := slices.IndexFunc(n.cfg.Transports, func(t config.Connector) bool { return slices.Contains(t.Speaks, "tcp") && n.isPrimaryConnector(t) })
	if i < 0 {
		return ""
	}
	t := n.cfg.Transports[i]
	if url := n.ownURL(t); url != "" {
		return url
	}
	return n.boundURL(clientURL(t, ""), t)
}

// connectorURL returns the URL of the first connector for a protocol, or "" if there is none.
func (n *Node) connectorURL(scheme, protocol string, secure bool) string {
	i := slices.IndexFunc(n.cfg.Transports, func(t config.Connector) bool { return slices.Contains(t.Speaks, protocol) && (t.TLS != nil) == secure })
	if i < 0 {
		return ""
	}
	return n.boundURL(scheme+"://", n.cfg.Transports[i])
}

// boundURL appends the address of a connector to a prefix. The node's host name replaces a wildcard address.
func (n *Node) boundURL(prefix string, t config.Connector) string {
	host, port, err := net.SplitHostPort(t.Bind)
	if err != nil {
		return ""
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = n.cfg.Store.Hostname
	}
	return prefix + net.JoinHostPort(host, port)
}
