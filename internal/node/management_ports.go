package node

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// consolePorts apply to forwarded requests too: one of them must accept the client's connection.
type consolePorts []config.ConsolePort

func (ports consolePorts) accept(c forward.Connection) error {
	err := errors.New("it is turned off")
	for _, p := range ports {
		if err = portAccepts(p, c); err == nil {
			break
		}
	}
	return err
}

func bindsLoopback(p config.ConsolePort) bool {
	host, _, _ := net.SplitHostPort(p.Bind) // the configuration is valid
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// portAccepts checks a connection against the configuration that a handshake on the port would use now.
func portAccepts(p config.ConsolePort, c forward.Connection) error {
	if bindsLoopback(p) && !c.Loopback {
		return errors.New("it listens only on the loopback interface")
	}
	if p.TLS == nil {
		return nil
	}
	cfg, err := p.TLS.Config(*cmp.Or(p.Terms, &sslcontext.Terms{})).GetConfigForClient(&tls.ClientHelloInfo{})
	if err != nil {
		return err
	}
	enabled := slices.Contains(cfg.CipherSuites, c.Cipher) || cfg.CipherSuites == nil && sslcontext.Weak([]uint16{c.Cipher}) == nil
	switch {
	case c.Version == 0:
		return errors.New("it requires HTTPS")
	case c.Version < cfg.MinVersion || c.Version > cfg.MaxVersion:
		return fmt.Errorf("it does not allow %s", tls.VersionName(c.Version))
	case c.Version < tls.VersionTLS13 && !enabled: // crypto/tls enables all suites of TLS 1.3
		return fmt.Errorf("it does not allow %s", tls.CipherSuiteName(c.Cipher))
	case cfg.ClientAuth != tls.RequireAnyClientCert:
		return nil
	}
	chain, err := x509.ParseCertificates(bytes.Join(c.Chain, nil))
	if err != nil || len(chain) == 0 {
		return cmp.Or(err, errors.New("it requires a client certificate"))
	}
	return cfg.VerifyConnection(tls.ConnectionState{PeerCertificates: chain})
}
