package transport

import (
	"errors"
	"net/netip"
	"slices"
)

var (
	errDenied     = errors.New("the client's address is in the connector's denyList")
	errNotAllowed = errors.New("the client's address is not in the connector's allowList")
)

// checkAddress applies the address lists to the client, and reports whether the connection may
// continue. As in ActiveMQ, a refused client receives no reply.
func (c *Conn) checkAddress() bool {
	switch cfg := &c.server.cfg; {
	case len(cfg.Deny) > 0 && inNetworks(ipOf(c.RemoteAddr()), cfg.Deny):
		c.Refused(errDenied)
	case len(cfg.Allow) > 0 && !inNetworks(ipOf(c.RemoteAddr()), cfg.Allow):
		c.Refused(errNotAllowed)
	default:
		return true
	}
	return false
}

func inNetworks(ip netip.Addr, networks []netip.Prefix) bool {
	return slices.ContainsFunc(networks, func(network netip.Prefix) bool { return network.Contains(ip) })
}
