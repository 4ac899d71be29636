package config

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestUnsupportedTLSRestrictionsAreRefused(t *testing.T) {
	root := ca.New(t, "root")
	files := map[string]string{"key.pem": string(root.Issue(t, "node").PEM(t)), "trust.pem": string(ca.Certificates(root.Cert))}
	for _, c := range []struct{ query, option, refusal string }{
		{"needClientAuth=true&amp;transport.verifyHostName=true", "", "verifyHostName"},
		{"needClientAuth=true&amp;transport.verifyHostName=", "", "verifyHostName"},
		{"maximumConnections=10?needClientAuth=true", "", "separate"},
		{"trace=false;transport.needClientAuth=true", "", "separate"},
		{"needClientAuth=true&amp;transport.verifyHostName=false", "", ""},
		{"transport.verifyHostName=true", "-Dcom.sun.net.ssl.checkRevocation=true", ""},
		{"needClientAuth=true", "-Dcom.sun.net.ssl.checkRevocation=true", "crlPath"},
		{"", "-Djdk.tls.server.protocols=TLSv1.3", "enabledProtocols"},
		{"", "-Djdk.tls.server.protocols=TLSv1.2", ""},
		{"transport.enabledProtocols=TLSv1.3", "-Djdk.tls.server.protocols=TLSv1.3", ""},
		{"", "-Djdk.tls.server.cipherSuites=TLS_AES_256_GCM_SHA384", "enabledCipherSuites"},
	} {
		files["activemq.xml"] = `<broker><sslContext><sslContext keyStore="key.pem" trustStore="trust.pem"/></sslContext>` +
			`<transportConnectors><transportConnector uri="ssl://localhost:1?` + c.query + `"/></transportConnectors></broker>`
		write(t, files)
		_, _, err := Load(Sources{File: "activemq.xml", Options: strings.Fields(c.option)})
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
		_, _, err = Load(Sources{File: "activemq.xml", Options: strings.Fields(c.option), Flags: map[string]string{"openwire": "localhost:2"}})
		if (err == nil) != (c.refusal == "") {
			t.Errorf("%+v with --openwire: %v", c, err)
		}
		_, _, err = Load(Sources{File: "activemq.xml", Flags: map[string]string{"openwire": "ssl://localhost:2?transport.verifyHostName=true"}})
		if strings.Contains(c.query, "needClientAuth") != (err != nil) {
			t.Errorf("%+v with verifyHostName in --openwire: %v", c, err)
		}
		_, _, err = Load(Sources{File: "activemq.xml", Environ: []string{"JAVA_TOOL_OPTIONS=" + c.option}})
		if c.option != "" && (err != nil) != (c.refusal != "") {
			t.Errorf("%+v in JAVA_TOOL_OPTIONS: %v", c, err)
		}
	}
}

// ActiveMQ 5.15.3 refuses a client without a certificate on an ssl connector with either URI.
func TestOtherSpellingKeepsNeedClientAuth(t *testing.T) {
	for _, query := range []string{"needClientAuth=true&amp;transport.needClientAuth=false", "transport.needClientAuth=true&amp;needClientAuth=false"} {
		cfg, report := loadSSL(t, `<transportConnector uri="ssl://127.0.0.1:0?`+query+`"/>`, sslStore, nil)
		if cfg == nil || !cfg.Transports[0].TLS.Need || !strings.Contains(report, "needClientAuth=false: an earlier option") {
			t.Errorf("%s: the connector must require a certificate, and report the second option:\n%s", query, report)
		}
	}
}

