package config

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// loadSSL loads a file with the given connectors and <sslContext>.
func loadSSL(t *testing.T, connectors, context string, change func(*Sources)) (*Config, string) {
	t.Helper()
	if context != "" {
		context = "<sslContext>" + context + "</sslContext>"
	}
	return withStores(t, context+`<transportConnectors>`+connectors+`</transportConnectors>`, change)
}

// withStores loads a file with the given content of <broker>, from a new directory that contains
// key stores.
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

// TestSecureConnectors covers each TLS scheme of ActiveMQ and the client authentication options.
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
		if !strings.Contains(report, "TLSv9 is not supported") || strings.Contains(report, "s3cret") {
			t.Errorf("%s: %s", scheme, report)
		}
	}
}

// Each invalid TLS setting is reported in one line that names the file and contains no password.
func TestInvalidTLSConnectors(t *testing.T) {
	port := func(options string) string { return `<transportConnector uri="ssl://127.0.0.1:0?` + options + `"/>` }
	for _, c := range []struct{ connectors, context, want string }{
		{sslPort, `<sslContext keyStore="nowhere.ks" keyStorePassword="s3cret"/>`, "refused: sslContext keyStore=\"nowhere.ks\": keyStore nowhere.ks: no such file or directory"},
		{sslPort, `<sslContext keyStore="trust.pem"/>`, "keyStore trust.pem: the file contains no private key, only certificates"},
		{sslPort, `<sslContext keyStore="broker.pem" trustStore="activemq.xml"/>`, "trustStore activemq.xml: the file is not in JKS, PKCS #12 or PEM format"},
		{sslPort, `<sslContext keyStore="broker.pem" crlPath="trust.pem"/>`, "crlPath trust.pem: the file is not a certificate revocation list"},
		{sslPort, `<sslContext keyStore="old.pem"/>`, ": old.pem: the certificate of CN=old expired on"},
		{sslPort, `<sslContext keyStore="broker.pem" trustStor="x"/>`, "refused: sslContext trustStor=\"x\": unknown attribute; did you mean trustStore? It may affect authentication"},
		{sslPort, `<sslContext keyStore="broker.pem"><trustManagers/></sslContext>`, "refused: <trustManagers>"},
		{sslPort, `<sslContext keyStore="broker.pem" keyStorePassword="ENC(s3cret)"/>`, "encrypted values cannot be read"},
		{port("needClientAuth=true"), `<sslContext keyStore="broker.pem"/>`, "there is no trustStore, so no client could connect"},
		{port("needClientAuth=perhaps"), sslStore, `refused: ssl option needClientAuth=perhaps: "perhaps" is neither true nor false`},
		{port("needClientAuht=true"), sslStore, "refused: ssl option needClientAuht=true: unknown option; did you mean needClientAuth? It may be a restriction"},
		{port("transport.enabledProtocols=SSLv3"), sslStore, `refused: ssl option transport.enabledProtocols=SSLv3: none of "SSLv3" is supported`},
		{port("transport.enabledCipherSuites=TLS_AES_128_GCM_SHA265"), sslStore, "refused: ssl option transport.enabledCipherSuites=TLS_AES_128_GCM_SHA265: no supported cipher suite remains: TLS_AES_128_GCM_SHA265 is not supported (did you mean TLS_AES_128_GCM_SHA256?)"},
		{port("transport.enabledProtocols=TLSv1.2&amp;transport.enabledCipherSuites=TLS_AES_128_GCM_SHA256"), sslStore, "no usable cipher suite"},
		{port("enabledProtocols=TLSv1.3"), sslStore, "honoured: ssl option enabledProtocols=TLSv1.3"},
		{sslPort + `<transportConnector uri="tcp://127.0.0.1:0"/>`, "", "ignored: connector ssl: TLS requires a certificate, but none is configured: the port stays closed"},
		{`<transportConnector uri="tcp://127.0.0.1:0?needClientAuth=true"/>`, sslStore, "refused: openwire option needClientAuth=true: it applies only to connectors with TLS"},
		{`<transportConnector uri="tcp://127.0.0.1:0"/>`, sslStore, "no connector uses it"},
		{`<transportConnector uri="https://127.0.0.1:0"/>`, sslStore, "HTTP is not supported by this version: the port stays closed"},
	} {
		_, report := loadSSL(t, c.connectors, c.context, nil)
		if !strings.Contains(report, c.want) || strings.Contains(report, "s3cret") {
			t.Errorf("%s %s\ngot  %s\nwant %s", c.connectors, c.context, report, c.want)
		}
	}
}

// JVM options and -D flags name the stores if the file does not.
func TestStoresOutsideTheFile(t *testing.T) {
	opts := func(src *Sources) {
		dir := filepath.Dir(src.File)
		src.Options = []string{"-Djavax.net.ssl.keyStore=" + dir + "/broker.pem", "-Djavax.net.ssl.keyStorePassword=s3cret", "-Djavax.net.debug=ssl"}
	}
	cfg, report := loadSSL(t, sslPort, "", opts)
	if cfg == nil || cfg.SSL == nil || strings.Contains(report, "s3cret") || !strings.Contains(report, "honoured: -Djavax.net.ssl.keyStore=broker.pem") {
		t.Errorf("JVM options: %s", report)
	}
	cfg, report = loadSSL(t, sslPort, "", func(src *Sources) {
		src.Define = map[string]string{"javax.net.ssl.keyStore": filepath.Dir(src.File) + "/broker.pem"}
		src.Options = []string{"-Djavax.net.ssl.keyStore=/nowhere"}
	})
	if cfg == nil || cfg.SSL == nil {
		t.Errorf("-D: %s", report)
	}
	if _, report = loadSSL(t, sslPort, sslStore, opts); !strings.Contains(report, "the <sslContext> takes precedence, as in ActiveMQ") {
		t.Errorf("both: %s", report)
	}
	cfg, report = loadSSL(t, "", "", func(src *Sources) {
		opts(src)
		src.Flags["stomp"], src.Flags["openwire"] = "stomp+ssl://127.0.0.1:1", "127.0.0.1:2"
	})
	if cfg == nil || len(cfg.Transports) != 2 || cfg.Transports[0].TLS == nil || cfg.Transports[1].TLS != nil {
		t.Errorf("a flag: %+v\n%s", cfg, report)
	}
	if _, report = loadSSL(t, "", "", func(src *Sources) { src.Flags["stomp"] = "stomp+ssl://127.0.0.1:1" }); !strings.Contains(report, "refused: connector stomp+ssl: TLS requires a certificate") {
		t.Errorf("a flag without a certificate: %s", report)
	}
	cfg, report = loadSSL(t, `<transportConnector uri="stomp+ssl://127.0.0.1:0"/>`, sslStore, func(src *Sources) { src.Flags["stomp"] = "127.0.0.1:1" })
	if cfg == nil || len(cfg.Transports) != 1 || cfg.Transports[0].TLS == nil || cfg.Transports[0].Bind != "127.0.0.1:1" {
		t.Errorf("a plain address disables TLS: %s", report)
	}
}
