package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

const (
	pathConnectorPolicy = pathConnector + "/transportConnectorPolicy"
	pathAddressPolicy   = pathConnectorPolicy + "/remoteAddressConnectorPolicy"
)

// addressListKeys select the client addresses that a connector accepts.
var addressListKeys = []Key{
	{Name: "connector.allowList", XML: []string{pathAddressPolicy + "@allowList"},
		Type: "list of words", Without: "all addresses", set: setAllowList,
		Doc: "Client addresses and networks that may connect, such as `10.0.0.0/8,2001:db8::/32`, or `file:PATH` for a file with one entry per line. See [reloading.md](../reloading.md#restrict-client-addresses)."},
	{Name: "connector.denyList", XML: []string{pathAddressPolicy + "@denyList"},
		Type: "list of words", Without: "none", set: setDenyList,
		Doc: "Client addresses and networks that are refused even if `allowList` has them. It has the same form as `allowList`."},
	{Name: "connector.addressListsEnabled", XML: []string{pathAddressPolicy + "@enabled"},
		Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.conn.listsEnabled }),
		Doc: "Whether `allowList` and `denyList` apply."},
}

func addressListRules(elements, attributes map[string]rule) {
	elements[pathConnectorPolicy] = group()
	elements[pathAddressPolicy] = honoured((*loader).attributesAndChildren)
	attributes[pathAddressPolicy+"@name"] = ignored("the log names the connector instead")
}

func setAllowList(t *target, s string) (_ string, err error) {
	t.conn.Allow, err = t.addressList(s)
	if err == nil && t.conn.Allow == nil && s != "" {
		err = errors.New("the list has no entry, so every address could connect: add the clients' networks, or remove allowList")
	}
	return "", err
}

func setDenyList(t *target, s string) (_ string, err error) {
	t.conn.Deny, err = t.addressList(s)
	return "", err
}

// addressList reads networks that are separated by commas, or the file that s names. ActiveMQ skips an
// invalid entry. Here it is an error, because skipping it can admit further clients.
func (t *target) addressList(s string) (all []netip.Prefix, err error) {
	entries := parseList(s)
	if _, isFile := cutFold(strings.TrimSpace(s), "file:"); isFile {
		file := FilePath(s)
		t.cfg.report.read = append(t.cfg.report.read, file)
		if entries, err = readEntries(file); err != nil {
			return nil, err
		}
	}
	for _, entry := range entries {
		network, ok := parseNetwork(entry)
		if !ok {
			return nil, fmt.Errorf("%q is not an IP address or network: expected an entry such as 10.1.0.0/24", clip(entry))
		}
		all = append(all, network)
	}
	return all, nil
}

// readEntries returns the lines of a file, without comments and empty lines.
func readEntries(file string) (entries []string, err error) {
	data, err := readFile(file)
	if err != nil {
		return nil, err
	}
	if len(data) > maxFileSize {
		return nil, fmt.Errorf("%s is larger than %s: combine its entries into networks", file, FormatBytes(maxFileSize))
	}
	for line := range strings.Lines(strings.TrimPrefix(string(data), "\ufeff")) {
		entry, _, _ := strings.Cut(line, "#")
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries, nil
}

// parseNetwork parses a network in CIDR notation, or a single address.
func parseNetwork(text string) (network netip.Prefix, ok bool) {
	if ip, err := netip.ParseAddr(text); err == nil {
		ip = ip.Unmap().WithZone("")
		return netip.PrefixFrom(ip, ip.BitLen()), true
	}
	network, err := netip.ParsePrefix(text)
	return network.Masked(), err == nil && !network.Addr().Is4In6()
}
