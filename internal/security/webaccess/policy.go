// Package webaccess decides which requests the console port accepts under the restrictions of
// ActiveMQ's jetty.xml and jolokia-access.xml. Package config reads the files, and package console
// applies the decisions. This package does no I/O.
package webaccess

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// A Policy holds the restrictions of one configuration. The zero value restricts nothing.
type Policy struct {
	AddressLists []AddressList // a request must pass all of them
	Constraints  []Constraints // one set per security handler; a request must pass all of them
	Disabled     []PathSpec    // routes whose web application or servlet is not deployed
	Headers      []Header      // added to responses
	RequireTLS   bool          // requests over plain HTTP are refused
	Forwarded    bool          // the addresses in X-Forwarded-For must be allowed as well
	Jolokia      *Jolokia      // nil: there is no policy file
}

// A Header is a response header for some paths.
type Header struct {
	Path        PathSpec
	Name, Value string
}

// AllowsAddress reports whether all address lists let a client request a path.
func (p *Policy) AllowsAddress(client netip.Addr, path string) bool {
	return !slices.ContainsFunc(p.AddressLists, func(l AddressList) bool {
		return !l.allows(client, path, true) || isAPI(path) && !l.allows(client, path, false)
	})
}

// isAPI reports whether the client chooses the end of a path. A suffix pattern may restrict such a path, but admits nothing.
func isAPI(path string) bool { return strings.HasPrefix(path, "/api/") }

// IsDisabled reports whether a path belongs to a web application or servlet that is not deployed.
func (p *Policy) IsDisabled(path string) bool {
	return slices.ContainsFunc(p.Disabled, func(s PathSpec) bool { return s.Matches(path) })
}

// A PathSpec is a servlet path pattern: an exact path, "/prefix/*", "*.suffix", or the default "/".
type PathSpec string

// Valid reports whether the pattern has one of the servlet forms. Regular expressions do not.
func (s PathSpec) Valid() bool {
	text := string(s)
	if decoded, err := url.PathUnescape(text); err == nil && decoded != text {
		return false // Jetty 12 compares escaped paths, but earlier versions and Matches compare decoded ones
	}
	if suffix, ok := strings.CutPrefix(text, "*."); ok {
		return !strings.ContainsAny(suffix, "*/")
	}
	return text == "*" || strings.HasPrefix(text, "/") && !strings.Contains(strings.TrimSuffix(text, "/*"), "*")
}

// IsSuffix reports whether the pattern has the form "*.suffix".
func (s PathSpec) IsSuffix() bool { return strings.HasPrefix(string(s), "*.") }

// Matches reports whether the pattern covers a path.
func (s PathSpec) Matches(path string) bool { return s.rank(path) > 0 }

// rank returns 0 if the pattern does not match. Otherwise the more specific pattern has the higher
// rank: an exact path, the longest prefix, the longest suffix, the default [Servlet 4.0 §12.1].
func (s PathSpec) rank(path string) int {
	const (
		byDefault = 1 + iota
		bySuffix
		byPrefix = 1 << 20
	)
	text := string(s)
	prefix, isPrefix := strings.CutSuffix(text, "/*")
	switch {
	case text == "/", text == "*":
		return byDefault
	case text == path:
		return byPrefix + len(path) + 1
	case isPrefix && (path == prefix || strings.HasPrefix(path, prefix+"/")):
		return byPrefix + len(prefix)
	case strings.HasPrefix(text, "*.") && strings.HasSuffix(path, text[1:]):
		return bySuffix + len(text)
	}
	return 0
}
