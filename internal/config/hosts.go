package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// maxHost is the maximum length of a host name.
const maxHost = 253

// parseHosts parses a list of host:port addresses, separated by commas, semicolons or white space.
// The default port is defaultPort.
func parseHosts(text, defaultPort string) ([]string, error) {
	var list []string
	for _, one := range splitHosts(text) {
		a, err := hostPort(one, defaultPort)
		if errors.Is(err, errCharacter) {
			return nil, fmt.Errorf("%w; hosts are separated by commas", err)
		}
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(a, ":0") {
			return nil, fmt.Errorf("%q has port 0, which cannot be connected to", one)
		}
		if slices.Contains(list, a) {
			return nil, fmt.Errorf("%s is listed twice", a)
		}
		list = append(list, a)
	}
	if list == nil {
		return nil, fmt.Errorf("%q names no host: expected host:port, separated by commas", text)
	}
	return list, nil
}

// ParsePeers parses a list of nodes as the attribute peers does, and returns their canonical addresses.
func ParsePeers(text string) ([]string, error) { return parseHosts(text, "61619") }

// splitHosts splits a list of addresses. Spaces around a colon do not separate addresses.
func splitHosts(text string) []string {
	fields := strings.FieldsFunc(strings.Join(strings.Fields(text), " "), func(r rune) bool { return r == ',' || r == ';' })
	var out []string
	for _, f := range fields {
		out = append(out, strings.Fields(joinColons(f))...)
	}
	return out
}

func joinColons(s string) string {
	parts := strings.Split(s, ":")
	for i := range parts {
		if i > 0 {
			parts[i] = strings.TrimLeftFunc(parts[i], unicode.IsSpace)
		}
		if i < len(parts)-1 {
			parts[i] = strings.TrimRightFunc(parts[i], unicode.IsSpace)
		}
	}
	return strings.Join(parts, ":")
}

// hostPort parses "host:port" or "tcp://host:port" and drops options after a question mark. A
// missing port is defaultPort, or an error if defaultPort is empty. Host names are case-insensitive
// and are returned in lower case.
func hostPort(text, defaultPort string) (string, error) {
	rest := joinColons(strings.TrimSpace(text))
	if before, _, _ := strings.Cut(rest, "?"); strings.Contains(before, "@") { // do not quote the text: it may contain a password
		return "", errors.New("an address must not contain '@', a user name or a password: expected host:port")
	}
	scheme, address, hasScheme := strings.Cut(rest, "://")
	if hasScheme {
		switch scheme = strings.ToLower(scheme); {
		case isTLSScheme(scheme):
			return "", fmt.Errorf("%q has a TLS scheme, which is not allowed here: expected host:port. Use bind=\"ssl://…\" to encrypt replication, and zkSecure=\"true\" to encrypt ZooKeeper connections", text)
		case !slices.Contains([]string{"tcp", "nio", "openwire", "auto", "auto+nio", "stomp", "stomp+nio", "amqp", "amqp+nio", "mqtt", "mqtt+nio", "ws", "zk"}, scheme):
			return "", fmt.Errorf("%q uses an unsupported protocol: expected host:port or tcp://host:port", text)
		}
		rest, _, _ = strings.Cut(address, "?")
		var path string
		if rest, path, _ = strings.Cut(rest, "/"); strings.Contains(path, "=") { // do not quote the options: they may contain a password
			return "", fmt.Errorf("the options after %s/ would have no effect: begin them with a question mark", rest)
		}
	}
	host, port, err := splitPort(rest, defaultPort)
	if err == nil {
		host, err = hostName(host)
	}
	if err != nil {
		return "", fmt.Errorf("%q is not an address: %w", text, err)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", fmt.Errorf("%q has the invalid port %q: expected a number from 0 to 65535", text, port)
	} else {
		port = strconv.FormatUint(n, 10)
	}
	return net.JoinHostPort(host, port), nil
}

// isTLSScheme reports whether a URI scheme implies TLS.
func isTLSScheme(scheme string) bool {
	return slices.ContainsFunc(strings.Split(strings.ToLower(scheme), "+"), func(part string) bool {
		return slices.Contains([]string{"ssl", "tls", "https", "wss"}, part)
	})
}

// splitPort splits a host from its port. The host is not checked.
func splitPort(text, defaultPort string) (host, port string, err error) {
	if end := strings.IndexByte(text, ']'); strings.HasPrefix(text, "[") && end > 0 {
		host, text = text[1:end], text[end+1:]
		if _, err := netip.ParseAddr(host); err != nil || !strings.Contains(host, ":") {
			return "", "", fmt.Errorf("%q is not an IPv6 address", host)
		}
		if text != "" && text[0] != ':' {
			return "", "", fmt.Errorf("unexpected %q after the host: expected a colon and the port", text)
		}
	} else if strings.Count(text, ":") > 1 {
		if _, err := netip.ParseAddr(text); err != nil || defaultPort != "" && strings.HasSuffix(text, ":"+defaultPort) {
			if strings.Trim(text, "0123456789abcdefABCDEF:") != "" && !strings.Contains(text, "::") {
				return "", "", errors.New("it has several colons: expected one host and one port")
			}
			return "", "", errors.New("it has several colons: an IPv6 address with a port needs brackets, as in [::1]:" + cmp.Or(defaultPort, "61613"))
		}
		host, text = text, ""
	} else if colon := strings.IndexByte(text, ':'); colon >= 0 {
		host, text = text[:colon], text[colon:]
	} else {
		host, text = text, ""
	}
	if text != "" {
		return host, text[1:], nil
	}
	if host == "" || defaultPort == "" {
		return "", "", errors.New("expected host:port")
	}
	return host, defaultPort, nil
}

