package config

import (
	"crypto/tls"
	"os"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

// zkPrefix is the prefix of the ZooKeeper client properties, which are usually set in
// ACTIVEMQ_OPTS.
const zkPrefix = "zookeeper."

// zkIgnoredOptions maps the ZooKeeper client properties that have no effect to the reason.
// Properties with an empty reason are not reported.
var zkIgnoredOptions = map[string]string{
	"clientCnxnSocket": "", "ssl.keyStore.type": "", "ssl.trustStore.type": "", "client.portUnification": "",
	"ssl.protocol": "set zookeeper.ssl.enabledProtocols", "ssl.context.supplier.class": javaTLS,
	"ssl.crl": "set crlPath in the <sslContext>, and remove the ZooKeeper key store and trust store options", "ssl.ocsp": "OCSP is not supported",
}

// zkSecure resolves the TLS settings for ZooKeeper. It reports whether the connection uses the
// broker's stores, which is the case unless ZooKeeper client properties name other stores.
func (l *loader) zkSecure() bool {
	zk := &l.target.cfg.Store.ZK
	if l.target.cfg.Store.Election != ZooKeeper {
		zk.Secure = false
		return false
	}
	l.zkLogin()
	own := l.zkOptions(zk)
	if l.precedence("store.zkSecure") == 0 {
		l.dependsOn(zkPrefix+"client.secure", "false")
	}
	if !zk.Secure {
		return false
	}
	l.dependsOn(zkPrefix+"ssl.trustStore.location", "")
	zk.Enabled = zk.Enabled.Or(l.javaClientTLS())
	if err := zk.Enabled.Apply(new(tls.Config)); err != nil {
		l.report.add(Finding{What: "TLS to ZooKeeper", Verdict: Refused, Reason: err.Error()})
	}
	use := &l.tlsUses[len(l.tlsUses)-1]
	if use.prefix = zkPrefix; own == (sslcontext.Settings{}) {
		return true
	}
	if own.TrustStore.Path == "" {
		own.TrustStore, own.Revoked = l.orJavaTrust(l.target.ssl.TrustStore), l.target.ssl.Revoked
	} else if l.target.ssl.Revoked != "" {
		l.warn("ssl.crlPath", "it does not apply to ZooKeeper, which has its own trust store")
	}
	use.crl = &own.Revoked
	context, err := l.openStores(own)
	if err != nil {
		l.report.add(Finding{What: "-D" + zkPrefix + "ssl." + err.Setting + ".location", Verdict: Refused, Reason: err.Error()})
	}
	zk.SSL = context
	return false
}

// zkOptions applies the ZooKeeper client properties. An explicit zkSecure setting takes precedence.
func (l *loader) zkOptions(zk *ZK) (own sslcontext.Settings) {
	given := l.precedence("store.zkSecure") > 0
	take := map[string]func(value string) error{
		"client.secure": func(value string) error {
			secure, err := parseBool(value)
			if err == nil && !given {
				zk.Secure = secure
			}
			return err
		},
		"ssl.hostnameVerification": func(value string) error {
			verify, err := parseBool(value)
			zk.AnyHost = err == nil && !verify
			return err
		},
		"ssl.enabledProtocols":        textInto(&zk.Enabled.Protocols),
		"ssl.ciphersuites":            textInto(&zk.Enabled.Ciphers),
		"ssl.keyStore.location":       textInto(&own.KeyStore.Path),
		"ssl.keyStore.password":       textInto(&own.KeyStore.Password),
		"ssl.keyStore.passwordPath":   contentInto(&own.KeyStore.Password),
		"ssl.trustStore.location":     textInto(&own.TrustStore.Path),
		"ssl.trustStore.password":     textInto(&own.TrustStore.Password),
		"ssl.trustStore.passwordPath": contentInto(&own.TrustStore.Password),
	}
	for _, name := range l.zkNames() {
		value, _ := l.property(zkPrefix + name)
		f := Finding{What: masked("-D" + zkPrefix + name + "=" + clip(value))}
		reason, known := zkIgnoredOptions[name]
		switch set := take[name]; {
		case set != nil:
			if err := set(value); err != nil {
				f.Verdict, f.Reason = Refused, err.Error()
			} else if secure, _ := parseBool(value); name == "client.secure" && secure != zk.Secure {
				f.Verdict, f.Reason = Ignored, "zkSecure takes precedence"
			} else if strings.HasSuffix(name, ".passwordPath") {
				l.markRead(value)
			}
		case known && reason == "":
			continue
		case known:
			f.Verdict, f.Reason, f.option = Ignored, reason, true
		default:
			f.Verdict, f.Reason, f.option = Ignored, "it applies only to ZooKeeper's Java client", true
		}
		l.report.add(f)
	}
	return own
}

// zkNames returns the names of the ZooKeeper client properties that are set, without zkPrefix.
func (l *loader) zkNames() (names []string) {
	for _, given := range []map[string]string{l.properties, l.src.Define} {
		for name := range given {
			if rest, ok := strings.CutPrefix(name, zkPrefix); ok && !slices.Contains(names, rest) {
				names = append(names, rest)
			}
		}
	}
	slices.Sort(names)
	return names
}

func textInto(field *string) func(string) error {
	return func(value string) error {
		*field = value
		return nil
	}
}

// contentInto returns a function that stores the content of the named file in field.
func contentInto(field *string) func(string) error {
	return func(path string) error {
		content, err := os.ReadFile(path)
		*field = strings.TrimRight(string(content), "\r\n")
		return err
	}
}
