package setup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/config"
)

// maxNodes is the size of the largest cluster that package config accepts.
const maxNodes = 15

// localNames are in every certificate, for the clients and health checks on a node's own machine.
var localNames = []string{"localhost", "127.0.0.1", "::1"}

// parseNodes returns the hosts of a list of nodes, and their replication port.
func parseNodes(list string) (hosts []string, port string, err error) {
	hosts, ports, err := parseList(list)
	if err != nil {
		return nil, "", err
	}
	n, port := len(hosts), ports[0]
	isClientPort := port == "61616" || port == consolePort || slices.ContainsFunc(connectors, func(c connector) bool { return c.Port == port })
	switch {
	case n > 1 && slices.ContainsFunc(hosts, isLoopback):
		err = errors.New("the nodes cannot reach each other at a loopback address: name three machines, or run quorate demo for a cluster on this one")
	case len(slices.Compact(ports)) > 1:
		err = errors.New("the nodes have different ports: all nodes share one configuration, so give each the same replication port, or none")
	case isClientPort:
		err = fmt.Errorf("the port %s is for clients, but a port in the list of nodes is for replication: leave it out", port)
	case n > maxNodes:
		err = fmt.Errorf("%d nodes: at most %d are supported", n, maxNodes)
	case n%2 == 0:
		err = fmt.Errorf("a cluster of %d nodes tolerates no more failures than one of %d: name %d or %d nodes", n, n-1, n-1, n+1)
	}
	return hosts, port, err
}

// ParseNames returns the hosts of a list of names for the certificate. The list may be empty.
func ParseNames(list string) ([]string, error) {
	if strings.TrimSpace(list) == "" {
		return nil, nil
	}
	hosts, _, err := parseList(list)
	return hosts, err
}

// parseList accepts the spellings of the attribute peers, and returns the canonical hosts with their ports.
func parseList(list string) (hosts, ports []string, err error) {
	addresses, err := config.ParsePeers(list)
	if err != nil {
		return nil, nil, err
	}
	for _, a := range addresses {
		host, port, err := net.SplitHostPort(a)
		if err == nil {
			host, err = certifiable(host)
		}
		if err != nil {
			return nil, nil, err
		}
		if slices.Contains(hosts, host) {
			return nil, nil, fmt.Errorf("%s is listed twice: each node needs its own machine, but quorate demo runs a cluster on one", host)
		}
		hosts, ports = append(hosts, host), append(ports, port)
	}
	return hosts, ports, nil
}

// certifiable returns host in the form in which clients compare it with a certificate.
func certifiable(host string) (string, error) {
	ip, err := netip.ParseAddr(host)
	switch ip = ip.Unmap(); {
	case host == "":
		return "", errors.New("a port has no host: expected a name or an IP address")
	case err != nil && strings.Contains(host, "_"):
		return "", fmt.Errorf("%s has an underscore, which Java clients refuse in a host name: use another name or the IP address", host)
	case err != nil:
		return strings.TrimSuffix(host, "."), nil
	case ip.IsUnspecified(), ip.IsMulticast(), ip.Zone() != "":
		return "", fmt.Errorf("%s is not an address at which other machines reach a node", host)
	}
	return ip.String(), nil
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
