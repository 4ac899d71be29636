package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

// ssl collects the TLS settings while the loader runs.
type ssl struct {
	sslcontext.Settings
	line int // line of the <sslContext>
}

// sslContext reads the <sslContext> element.
func (l *loader) sslContext(e *element, path string) {
	if l.recordOnce(e, &l.target.ssl.line, "an <sslContext>") {
		l.attributesAndChildren(e, path)
	}
}

// systemStores applies the stores that the javax.net.ssl properties name. As in ActiveMQ, an
// <sslContext> takes precedence.
func (l *loader) systemStores() {
	s := &l.target.ssl
	for _, o := range []struct {
		name  string
		field *string
	}{
		{"keyStore", &s.KeyStore.Path}, {"keyStorePassword", &s.KeyStore.Password}, {"trustStore", &s.TrustStore.Path}, {"trustStorePassword", &s.TrustStore.Password},
	} {
		value, ok := l.property(sslcontext.JavaPrefix + o.name)
		if !ok {
			continue
		}
		f := Finding{What: masked("-D" + sslcontext.JavaPrefix + o.name + "=" + clip(value)), key: "ssl." + o.name}
		if s.line != 0 {
			f.Verdict, f.Reason = Ignored, "the <sslContext> takes precedence, as in ActiveMQ"
			if s.TrustStore.Path == "" && strings.HasPrefix(o.name, "trust") {
				f.Reason += ", except for outgoing connections"
			}
		} else {
			*o.field = value
		}
		l.report.add(f)
	}
}

// orJavaTrust returns the trust store of an outgoing connection: own if it is set, or else that of the JVM options.
// The system CAs apply only without both.
func (l *loader) orJavaTrust(own sslcontext.File) sslcontext.File {
	if own.Path == "" {
		l.dependsOn(sslcontext.JavaPrefix+"trustStore", "")
		own.Path, _ = l.property(sslcontext.JavaPrefix + "trustStore")
		own.Password, _ = l.property(sslcontext.JavaPrefix + "trustStorePassword")
	}
	return own
}

// property returns a Java system property from the -D flags, or else from the JVM options.
func (l *loader) property(name string) (string, bool) {
	if value, ok := l.src.Define[name]; ok {
		return value, true
	}
	value, ok := l.properties[name]
	return value, ok
}

// javaClientTLS returns the restrictions that the system properties put on outgoing connections.
// It records that the node has such a connection.
func (l *loader) javaClientTLS() (e sslcontext.Enabled) {
	l.tlsUses = append(l.tlsUses, tlsUse{crl: &l.target.ssl.Revoked})
	l.dependsOn("jdk.tls.client.protocols", "")
	l.dependsOn("jdk.tls.client.cipherSuites", "")
	e.Protocols, _ = l.property("jdk.tls.client.protocols")
	e.Ciphers, _ = l.property("jdk.tls.client.cipherSuites")
	return e
}

// followSecure resolves the TLS restrictions for the primary site. It reports whether any of its URLs uses TLS.
func (l *loader) followSecure() bool {
	s := &l.target.cfg.Store
	if !slices.ContainsFunc(s.Follow, func(url string) bool { return strings.HasPrefix(url, "https:") }) {
		return false
	}
	s.FollowEnabled = l.javaClientTLS()
	if err := s.FollowEnabled.Apply(new(tls.Config)); err != nil {
		l.report.add(Finding{What: "TLS to the primary site", Warning: true, Reason: err.Error() + ", so the defaults apply"})
	}
	return true
}

