package node

import (
	"net"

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
// of the master. A slave knows only the master's host, and assumes that the master has the same
// connectors.
func (n *Node) clientsConnectTo(st *replica.Status, serving bool) []string {
	if edge := edgeState(n.edgeReport()); edge != "" {
		serving = edge == console.EdgeAccepting
	}
	host := n.cfg.Store.Hostname
	if !serving {
		var err error
		if host, _, err = net.SplitHostPort(addressOf(st, st.Leader)); err != nil {
			return nil
		}
	}
	var urls []string
	for _, t := range n.cfg.Transports {
		bound, port, err := net.SplitHostPort(t.Bind)
		if err != nil {
			continue
		}
		at := host
		if ip := net.ParseIP(bound); serving && bound != "" && (ip == nil || !ip.IsUnspecified()) {
			at = bound
		}
		if serving {
			port = n.boundPort(t.Name)
		}
		if port != "" && port != "0" {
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
