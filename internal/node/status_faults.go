package node

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

// addFaults adds the problems that need an operator to s: ports in use, an unreachable ZooKeeper,
// and nodes with a different configuration. A slave that cannot open its ports is not ready,
// because it could not take over.
func (n *Node) addFaults(s *console.Status, st *replica.Status, serving bool) {
	ports, discovery := n.portProblem(), n.driver.Trouble()
	switch {
	case s.Role == console.Failed || s.Role == console.Stopping:
		s.Fault = s.Role == console.Failed
	case len(n.cfg.Transports) == 0 && len(n.cfg.Networks) == 0:
		s.Ready, s.Fault, s.Reason = false, true, noConnector
		s.Lasting = true // a reload adds no transportConnector
		return
	case ports != "" && (!serving || n.edge.Load() != nil):
		s.Ready, s.Fault, s.Reason = false, true, ports
		if discovery != "" {
			s.AddNote(console.NoteDiscovery, discovery)
		}
	case serving && n.lacksPermissions():
		s.Ready, s.Fault, s.Reason = false, true, errNoPermissions.Error()
	case discovery != "" && s.Ready:
		s.AddNote(console.NoteDiscovery, discovery)
	case discovery != "":
		s.Fault, s.Reason = true, discovery
	case !s.Ready && st.Unfit != "" && st.Leader == 0:
		s.Fault, s.Reason = true, "this node is not eligible for election: "+st.Unfit
	case !s.Ready:
		refused := st.Unapproved || st.Refused != "" && !isSpare(st.Refused)
		s.Fault = refused || len(st.Strangers) > 0 || !st.Founded && n.needsRecovery(st)
		if why := refusedLink(st); why != "" && !s.Fault {
			s.Fault, s.Reason = true, s.Reason+"; "+why
		}
	}
	if len(n.cfg.Transports) == 0 {
		s.AddNote(console.NoteNoConnector, noConnector) // the node serves only its bridges
	}
}

const noConnector = "no client can connect to this node: the configuration has no transportConnector for a supported protocol"

// refusedLink returns why a peer refuses this node, if the node also lacks a quorum. A wrong securityToken or
// certificate needs an operator, unlike a peer that has not started yet.
func refusedLink(st *replica.Status) string {
	if st.Leader != 0 || st.Founded && !quorumLost(*st) {
		return ""
	}
	for _, address := range slices.Sorted(maps.Keys(st.NoLinks)) {
		if !rejoined(st, "", address) {
			return "no replication connection to " + address + ": " + st.NoLinks[address]
		}
	}
	return ""
}

// isSpare reports whether the master's refusal keeps this node as a spare, which needs no operator.
func isSpare(refusal string) bool {
	return strings.Contains(refusal, wording.Spare)
}

// clientsConnectTo returns the URLs of this node's ports if they accept clients, and otherwise those
// that the master reports.
func (n *Node) clientsConnectTo(st *replica.Status, serving bool) []string {
	if edge := edgeState(n.edgeReport()); edge != "" {
		serving = edge == console.EdgeAccepting
	}
	if serving {
		return n.connectorURLs(n.cfg.Store.Hostname)
	}
	for _, p := range st.Peers {
		if p.ID == st.Leader && p.Up && !p.Edge.Draining {
			return strings.Fields(reportedURLs(st, &p))
		}
	}
	return nil
}

// These parts of a report are not in a node's own fingerprint, so no node compares them.
const (
	partClients     = ",client URLs="
	partVersion     = ",version="
	partProtections = ",protections="
	partBackup      = ",backup="
	anyHost         = "*" // stands for the host of the node's replication address
)

// reportedSettings returns the text for replica.Config.Settings.
func (n *Node) reportedSettings() string {
	return n.fingerprint.String() + partVersion + cmp.Or(n.version, "unknown") + partBackup + n.reportedBackup() +
		partProtections + n.guard.Load().Protections().String() + partClients + strings.Join(n.connectorURLs(anyHost), " ")
}

// reported returns one part of a peer's reportedSettings, or "".
func reported(settings, part string) string {
	_, value, _ := strings.Cut(settings, part)
	value, _, _ = strings.Cut(value, ",")
	return value
}

func reportedURLs(st *replica.Status, p *replica.PeerStatus) string {
	address := addressOf(st, p.ID)
	return strings.ReplaceAll(reported(p.Settings, partClients), anyHost+":", address[:strings.LastIndex(address, ":")+1])
}

// addReports adds the version and the client URLs of each connected member to s.
func (n *Node) addReports(s *console.Status, st *replica.Status) {
	for i := range s.Members {
		m := &s.Members[i]
		if m.MemberName == st.MemberName {
			m.Version, m.ClientURLs = n.version, strings.Join(n.connectorURLs(n.cfg.Store.Hostname), " ")
		} else if j := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.MemberName == m.MemberName }); j >= 0 {
			m.Version, m.ClientURLs = reported(st.Peers[j].Settings, partVersion), reportedURLs(st, &st.Peers[j])
		}
	}
}

// connectorURLs returns the URLs of the configured connectors. host replaces a wildcard address.
func (n *Node) connectorURLs(host string) (urls []string) {
	for _, t := range n.cfg.Transports {
		at, port, err := net.SplitHostPort(t.Bind)
		if at == "" || net.ParseIP(at).IsUnspecified() {
			at = host
		}
		if port == "0" {
			port = n.boundPort(t.Name)
		}
		if err == nil && port != "" {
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
