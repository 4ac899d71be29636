package config

import (
	"os"
	"slices"
	"strings"

	"github.com/quorate/quorate/sslcontext"
)

// zkPrefix begins the properties of ZooKeeper's own client, which people have in ACTIVEMQ_OPTS.
const zkPrefix = "zookeeper."

// zkWithout are those that have no effect here, with the reason; "": nobody misses it.
var zkIgnoredOptions = map[string]string{
	"clientCnxnSocket": "", "ssl.keyStore.type": "", "ssl.trustStore.type": "", "client.portUnification": "",
	"ssl.protocol": "TLS 1.2 and 1.3 are spoken", "ssl.enabledProtocols": "TLS 1.2 and 1.3 are spoken",
	"ssl.ciphersuites": "those that are safe today are used", "ssl.context.supplier.class": javaTLS,
	"ssl.crl": "write crlPath into the <sslContext>, and no other stores into the options", "ssl.ocsp": "nobody is asked whether a certificate is revoked",
}

// zkSecure settles how ZooKeeper is reached. It reports whether that takes the stores of the broker,
// which options for ZooKeeper's client replace.
func (l *loader) zkSecure() bool {
	zk := &l.target.cfg.Store.ZK
	if l.target.cfg.Store.Election != ZooKeeper {
		zk.Secure = false
		return false
	}
	own := l.zkOptions(zk)
	if !zk.Secure {
		return false
	}
	if own == (sslcontext.Settings{}) {
		return true
	}
	context, err := l.openStores(own)
	if err != nil {
		l.report.add(Finding{What: "-D" + zkPrefix + "ssl." + err.Setting + ".location", Verdict: Refused, Reason: err.Error()})
	}
	zk.SSL = context
	return false
}

// zkOptions takes up the options. What the file or a flag says of zkSecure holds.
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
			} else if strings.HasSuffix(name, ".passwordPath") {
				l.markRead(value)
			}
		case known && reason == "":
			continue
		case known:
			f.Verdict, f.Reason, f.option = Ignored, reason, true
		default:
			f.Verdict, f.Reason, f.option = Ignored, "it is for ZooKeeper's client in Java", true
		}
		l.report.add(f)
	}
	return own
}

// zkNames returns the properties for ZooKeeper's client that were given, without what they begin with.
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

// contentInto takes a value from the file that is named.
func contentInto(field *string) func(string) error {
	return func(path string) error {
		content, err := os.ReadFile(path)
		*field = strings.TrimRight(string(content), "\r\n")
		return err
	}
}
