package config

import (
	"errors"
	"fmt"
	"net/netip"
)

// The keys of the PROXY protocol.
var (
	connectorProxyKeys = []Key{
		{Name: "connector.proxyProtocolFrom", XML: []string{pathOption + "proxyProtocolFrom", pathOption + "transport.proxyProtocolFrom"},
			Type: "list of words", Without: "no PROXY protocol", set: networks(func(t *target) *[]netip.Prefix { return &t.conn.Proxies }),
			Doc: "Addresses and networks of load balancers, such as `10.0.0.5,10.1.0.0/24`. Their connections must start with a PROXY protocol header, version 1 or 2, which names the client. Other addresses connect directly. See [access.md](../access.md#proxy-protocol). Quorate only."},
	}
	consoleProxyKeys = []Key{
		{Name: "console.proxyProtocolFrom", Flag: "console-proxy-protocol-from", Env: "QUORATE_CONSOLE_PROXY_PROTOCOL_FROM",
			Type: "list of words", Without: "no PROXY protocol", set: networks(func(t *target) *[]netip.Prefix { return &t.cfg.Console.Proxies }),
			Doc: "Addresses and networks of load balancers that send a PROXY protocol header to the console. It works like `connector.proxyProtocolFrom`."},
	}
)

// networks reads a list of IP addresses and networks.
func networks(field func(*target) *[]netip.Prefix) setter {
	return func(t *target, s string) (note string, err error) {
		var all []netip.Prefix
		for _, word := range parseList(s) {
			network, ok := parseNetwork(word)
			if !ok {
				return "", fmt.Errorf("%q is not an IP address or network: expected the addresses of the load balancers, such as 10.0.0.5,10.1.0.0/24", clip(word))
			}
			if network.Bits() == 0 {
				note = "every address is trusted: any client that reaches the port directly can choose its address"
			}
			all = append(all, network)
		}
		if all == nil {
			return "", errors.New("the list is empty: expected the addresses of the load balancers, such as 10.0.0.5,10.1.0.0/24")
		}
		*field(t) = all
		return note, nil
	}
}
