package sslcontext

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/mldsa"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Terms are a connector's TLS requirements for its clients.
type Terms struct {
	Need bool // require a client certificate
	Want bool // request a client certificate, but accept clients without one

	Protocols []uint16 // ascending; nil means TLS 1.2 and 1.3
	Ciphers   []uint16 // nil means the cipher suites that crypto/tls considers secure
}

// Enabled restricts an outgoing connection. The fields are comma-separated lists of Java names.
// An empty list restricts nothing.
type Enabled struct{ Protocols, Ciphers string }

// Apply restricts cfg as [Terms] restrict a connector, but never enables a version below TLS 1.2.
func (e Enabled) Apply(cfg *tls.Config) error {
	if e == (Enabled{}) {
		return nil
	}
	var t Terms
	t.Protocols, _ = Protocols(strings.Trim(e.Protocols, `"`))
	t.Ciphers, _ = Ciphers(strings.Trim(e.Ciphers, `"`))
	lowest, highest := t.versions()
	if highest < tls.VersionTLS12 || e.Protocols != "" && t.Protocols == nil || e.Ciphers != "" && t.Ciphers == nil {
		return fmt.Errorf("the enabled protocols %q and cipher suites %q leave no supported suite of TLS 1.2 or 1.3", e.Protocols, e.Ciphers)
	}
	cfg.MinVersion, cfg.MaxVersion = max(cfg.MinVersion, lowest, tls.VersionTLS12), highest
	if t.Ciphers != nil {
		cfg.CipherSuites = t.Ciphers
	}
	return nil
}

// Or returns e with the lists of defaults in place of its empty ones.
func (e Enabled) Or(defaults Enabled) Enabled {
	return Enabled{cmp.Or(e.Protocols, defaults.Protocols), cmp.Or(e.Ciphers, defaults.Ciphers)}
}

// protocols maps Java's protocol names, in upper case, to TLS versions.
var protocols = map[string]uint16{"TLSV1": tls.VersionTLS10, "TLSV1.0": tls.VersionTLS10, "TLSV1.1": tls.VersionTLS11, "TLSV1.2": tls.VersionTLS12, "TLSV1.3": tls.VersionTLS13}

// Protocols parses a comma-separated list of Java protocol names. It returns the supported versions
// and the names of the unsupported ones. The versions must form a contiguous range, so versions
// below a gap count as unsupported.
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

// Ciphers parses a comma-separated list of Java cipher suite names. It returns the supported suites
// and the names of the unsupported ones.
func Ciphers(list string) (suites []uint16, others []string) {
	return parseNames(list, func(name string) (uint16, bool) {
		if rest, ok := strings.CutPrefix(name, "SSL_"); ok { // prefix of legacy names and of IBM's names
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

// CipherNames returns the names of all supported cipher suites.
func CipherNames() (names []string) {
	for _, s := range allSuites {
		names = append(names, s.Name)
	}
	return names
}

// Weak returns the names of the insecure cipher suites in suites. Such suites are used only if they
// are configured explicitly.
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

// versions returns the lowest and highest usable TLS version. TLS 1.3 and the earlier versions have
// separate cipher suites, and a version is usable only if one of its suites is enabled.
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

// errNoCipher means that no client can meet a connector's requirements.
var errNoCipher = errors.New("no usable cipher suite: transport.enabledCipherSuites, transport.enabledProtocols and the key type are incompatible")

// Check returns an error if no client could meet the requirements t with the loaded keys.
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

// hasKeyFor reports whether a loaded key is compatible with a cipher suite of TLS 1.2 or earlier.
func (c *Context) hasKeyFor(cipher string) bool {
	return slices.ContainsFunc(c.material.Load().certificates, func(cert tls.Certificate) bool {
		switch cert.PrivateKey.(type) {
		case *ecdsa.PrivateKey, ed25519.PrivateKey:
			return strings.Contains(cipher, "_ECDSA_")
		case *mldsa.PrivateKey: // only TLS 1.3 can use it
			return false
		}
		return !strings.Contains(cipher, "_ECDSA_")
	})
}
