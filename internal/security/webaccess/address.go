package webaccess

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// An AddressList is an InetAccessHandler or an IPAccessHandler. Exclusions take precedence.
// A list without inclusions allows every address that it does not exclude.
type AddressList struct {
	Include, Exclude []AddressRule
	IncludeByPath    bool // the inclusions restrict only the paths that an inclusion names
}

// An AddressRule selects clients, and optionally paths.
type AddressRule struct {
	Addresses Addresses
	Path      PathSpec // empty: all paths
}

// Addresses is a set of IP addresses.
type Addresses func(netip.Addr) bool

func (r AddressRule) coversPath(path string) bool { return r.Path == "" || r.Path.Matches(path) }

// allows ignores the inclusions with a suffix pattern unless suffixes is set.
func (l *AddressList) allows(client netip.Addr, path string, suffixes bool) bool {
	covers := func(r AddressRule) bool { return r.coversPath(path) && (suffixes || !r.Path.IsSuffix()) }
	switch {
	case !client.IsValid(), slices.ContainsFunc(l.Exclude, func(r AddressRule) bool { return r.coversPath(path) && r.Addresses(client) }):
		return false
	case l.IncludeByPath && !slices.ContainsFunc(l.Include, covers):
		return true
	}
	return len(l.Include) == 0 || slices.ContainsFunc(l.Include, func(r AddressRule) bool { return covers(r) && r.Addresses(client) })
}

// ParseClient reads the address of a client, with or without a port. It returns the zero address,
// which no list allows, if the text is not an address.
func ParseClient(text string) netip.Addr {
	if host, _, err := net.SplitHostPort(text); err == nil {
		text = host
	}
	a, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	return a.Unmap().WithZone("")
}

// ParseAddresses reads an address, a network (10.0.0.0/8 or 10.0.0.0/255.0.0.0), a range
// (10.0.0.1-10.0.0.9), ranges of octets (10.0.0-3.0-255) or "localhost". The empty text is every address.
func ParseAddresses(text string) (Addresses, error) {
	if text == "" {
		return netip.Addr.IsValid, nil
	}
	if strings.EqualFold(text, "localhost") {
		return func(a netip.Addr) bool {
			return a == netip.IPv6Loopback() || a == netip.AddrFrom4([4]byte{127, 0, 0, 1})
		}, nil
	}
	if base, mask, ok := strings.Cut(text, "/"); ok {
		if network, err := ParseClient(base).Prefix(prefixLength(mask)); err == nil && network.IsValid() {
			return network.Contains, nil
		}
	} else if one := ParseClient(text); one.IsValid() && strings.Count(text, ".") <= 3 {
		return func(a netip.Addr) bool { return a == one }, nil
	}
	first, last, _ := strings.Cut(text, "-")
	if from, to := ParseClient(first), ParseClient(last); from.IsValid() && from.BitLen() == to.BitLen() && !to.Less(from) {
		return func(a netip.Addr) bool { return !a.Less(from) && !to.Less(a) }, nil
	}
	if len(fields(text, '.')) == 4 {
		if set, err := ParseOctets(text); err == nil {
			return set, nil
		}
	}
	return nil, fmt.Errorf("%.100q is not an IP address, a network such as 10.0.0.0/8, or a range such as 10.0.0.1-10.0.0.9", text)
}

// prefixLength reads a number of bits or an IPv4 netmask. It returns -1 for anything else.
func prefixLength(text string) int {
	if bits, err := strconv.Atoi(text); err == nil {
		return bits
	}
	if ones, bits := net.IPMask(net.ParseIP(text).To4()).Size(); bits > 0 {
		return ones
	}
	return -1
}

// ParseOctets reads an IPv4 pattern of IPAccessHandler. Each octet is a list of numbers and ranges,
// such as "1,5-9,200-". An omitted octet matches every value.
func ParseOctets(text string) (Addresses, error) {
	if text == "" {
		return netip.Addr.IsValid, nil
	}
	malformed := fmt.Errorf("%.100q is not an IPv4 pattern such as 10.0.1-3.0-255", text)
	var allowed [4][256]bool
	octets := fields(text, '.')
	if len(octets) > len(allowed) {
		return nil, malformed
	}
	for i, octet := range append(octets, "-", "-", "-", "-")[:len(allowed)] {
		for _, part := range fields(octet, ',') {
			first, last, isRange := strings.Cut(part, "-")
			if !isRange {
				last = first
			}
			from, fromOK := parseOctet(first, 0)
			to, toOK := parseOctet(last, 255)
			if !fromOK || !toOK || from > to {
				return nil, malformed
			}
			for n := from; n <= to; n++ {
				allowed[i][n] = true
			}
		}
	}
	return func(a netip.Addr) bool {
		b := a.AsSlice()
		return a.Is4() && allowed[0][b[0]] && allowed[1][b[1]] && allowed[2][b[2]] && allowed[3][b[3]]
	}, nil
}

// fields skips empty parts, as Java's StringTokenizer does.
func fields(text string, separator rune) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == separator })
}

func parseOctet(text string, omitted int) (int, bool) {
	if text == "" {
		return omitted, true
	}
	n, err := strconv.ParseUint(text, 10, 8)
	return int(n), err == nil
}
