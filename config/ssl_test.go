package config

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// sslOf loads a file with these connectors and this <sslContext>.
func loadSSL(t *testing.T, connectors, context string, change func(*Sources)) (*Config, string) {
	t.Helper()
	if context != "" {
		context = "<sslContext>" + context + "</sslContext>"
	}
	return withStores(t, context+`<transportConnectors>`+connectors+`</transportConnectors>`, change)
}

// withStores loads a file with this in the <broker>, from a directory of its own that has stores.
func withStores(t *testing.T, broker string, change func(*Sources)) (*Config, string) {
	t.Helper()
	root, dir := ca.New(t, "root"), t.TempDir()
	ca.File(t, dir, "broker.pem", root.Issue(t, "broker").PEM(t))
	ca.File(t, dir, "old.pem", root.Issue(t, "old", ca.Expired).PEM(t))
	ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	src := Sources{File: ca.File(t, dir, "activemq.xml", []byte("<broker>"+broker+"</broker>")), Flags: map[string]string{"memory": "400 mb"}}
	if change != nil {
		change(&src)
	}
	cfg, report, err := Load(src)
	var b strings.Builder
	for _, f := range report.Findings {
		b.WriteString(strings.ReplaceAll(report.Text(f), dir+"/", "") + "\n")
	}
	if err != nil && len(report.Refused()) == 0 {
		t.Fatal(err)
	}
	return cfg, b.String()
}

const (
	sslPort  = `<transportConnector uri="ssl://127.0.0.1:0"/>`
	sslStore = `<sslContext keyStore="file:broker.pem" keyStorePassword="s3cret" trustStore="classpath:trust.pem"/>`
)

// TestSecureConnectors: each of ActiveMQ's schemes, and what is asked of clients.
func TestSecureConnectors(t *testing.T) {
	for scheme, want := range map[string]string{
		"ssl": "ssl tcp", "nio+ssl": "ssl tcp", "stomp+ssl": "stomp+ssl stomp", "stomp+nio+ssl": "stomp+ssl stomp", "auto+ssl": "auto+ssl stomp,tcp,amqp,mqtt", "AUTO+NIO+SSL": "auto+ssl stomp,tcp,amqp,mqtt",
		"wss": "wss ws", "mqtt+ssl": "mqtt+ssl mqtt", "mqtt+nio+ssl": "mqtt+ssl mqtt", "amqp+ssl": "amqp+ssl amqp", "amqp+nio+ssl": "amqp+ssl amqp",
	} {
		cfg, report := loadSSL(t, `<transportConnector uri="`+scheme+`://127.0.0.1:0?transport.needClientAuth=true&amp;wantClientAuth=true&amp;transport.enabledProtocols=TLSv1.2,TLSv9"/>`, sslStore, nil)
		if cfg == nil || cfg.SSL == nil || len(cfg.Transports) != 1 {
			t.Errorf("%s: got %+v\n%s", scheme, cfg, report)
			continue
		}
		c := cfg.Transports[0]
		if got := c.Name + " " + strings.Join(c.Speaks, ","); got != want || !c.TLS.Need || !c.TLS.Want || len(c.TLS.Protocols) != 1 {
			t.Errorf("%s: got %s %+v, want %s", scheme, got, c.TLS, want)
		}
		if !strings.Contains(report, "TLSv9 is not served") || strings.Contains(report, "s3cret") {
			t.Errorf("%s: %s", scheme, report)
		}
	}
}