// errCharacter starts the error for an invalid character in a host name. The character follows it.
var errCharacter = errors.New("a host name may contain only letters, digits, dots, hyphens and underscores, not")

// nonHostWords are words that people or scripts write where a host is missing.
var nonHostWords = []string{"and", "or", "none", "null", "nil", "undefined", "true", "false", "yes", "no", "on", "off"}

// hostName validates a host and returns its canonical form. An empty host means all addresses, or
// this machine.
func hostName(host string) (string, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.String(), nil
	}
	switch {
	case host == "":
		return "", nil
	case host == "*":
		return "", errors.New("* is not a host: write 0.0.0.0 for all addresses of this machine")
	case len(host) > maxHost:
		return "", fmt.Errorf("a host name has at most %d characters", maxHost)
	}
	if slices.Contains(nonHostWords, strings.ToLower(host)) {
		return "", fmt.Errorf("%q is not a host name", host)
	}
	for _, r := range host {
		if !hostLetter(r) {
			return "", fmt.Errorf("%w %s", errCharacter, describeRune(r))
		}
	}
	labels := strings.Split(strings.TrimSuffix(host, "."), ".")
	if slices.Contains(labels, "") {
		return "", errors.New("the host name has an empty part, such as two dots in a row")
	}
	if slices.ContainsFunc(labels, func(l string) bool { return strings.HasPrefix(l, "-") || strings.HasSuffix(l, "-") }) {
		return "", errors.New("a part of a host name must not begin or end with a hyphen")
	}
	if last := labels[len(labels)-1]; len(labels) > 1 && len(last) > 3 && strings.Trim(host, "0123456789.") != "" && strings.Trim(last, "0123456789") == "" {
		return "", fmt.Errorf("the host name ends in .%s: write the port after a colon", last)
	}
	if strings.Trim(host, "0123456789.") == "" { // resolvers do not treat digits and dots as a host name
		if len(labels) == 1 {
			return "", errors.New("it has a port and no host: expected host:port")
		}
		return "", errors.New("an IPv4 address has four numbers from 0 to 255, and a colon before the port")
	}
	return strings.ToLower(host), nil
}

func hostLetter(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '-' || r == '_'
}

func setHostname(t *target, s string) (string, error) {
	name := strings.TrimSpace(s)
	if strings.HasPrefix(name, "[") {
		name = strings.TrimSuffix(name[1:], "]")
	}
	if _, err := hostName(name); err != nil || name == "" {
		if err == nil {
			err = errors.New("expected a name or address without a port")
		}
		return "", fmt.Errorf("%q is not a host name: %w", s, err)
	}
	if ip := net.ParseIP(name); ip != nil && ip.IsUnspecified() {
		return "", fmt.Errorf("%q means all addresses of a machine: set the address at which the other nodes reach this node", s)
	}
	t.cfg.Store.Hostname = name
	return "", nil
}

// collide reports whether two listen addresses on one machine conflict. Names other than localhost
// are not resolved.
func collide(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	if portA != portB || portA == "0" {
		return false
	}
	if hostA == hostB {
		return true
	}
	addrA, addrB := listenAddr(hostA), listenAddr(hostB)
	if !addrA.IsValid() || !addrB.IsValid() { // a host name, assumed to be local
		return addrA.IsValid() && addrA.IsUnspecified() || addrB.IsValid() && addrB.IsUnspecified()
	}
	if addrA.Is4() != addrB.Is4() { // [::] also binds the IPv4 port
		return addrA.Is6() && addrA.IsUnspecified() || addrB.Is6() && addrB.IsUnspecified()
	}
	return addrA == addrB || addrA.IsUnspecified() || addrB.IsUnspecified()
}

// listenAddr returns the IP address of a listener's host, or the zero value if that requires a DNS
// lookup.
func listenAddr(host string) netip.Addr {
	switch host {
	case "":
		return netip.IPv6Unspecified()
	case "localhost":
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	addr, _ := netip.ParseAddr(host)
	return addr
}

// describeRune formats a character so that invisible and look-alike characters can be identified.
func describeRune(r rune) string {
	if r > ' ' && r < 0x7f {
		return strconv.QuoteRune(r)
	}
	if unicode.IsPrint(r) && !unicode.IsSpace(r) {
		return fmt.Sprintf("%q (%U)", r, r)
	}
	return fmt.Sprintf("%U", r)
}
