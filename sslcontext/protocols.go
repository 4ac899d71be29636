package sslcontext

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"slices"
	"strings"
)

// Terms are what a connector asks of its clients.
type Terms struct {
	Need bool // a client without a certificate does not get in
	Want bool // a client is asked for one, and may have none

	Protocols []uint16 // in order; nil: TLS 1.2 and 1.3
	Ciphers   []uint16 // nil: those that are safe today
}

// protocols are the names of Java.
var protocols = map[string]uint16{"TLSV1": tls.VersionTLS10, "TLSV1.0": tls.VersionTLS10, "TLSV1.1": tls.VersionTLS11, "TLSV1.2": tls.VersionTLS12, "TLSV1.3": tls.VersionTLS13}

// Protocols reads a list of Java's names, with commas between. It returns those that are
// not served as well. Protocols are served without a gap between them: what is below one is
// left out.
func Protocols(list string) (versions []uint16, others []string) {
	versions, others = parseNames(list, func(name string) (uint16, bool) {
		v, ok := protocols[name]
		return v, ok
	})
	for i := len(versions) - 1; i > 0; i-- {
		if versions[i-1] != versions[i]-1 {
			for _, v := range versions[:i] {
				others = append(others, tls.VersionName(v))
			}
			return versions[i:], others
		}
	}
	return versions, others
}

// Ciphers reads a list of Java's names, with commas between. It returns those that are not
// served as well.
func Ciphers(list string) (suites []uint16, others []string) {
	return parseNames(list, func(name string) (uint16, bool) {
		if rest, ok := strings.CutPrefix(name, "SSL_"); ok { // older names, and those of IBM
			name = "TLS_" + rest
		}
		i := slices.IndexFunc(allSuites, func(s *tls.CipherSuite) bool { return s.Name == name })
		if i < 0 {
			return 0, false
		}
		return allSuites[i].ID, true
	})
}

var allSuites = append(tls.CipherSuites(), tls.InsecureCipherSuites()...)

// CipherNames returns the names of all ciphers that are served.
func CipherNames() (names []string) {
	for _, s := range allSuites {
		names = append(names, s.Name)
	}
	return names
}

// Weak returns the names of those ciphers that are served only because somebody wants them.
func Weak(suites []uint16) (names []string) {
	for _, s := range tls.InsecureCipherSuites() {
		if slices.Contains(suites, s.ID) {
			names = append(names, s.Name)
		}
	}
	return names
}

func parseNames(list string, find func(string) (uint16, bool)) (known []uint16, others []string) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if name == "" {
			continue
		}
		if id, ok := find(strings.ToUpper(name)); !ok {
			others = append(others, name)
		} else if !slices.Contains(known, id) {
			known = append(known, id)
		}
	}
	slices.Sort(known)
	return known, others
}

// versions returns the lowest and the highest protocol. TLS 1.3 has ciphers of its own, and
// is not spoken without one of them; the same goes for the others.
func (t *Terms) versions() (lowest, highest uint16) {
	named := t.Protocols
	if named == nil {
		named = []uint16{tls.VersionTLS12, tls.VersionTLS13}
	}
	hasTLS13, hasLegacy := t.Ciphers == nil, t.Ciphers == nil
	for _, id := range t.Ciphers {
		if isTLS13Suite(id) {
			hasTLS13 = true
		} else {
			hasLegacy = true
		}
	}
	for _, v := range slices.Backward(named) {
		if v == tls.VersionTLS13 && !hasTLS13 || v < tls.VersionTLS13 && !hasLegacy {
			continue
		}
		highest, lowest = max(highest, v), v
	}
	return lowest, highest
}

func isTLS13Suite(cipher uint16) bool {
	return slices.ContainsFunc(allSuites, func(s *tls.CipherSuite) bool {
		return s.ID == cipher && slices.Contains(s.SupportedVersions, tls.VersionTLS13)
	})
}

// errNoCipher is for terms that no client can meet.
var errNoCipher = errors.New("no cipher is left for a connection: those of transport.enabledCipherSuites, the protocols of transport.enabledProtocols and the key do not go together")

// Check returns an error if no client could meet the terms with the keys that there are.
func (c *Context) Check(t Terms) error {
	lowest, highest := t.versions()
	if highest == tls.VersionTLS13 {
		return nil
	}
	for _, s := range allSuites {
		if t.Ciphers != nil && !slices.Contains(t.Ciphers, s.ID) || t.Ciphers == nil && s.Insecure {
			continue
		}
		for _, v := range s.SupportedVersions {
			if v >= lowest && v <= highest && c.hasKeyFor(s.Name) {
				return nil
			}
		}
	}
	return errNoCipher
}

// signs reports whether a key goes with a cipher of TLS 1.2 or before.
func (c *Context) hasKeyFor(cipher string) bool {
	return slices.ContainsFunc(c.material.Load().certificates, func(cert tls.Certificate) bool {
		switch cert.PrivateKey.(type) {
		case *ecdsa.PrivateKey, ed25519.PrivateKey:
			return strings.Contains(cipher, "_ECDSA_")
		}
		return !strings.Contains(cipher, "_ECDSA_")
	})
}