func TestJavaTLSRestrictionsOfConsoleAreRefused(t *testing.T) {
	beans := `<bean class="org.eclipse.jetty.server.ServerConnector"><constructor-arg ref="f"/></bean>` +
		jettyBean("f", "util.ssl.SslContextFactory$Server", "keyStorePath", "key.pem", "needClientAuth", "true")
	if _, _, err := loadConsole(t, beans, map[string]string{"key.pem": string(ca.New(t, "root").Issue(t, "node").PEM(t))}); err != nil {
		t.Fatal(err)
	}
	for option, want := range map[string]string{
		"-Dcom.sun.net.ssl.checkRevocation=true":               "crlPath",
		"-Djdk.tls.server.protocols=TLSv1.3":                   "includeProtocols",
		"-Djdk.tls.server.cipherSuites=TLS_AES_256_GCM_SHA384": "includeCipherSuites",
	} {
		if _, _, err := Load(Sources{File: "conf/activemq.xml", Options: []string{option}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", option, err)
		}
	}
}

func TestEmptyRestrictionOfConsoleIsRefused(t *testing.T) {
	key := string(ca.New(t, "root").Issue(t, "node").PEM(t))
	for value, refused := range map[string]bool{"": true, "perhaps": true, "false": false} {
		files := serverFiles("httpsEnabled=true\njetty.sslContext.keyStorePath=conf/key.pem\njetty.sslContext.needClientAuth="+value, "")
		files["conf/key.pem"] = key
		if _, _, err := loadConsole(t, "", files); (err != nil) != refused {
			t.Errorf("the property %q: %v", value, err)
		}
		beans := `<bean class="org.eclipse.jetty.server.ServerConnector"><constructor-arg ref="f"/></bean>` +
			jettyBean("f", "util.ssl.SslContextFactory$Server", "keyStorePath", "key.pem", "needClientAuth", "${need:"+value+"}")
		if _, _, err := loadConsole(t, beans, map[string]string{"key.pem": key}); (err != nil) != refused {
			t.Errorf("the placeholder %q: %v", value, err)
		}
	}
}

func TestTLSRestrictionsOfBridges(t *testing.T) {
	for _, c := range []struct {
		query, option   string
		lowest, highest uint16 // 0: refused
	}{
		{"?socket.enabledProtocols=TLSv1.3", "-Djdk.tls.client.protocols=TLSv1.2", tls.VersionTLS13, tls.VersionTLS13},
		{"?socket.enabledProtocols=TLSv1.1%2CTLSv1.2", "", tls.VersionTLS12, tls.VersionTLS12},
		{"", "-Djdk.tls.client.cipherSuites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", tls.VersionTLS12, tls.VersionTLS12},
		{"?socket.enabledCipherSuites=unknown", "", 0, 0},
	} {
		write(t, map[string]string{"activemq.xml": `<broker><networkConnectors><networkConnector uri="static:(ssl://localhost:1` + c.query + `)"/></networkConnectors></broker>`})
		var got tls.Config
		cfg, _, err := Load(Sources{File: "activemq.xml", Options: strings.Fields(c.option)})
		if err == nil {
			_ = cfg.Networks[0].Brokers[0].Enabled.Apply(&got) // an error leaves the versions unset
		}
		if (err != nil) != (c.lowest == 0) || got.MinVersion != c.lowest || got.MaxVersion != c.highest {
			t.Errorf("%+v: got the versions %d to %d: %v", c, got.MinVersion, got.MaxVersion, err)
		}
	}
}

func TestRepeatedConnectorOptions(t *testing.T) {
	for _, c := range []struct {
		uri, want string
		frame     int64
	}{
		// ActiveMQ 5.15.3 applies both limits.
		{"stomp://localhost:1?wireFormat.maxFrameSize=2000&amp;wireFormat.maxDataLength=9000", "maxDataLength=9000: the smaller limit", 2000},
		{"stomp://localhost:1?wireFormat.maxDataLength=2000&amp;wireFormat.maxFrameSize=9000", "maxFrameSize=9000: the smaller limit", 2000},
		{"stomp://localhost:1?wireFormat.maxFrameSize=2000&amp;wireFormat.maxFrameSize=9000", "maxFrameSize=2000: a later option", 9000},
	} {
		cfg, report := loadSSL(t, `<transportConnector uri="`+c.uri+`"/>`, "", nil)
		if cfg == nil || cfg.Transports[0].MaxFrameSize != c.frame || !strings.Contains(report, c.want) {
			t.Errorf("%+v:\n%s", c, report)
		}
	}
}