// TestSecureConnectorsThatWouldNotHold: one clear line each, which names the file and no password.
func TestInvalidTLSConnectors(t *testing.T) {
	port := func(options string) string { return `<transportConnector uri="ssl://127.0.0.1:0?` + options + `"/>` }
	for _, c := range []struct{ connectors, context, want string }{
		{sslPort, `<sslContext keyStore="nowhere.ks" keyStorePassword="s3cret"/>`, "refused: sslContext keyStore=\"nowhere.ks\": keyStore nowhere.ks: no such file or directory"},
		{sslPort, `<sslContext keyStore="trust.pem"/>`, "keyStore trust.pem: it has no private key, only certificates"},
		{sslPort, `<sslContext keyStore="broker.pem" trustStore="activemq.xml"/>`, "trustStore activemq.xml: it is neither a JKS or PKCS #12 store nor PEM"},
		{sslPort, `<sslContext keyStore="broker.pem" crlPath="trust.pem"/>`, "crlPath trust.pem: it is no list of revoked certificates"},
		{sslPort, `<sslContext keyStore="old.pem"/>`, "warning: old.pem: the certificate of CN=old expired on"},
		{sslPort, `<sslContext keyStore="broker.pem" trustStor="x"/>`, "refused: sslContext trustStor=\"x\": unknown attribute; did you mean trustStore? It may say who gets in"},
		{sslPort, `<sslContext keyStore="broker.pem"><trustManagers/></sslContext>`, "refused: <trustManagers>"},
		{sslPort, `<sslContext keyStore="broker.pem" keyStorePassword="ENC(s3cret)"/>`, "encrypted values cannot be read"},
		{port("needClientAuth=true"), `<sslContext keyStore="broker.pem"/>`, "there is no trustStore that says whose certificates count"},
		{port("needClientAuth=perhaps"), sslStore, `refused: ssl option needClientAuth=perhaps: "perhaps" is neither true nor false`},
		{port("needClientAuht=true"), sslStore, "refused: ssl option needClientAuht=true: unknown option; did you mean needClientAuth? It may say who gets in"},
		{port("transport.enabledProtocols=SSLv3"), sslStore, `refused: ssl option transport.enabledProtocols=SSLv3: none of "SSLv3" is served`},
		{port("transport.enabledCipherSuites=TLS_AES_128_GCM_SHA265"), sslStore, "refused: ssl option transport.enabledCipherSuites=TLS_AES_128_GCM_SHA265: no cipher is left: TLS_AES_128_GCM_SHA265 is not served (did you mean TLS_AES_128_GCM_SHA256?)"},
		{port("transport.enabledProtocols=TLSv1.2&amp;transport.enabledCipherSuites=TLS_AES_128_GCM_SHA256"), sslStore, "no cipher is left for a connection"},
		{port("enabledProtocols=TLSv1.3"), sslStore, "ignored: ssl option enabledProtocols=TLSv1.3: without effect, as in ActiveMQ: write transport.enabledProtocols"},
		{sslPort + `<transportConnector uri="tcp://127.0.0.1:0"/>`, "", "ignored: connector ssl: TLS takes a certificate, and none is named: the port stays closed"},
		{`<transportConnector uri="tcp://127.0.0.1:0?needClientAuth=true"/>`, sslStore, "ignored: openwire option needClientAuth=true: it is for connectors with TLS"},
		{`<transportConnector uri="tcp://127.0.0.1:0"/>`, sslStore, "no connector uses it"},
		{`<transportConnector uri="https://127.0.0.1:0"/>`, sslStore, "HTTP is not served yet by this version: the port stays closed"},
	} {
		_, report := loadSSL(t, c.connectors, c.context, nil)
		if !strings.Contains(report, c.want) || strings.Contains(report, "s3cret") {
			t.Errorf("%s %s\ngot  %s\nwant %s", c.connectors, c.context, report, c.want)
		}
	}
}

// TestStoresOutsideTheFile: options of Java and -D name them, where the file does not.
func TestStoresOutsideTheFile(t *testing.T) {
	opts := func(src *Sources) {
		dir := filepath.Dir(src.File)
		src.Options = []string{"-Djavax.net.ssl.keyStore=" + dir + "/broker.pem", "-Djavax.net.ssl.keyStorePassword=s3cret", "-Djavax.net.debug=ssl"}
	}
	cfg, report := loadSSL(t, sslPort, "", opts)
	if cfg == nil || cfg.SSL == nil || strings.Contains(report, "s3cret") || !strings.Contains(report, "honoured: -Djavax.net.ssl.keyStore=broker.pem") {
		t.Errorf("options of Java: %s", report)
	}
	cfg, report = loadSSL(t, sslPort, "", func(src *Sources) {
		src.Define = map[string]string{"javax.net.ssl.keyStore": filepath.Dir(src.File) + "/broker.pem"}
		src.Options = []string{"-Djavax.net.ssl.keyStore=/nowhere"}
	})
	if cfg == nil || cfg.SSL == nil {
		t.Errorf("-D: %s", report)
	}
	if _, report = loadSSL(t, sslPort, sslStore, opts); !strings.Contains(report, "the <sslContext> holds, as in ActiveMQ") {
		t.Errorf("both: %s", report)
	}
	cfg, report = loadSSL(t, "", "", func(src *Sources) {
		opts(src)
		src.Flags["stomp"], src.Flags["openwire"] = "stomp+ssl://127.0.0.1:1", "127.0.0.1:2"
	})
	if cfg == nil || len(cfg.Transports) != 2 || cfg.Transports[0].TLS == nil || cfg.Transports[1].TLS != nil {
		t.Errorf("a flag: %+v\n%s", cfg, report)
	}
	if _, report = loadSSL(t, "", "", func(src *Sources) { src.Flags["stomp"] = "stomp+ssl://127.0.0.1:1" }); !strings.Contains(report, "refused: connector stomp+ssl: TLS takes a certificate") {
		t.Errorf("a flag without a certificate: %s", report)
	}
	cfg, report = loadSSL(t, `<transportConnector uri="stomp+ssl://127.0.0.1:0"/>`, sslStore, func(src *Sources) { src.Flags["stomp"] = "127.0.0.1:1" })
	if cfg == nil || len(cfg.Transports) != 1 || cfg.Transports[0].TLS == nil || cfg.Transports[0].Bind != "127.0.0.1:1" {
		t.Errorf("another address takes the TLS away: %s", report)
	}
}
