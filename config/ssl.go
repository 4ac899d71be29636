package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/sslcontext"
)

// ssl is what the loader knows of TLS.
type ssl struct {
	sslcontext.Settings
	line int // line of the <sslContext>
}

// sslContext takes up where the certificates are.
func (l *loader) sslContext(e *element, path string) {
	if l.recordOnce(e, &l.target.ssl.line, "an <sslContext>") {
		l.attributesAndChildren(e, path)
	}
}

// systemStores takes the stores that options of Java name. As in ActiveMQ they do not count
// where there is an <sslContext>.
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
			f.Verdict, f.Reason = Ignored, "the <sslContext> holds, as in ActiveMQ"
		} else {
			*o.field = value
		}
		l.report.add(f)
	}
}

// property returns a property of Java: of our command line, else of its own options.
func (l *loader) property(name string) (string, bool) {
	if value, ok := l.src.Define[name]; ok {
		return value, true
	}
	value, ok := l.properties[name]
	return value, ok
}

// secure settles what this node proves who it is with, where it speaks TLS: on connectors, on links
// to other nodes, and to ZooKeeper. A cluster that it follows has a certificate, and asks for none.
func (l *loader) resolveTLS() {
	cfg, s := l.target.cfg, &l.target.ssl
	zk := l.zkSecure()
	follows := s.TrustStore.Path != "" && slices.ContainsFunc(cfg.Store.Follow, func(url string) bool { return strings.HasPrefix(url, "https:") })
	if !slices.ContainsFunc(cfg.Transports, encrypted) && !cfg.Store.TLS && !zk && !follows {
		if s.line != 0 && !slices.ContainsFunc(cfg.Networks, func(n Network) bool { return n.secure() }) {
			l.report.add(Finding{Line: s.line, What: "<sslContext>", Warning: true, Reason: "no connector uses it, and no link between nodes: want ssl:// or stomp+ssl://, or bind=\"ssl://…\""})
		}
		return
	}
	l.systemStores()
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
		f := Finding{What: r.Setting, Warning: true, Reason: r.Path + ": " + r.Text}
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

// openStores reads the files of an <sslContext>, or of options that name some.
func (l *loader) openStores(s sslcontext.Settings) (*sslcontext.Context, *sslcontext.FileError) {
	for _, path := range []*string{&s.KeyStore.Path, &s.TrustStore.Path, &s.Revoked} {
		*path = l.resource(*path)
		l.markRead(*path)
	}
	context, err := sslcontext.Open(s)
	if err != nil {
		fileErr, _ := errors.AsType[*sslcontext.FileError](err) // it is always one
		return nil, fileErr
	}
	return context, nil
}

const noCertificate = `TLS takes a certificate, and none is named: %s. Write <sslContext><sslContext keyStore="…" keyStorePassword="…"/></sslContext> into the <broker>`

// withoutCertificate closes the connectors that would need one. Links would not come to stand.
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
		l.amend("store.bind", Refused, fmt.Sprintf(noCertificate, "no node could be linked"))
	}
}

// terms judges what a connector asks of its clients.
func (l *loader) checkClientAuth(context *sslcontext.Context, c *Connector) {
	f := Finding{Line: c.line, What: "connector " + c.Name, Verdict: Refused}
	trusted := l.target.ssl.TrustStore.Path != ""
	switch err := context.Check(*c.TLS); {
	case err != nil:
		f.Reason = err.Error()
	case c.TLS.Need && !trusted:
		f.Reason = "needClientAuth is true, and there is no trustStore that says whose certificates count: nobody could connect"
	case c.TLS.Want && !trusted:
		f.Verdict, f.Warning, f.Reason = Honoured, true, "wantClientAuth is true, and there is no trustStore: a client with a certificate is refused"
	default:
		return
	}
	l.report.add(f)
}

// resource finds a file as Spring does: by its name, or on Java's class path, where the
// directory of the configuration is.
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
	if strings.HasPrefix(rest, conf+"/") { // it was written with ${activemq.conf}
		beside = rest
	}
	if abs, err := filepath.Abs(beside); err == nil {
		return abs
	}
	return beside
}
