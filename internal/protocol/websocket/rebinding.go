package websocket

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// In DNS rebinding, a web site points its own name at the server. Its pages then have the same host as the server, so
// that equality proves something only for a name that a stranger cannot control.

// privateDomains cannot be registered in the public DNS [RFC 6761 6.3, RFC 6762 3 and appendix G, RFC 8375].
var privateDomains = []string{"localhost", "local", "internal", "intranet", "private", "corp", "home", "lan", "home.arpa", "test", "svc", "localdomain"}

// mayBeRebound reports whether a page that has the server's host may come from a stranger's web site.
func (h *handshake) mayBeRebound(page *url.URL) bool {
	name := strings.ToLower(strings.TrimSuffix(page.Hostname(), "."))
	switch {
	case page.Scheme == "https": // such a page can connect only to a server with a certificate for its name
		return false
	case h.proxied: // the proxy decides which names it serves
		return false
	case !h.browser && !h.local.IsLoopback(): // some libraries send the server's address as their origin
		return false
	}
	return isPublicName(name) && !h.isOwnName(name)
}

func isPublicName(name string) bool {
	if _, err := netip.ParseAddr(name); err == nil || !strings.Contains(name, ".") {
		return false
	}
	return !slices.ContainsFunc(privateDomains, func(domain string) bool { return strings.HasSuffix(name, "."+domain) })
}

func (h *handshake) isOwnName(name string) bool {
	if h.o.Names == nil {
		return false
	}
	return slices.ContainsFunc(h.o.Names(h.local), func(own string) bool { return strings.EqualFold(strings.TrimSuffix(own, "."), name) })
}
