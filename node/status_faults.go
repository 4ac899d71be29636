package node

import (
	"net"
	"strings"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/replica"
)

// addFaults adds the problems that need an operator to s: ports in use, an unreachable ZooKeeper,
// and nodes with a different configuration. A slave that cannot open its ports is not ready,
// because it could not take over.
func (n *Node) addFaults(s *console.Status, st *replica.Status, serving bool) {
	ports, discovery := n.portProblem(), n.driver.Trouble()
	switch {
	case s.Role == console.Failed || s.Role == console.Stopping:
		s.Fault = s.Role == console.Failed
	case ports != "" && (!serving || n.edge.Load() != nil):
		s.Ready, s.Fault, s.Reason = false, true, ports
		if discovery != "" {
			s.Notes = append(s.Notes, discovery)
		}
	case discovery != "" && s.Ready:
		s.Notes = append(s.Notes, discovery)
	case discovery != "":
		s.Fault, s.Reason = true, discovery
	case !s.Ready && st.Unfit != "" && st.Leader == 0:
		s.Fault, s.Reason = true, "this node is not eligible for election: "+st.Unfit
	case !s.Ready:
		s.Fault = st.Refused != "" || len(st.Strangers) > 0 || !st.Founded && n.needsRecovery(st)
	}
	if len(n.cfg.Transports) == 0 {
		s.Notes = append(s.Notes, "no client can connect to this node: the configuration has no transportConnector for a supported protocol")
	}
}

// clientsConnectTo returns the URLs of this node's ports if they accept clients, and otherwise those
// that the master reports. A master of an earlier version reports none.
func (n *Node) clientsConnectTo(st *replica.Status, serving bool) []string {
	if edge := edgeState(n.edgeReport()); edge != "" {
		serving = edge == console.EdgeAccepting
	}
	if serving {
		return n.connectorURLs(n.cfg.Store.Hostname, true)
	}
	for _, p := range st.Peers {
		if p.ID != st.Leader || !p.Up {
			continue
		}
		address := addressOf(st, p.ID)
		_, urls, _ := strings.Cut(p.Settings, partClients)
		urls, _, _ = strings.Cut(urls, ",")
		return strings.Fields(strings.ReplaceAll(urls, anyHost+":", address[:strings.LastIndex(address, ":")+1]))
	}
	return nil
}

const (
	partClients = ",client URLs=" // is no part of a node's own fingerprint, so no node compares it
	anyHost     = "*"             // stands for the host of the node's replication address
)

// reportedSettings returns the text for replica.Config.Settings.
func (n *Node) reportedSettings() string {
	return n.fingerprint.String() + partClients + strings.Join(n.connectorURLs(anyHost, false), " ")
}

// connectorURLs returns the URLs of the configured connectors, or only of the open ones. host replaces
// a wildcard address.
func (n *Node) connectorURLs(host string, open bool) (urls []string) {
	for _, t := range n.cfg.Transports {
		at, port, err := net.SplitHostPort(t.Bind)
		if at == "" || net.ParseIP(at).IsUnspecified() {
			at = host
		}
		if open {
			port = n.boundPort(t.Name)
		}
		if err == nil && port != "" && port != "0" {
			urls = append(urls, t.URLScheme()+"://"+net.JoinHostPort(at, port))
		}
	}
	return urls
}

// boundPort returns the port on which the named connector listens, or "" if the connector is
// closed.
func (n *Node) boundPort(name string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.mu.connectors {
		if c.cfg.Name == name {
			_, port, err := net.SplitHostPort(c.server.Addr().String())
			if err != nil {
				return ""
			}
			return port
		}
	}
	return ""
}