// resolveTLS opens the certificates for connectors, replication and ZooKeeper. A standby site needs
// only a trust store, because the cluster that it replicates from requests no client certificate.
func (l *loader) resolveTLS() {
	cfg, s := l.target.cfg, &l.target.ssl
	zk := l.zkSecure()
	follows := l.followSecure() && (l.orJavaTrust(s.TrustStore).Path != "" || s.Revoked != "")
	if !slices.ContainsFunc(cfg.Transports, encrypted) && !cfg.Store.TLS && !zk && !follows {
		forLogins := s.Revoked != "" && len(l.target.access.outgoing) > 0
		if s.line != 0 && !forLogins && !slices.ContainsFunc(cfg.Networks, func(n Network) bool { return n.secure() }) {
			l.report.add(Finding{Line: s.line, What: "<sslContext>", Warning: true, Reason: "no connector uses it, and replication does not either: use ssl:// or stomp+ssl:// in a connector, or bind=\"ssl://…\""})
		}
		return
	}
	l.systemStores()
	if (zk || follows) && s.TrustStore.Path != l.orJavaTrust(s.TrustStore).Path { // they share their context with the ports
		l.report.add(Finding{Line: s.line, What: "<sslContext>", Verdict: Refused, Reason: "ZooKeeper or the primary site would be verified with the system CAs " +
			"instead of -D" + sslcontext.JavaPrefix + "trustStore: set trustStore here, or remove that property"})
	}
	if s.KeyStore.Path == "" {
		if l.withoutCertificate(); !zk && !follows {
			return
		}
	}
	context, err := l.openStores(s.Settings)
	if err != nil {
		l.amend("ssl."+err.Setting, Refused, err.Error())
		return
	}
	for _, r := range context.Remarks(time.Now()) {
		f := Finding{What: r.Setting, Warning: true, Reason: r.Path + ": " + r.Text, Observable: r.Expiry}
		if at := l.last("ssl." + r.Setting); at != nil {
			f.Line = at.Line
		}
		l.report.add(f)
	}
	for _, c := range cfg.Transports {
		if encrypted(c) {
			l.checkClientAuth(context, &c)
		}
	}
	if cfg.Store.TLS {
		l.checkReplicationCertificate(context)
	}
	if zk {
		cfg.Store.ZK.SSL = context
	}
	cfg.SSL = context
}

func encrypted(c Connector) bool { return c.TLS != nil }

// openStores reads the key store, the trust store and the revocation list.
func (l *loader) openStores(s sslcontext.Settings) (*sslcontext.Context, *sslcontext.FileError) {
	for _, path := range []*string{&s.KeyStore.Path, &s.TrustStore.Path, &s.Revoked} {
		*path = l.resource(*path)
		l.markRead(*path)
	}
	context, err := sslcontext.Open(s)
	if err != nil {
		fileErr, _ := errors.AsType[*sslcontext.FileError](err) // Open returns only this error type
		return nil, fileErr
	}
	return context, nil
}

const noCertificate = `TLS requires a certificate, but none is configured: %s. Add <sslContext><sslContext keyStore="…" keyStorePassword="…"/></sslContext> to the <broker>`

// withoutCertificate handles a missing key store. It removes the TLS connectors and refuses TLS for
// replication.
func (l *loader) withoutCertificate() {
	cfg := l.target.cfg
	for _, c := range cfg.Transports {
		f := Finding{Line: c.line, What: "connector " + c.Name, Verdict: Ignored, Reason: fmt.Sprintf(noCertificate, "the port stays closed")}
		if c.tlsRequired {
			f.Verdict = Refused
		}
		if encrypted(c) {
			l.report.add(f)
		}
	}
	cfg.Transports = slices.DeleteFunc(cfg.Transports, encrypted)
	if cfg.Store.TLS {
		l.amend("store.bind", Refused, fmt.Sprintf(noCertificate, "the nodes cannot connect to each other"))
	}
}

// checkClientAuth validates the TLS settings of a connector against the stores.
func (l *loader) checkClientAuth(context *sslcontext.Context, c *Connector) {
	f := Finding{Line: c.line, What: "connector " + c.Name, Verdict: Refused}
	trusted := l.target.ssl.TrustStore.Path != ""
	l.tlsUses = append(l.tlsUses, tlsUse{c.TLS, &l.target.ssl.Revoked, "transport.enabled"})
	switch err := context.Check(*c.TLS); {
	case err != nil:
		f.Reason = err.Error()
	case c.TLS.Need && !trusted:
		f.Reason = "needClientAuth is true, but there is no trustStore, so no client could connect"
	case c.TLS.Want && !trusted:
		f.Verdict, f.Warning, f.Reason = Honoured, true, "wantClientAuth is true, but there is no trustStore, so clients that present a certificate are refused"
	default:
		return
	}
	l.report.add(f)
}

// resource resolves a file name as Spring does: in the working directory, or on Java's class path,
// which contains the configuration directory.
func (l *loader) resource(name string) string {
	rest, onClassPath := strings.CutPrefix(name, classPath)
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	if _, err := os.Stat(rest); !onClassPath && !errors.Is(err, fs.ErrNotExist) || l.props == nil {
		if abs, err := filepath.Abs(rest); err == nil {
			return abs
		}
		return rest
	}
	conf := l.props.builtin["activemq.conf"]
	beside := filepath.Join(conf, rest)
	if strings.HasPrefix(rest, conf+"/") { // the name was written with ${activemq.conf}
		beside = rest
	}
	if abs, err := filepath.Abs(beside); err == nil {
		return abs
	}
	return beside
}
