package config

import (
	"fmt"
	"strings"
)

// Summary returns a few lines that describe the effective configuration, with absolute paths and
// full addresses.
func (c *Config) Summary() []string {
	s := c.Store
	node := fmt.Sprintf("broker %q, a single node", c.BrokerName)
	switch s.Election {
	case ZooKeeper:
		node = fmt.Sprintf("broker %q, one of %d nodes, using ZooKeeper %s, path %s", c.BrokerName, s.Replicas, strings.Join(s.ZK.Addresses, ","), s.ZK.Path)
	case Peers:
		node = fmt.Sprintf("broker %q, node %s of %s", c.BrokerName, s.Self, strings.Join(s.Peers, ","))
	}
	if s.IsPreferred() {
		node += ", the preferred master"
	}
	clients := "no client port"
	if len(c.Transports) > 0 {
		var ports []string
		for _, t := range c.Transports {
			ports = append(ports, t.URLScheme()+"://"+t.Bind)
		}
		clients = "clients at " + strings.Join(ports, ", ")
		if s.Clients == ClientsAll {
			clients += ", on the master and on slaves"
		}
	}
	u := c.Usage
	limits := fmt.Sprintf("limits: memory %s, store %s, temporary %s", formatWholeMB(u.Memory), formatWholeMB(u.Store), formatWholeMB(u.Temp))
	return []string{node, "store in " + s.Dir + ", other data in " + c.DataDir, clients, limits}
}

// Admission describes how a node joins the cluster. It returns "" for a single node.
func (s *Store) Admission() string {
	switch {
	case s.Election == Alone:
		return ""
	case s.SecurityToken != "":
		return "a new node joins if it has the securityToken"
	case s.TLS:
		return "a new node joins if it has a trusted certificate"
	}
	return "there is no securityToken: the nodes trust each other at the cluster's first start, and a later node needs quorate cluster approve"
}

// formatWholeMB formats a size rounded down to whole megabytes.
func formatWholeMB(n int64) string { return FormatBytes(n &^ (mib - 1)) }
