package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// restrictedBroker writes the stores, and returns a function that loads a broker with the given content.
func restrictedBroker(t *testing.T) func(inside string, src Sources) (*Config, *Report, error) {
	root := ca.New(t, "root")
	write(t, map[string]string{"key.pem": string(root.Issue(t, "node").PEM(t)), "trust.pem": string(ca.Certificates(root.Cert))})
	return func(inside string, src Sources) (*Config, *Report, error) {
		src.document = []byte(`<broker><sslContext><sslContext keyStore="key.pem" trustStore="trust.pem"/></sslContext>` + inside + `</broker>`)
		return Load(src)
	}
}

// harmlessKeys are the connector options that only tune a port or limit its resources. The names omit "connector.".
var harmlessKeys = strings.Fields(`maximumConnections maxFrameSize connectAttemptTimeout soWriteTimeout socketBufferSize defaultHeartBeat
	hbGracePeriodMultiplier maxInactivityDuration maxInactivityDurationInitalDelay useInactivityMonitor tightEncodingEnabled cacheEnabled version
	minmumWireFormatVersion protocolDetectionTimeOut allowLinkStealing defaultKeepAlive subscriptionStrategy activeMQSubscriptionPrefetch
	publishDollarTopics producerCredit transformer allowNonSaslConnections idleTimeout maxAmqpFrameSize wantClientAuth`)

// Each connector option either has its effect or is refused, from every source, unless it is harmless.
func TestRestrictingOptionsOfEverySource(t *testing.T) {
	load := restrictedBroker(t)
	restricting := map[string]struct {
		option  string
		applies func(Connector) bool
	}{
		"needClientAuth":      {"needClientAuth=true", func(c Connector) bool { return c.TLS.Need }},
		"enabledProtocols":    {"transport.enabledProtocols=TLSv1.3", func(c Connector) bool { return len(c.TLS.Protocols) == 1 }},
		"enabledCipherSuites": {"transport.enabledCipherSuites=TLS_AES_128_GCM_SHA256", func(c Connector) bool { return len(c.TLS.Ciphers) == 1 }},
		"protocols":           {"auto.protocols=default", func(c Connector) bool { return len(c.Speaks) == 1 }},
		"allowedOrigins":      {"allowedOrigins=a.example", func(c Connector) bool { return len(c.Origins) == 1 }},
		"proxyProtocolFrom":   {"proxyProtocolFrom=127.0.0.1", func(c Connector) bool { return len(c.Proxies) == 1 }},
		"misspelt":            {"needClientAut=true", func(Connector) bool { return false }},
		"jetty.config":        {"jetty.config=a.xml", func(Connector) bool { return false }},
	}
	for _, k := range keys {
		name := strings.TrimPrefix(k.Name, "connector.")
		isOption := slices.ContainsFunc(k.XML, func(path string) bool { return strings.HasPrefix(path, pathOption) })
		if _, listed := restricting[name]; isOption && listed == slices.Contains(harmlessKeys, name) {
			t.Errorf("list %s either here or in harmlessKeys", k.Name)
		}
	}
	sources := func(scheme, option string) map[string]func() (*Config, *Report, error) {
		uri, address := scheme+"://localhost:1?", "ssl://localhost:1?"+option
		return map[string]func() (*Config, *Report, error){
			"file":          func() (*Config, *Report, error) { return load(oneConnector(uri+option, ""), Sources{}) },
			"another value": func() (*Config, *Report, error) { return load(oneConnector(uri+"trace=false;"+option, ""), Sources{}) },
			"property": func() (*Config, *Report, error) {
				return load(oneConnector(uri+"${o:trace=false}", ""), Sources{Options: []string{"-Do=" + option}})
			},
			"flag": func() (*Config, *Report, error) {
				return load("", Sources{Flags: map[string]string{"openwire": address}})
			},
			"variable": func() (*Config, *Report, error) {
				return load("", Sources{Environ: []string{"QUORATE_OPENWIRE=" + address}})
			},
		}
	}
	for name, c := range restricting {
		scheme := "auto+ssl"
		if name == "allowedOrigins" {
			scheme = "wss"
		}
		for source, load := range sources(scheme, c.option) {
			if cfg, _, err := load(); err == nil && !c.applies(cfg.Transports[0]) {
				t.Errorf("%s in the %s has no effect", c.option, source)
			}
		}
	}
	for _, option := range []string{"maximumConnections=1000", "wireFormat.maxFrameSize=104857600", "needClientAuth=false", "wantClientAuth=true", "colour=red",
		"transport.enabledProtocols=TLSv1.2%2CTLSv1.3", "transport.verifyHostName=true", "transport.soTimeout=1"} {
		for source, load := range sources("ssl", option) {
			if _, _, err := load(); err != nil {
				t.Errorf("%s in the %s: %v", option, source, err)
			}
		}
	}
}

// Each setting of Java's security is refused if it would restrict the node, from every source.
func TestJavaSecurityOfEverySource(t *testing.T) {
	load := restrictedBroker(t)
	const (
		file    = "-Djava.security.properties=java.security"
		ofJava  = "jdk.tls.disabledAlgorithms=SSLv3, TLSv1, TLSv1.1, DTLSv1.0, RC4, DES, \\\n MD5withRSA, DH keySize < 1024, EC keySize < 224, 3DES_EDE_CBC, anon, NULL, ECDH"
		revoked = "-Dcom.sun.net.ssl.checkRevocation=true"
	)
	plain, port, mutual := oneConnector("tcp://localhost:1", ""), oneConnector("ssl://localhost:1", ""), oneConnector("ssl://localhost:1?needClientAuth=true", "")
	old := oneConnector("ssl://localhost:1?transport.enabledProtocols=TLSv1.1,TLSv1.2", "")
	bridge := `<networkConnectors><networkConnector uri="static:(ssl://localhost:1)"/></networkConnectors>`
	const harmless, refused = false, true
	for _, c := range []struct {
		inside, option, content string
		want                    bool
	}{
		{port, file, "jdk.tls.disabledAlgorithms=TLSv1.2", refused},
		{bridge, "-Djava.security.properties==file:java.security", "jdk.tls.disabledAlgorithms=SSLv3, AES_128_CBC", refused},
		{old, file, ofJava, refused},
		{port, "-Djdk.tls.namedGroups=secp384r1", "", refused},
		{port, "-Djdk.tls.server.protocols=TLSv1.3", "", refused},
		{port, "-Djdk.tls.server.cipherSuites=TLS_AES_256_GCM_SHA384", "", refused},
		{mutual, file, "jdk.certpath.disabledAlgorithms=MD5, RSA keySize < 4096", refused},
		{port, file, "include other.security", refused},
		{port, "-Djava.security.properties=.", "", refused},
		{plain, file, "login.config.url.1=file:strict.config", refused},
		{plain, "-Djava.security.manager", "", refused},
		{mutual, revoked, "", refused},
		{bridge, revoked, "", refused},
		{port, "-Djdk.tls.unknownRestriction=true", "", refused},
		{bridge, "-Djdk.tls.client.SignatureSchemes=ed25519", "", refused},
		{mutual, "-Djdk.tls.maxCertificateChainLength=2", "", refused},
		{old, file, "jdk.tls.disabledAlgorithms=tlsv1.1", refused},
		{port, file, "jdk.disabled.namedCurves=secp256r1", refused},

		{plain, file + " -Djdk.tls.namedGroups=secp384r1 " + revoked, "jdk.tls.disabledAlgorithms=TLSv1.2", harmless},
		{port, revoked, "", harmless},
		{port, file, ofJava, harmless},
		{old, file, "jdk.tls.disabledAlgorithms=TLSv1.1\njdk.tls.disabledAlgorithms=SSLv3, TLSv1", harmless},
		{mutual, file, "ocsp.enable=true\nocsp.responderURL=http://ocsp.example.net:80", harmless}, // ActiveMQ's own file
		{mutual, file, "networkaddress.cache.ttl=60\nsecurerandom.source=file:/dev/urandom", harmless},
		{mutual, file, "fips.provider.1=SunPKCS11\nfips.keystore.type=pkcs12\njdk.security.provider.preferred=AES:SunJCE\nsun.net.inetaddr.ttl=5", harmless},
		{port, file, "jdk.tls.disabledAlgorithms=sslv3, K_NULL, C_NULL, M_NULL, ECDH_anon, RC2, EXPORT, RSA_EXPORT", harmless},
		{port, file, "jdk.certpath.disabledAlgorithms=MD5, RSA keySize < 2048", harmless},
		{port, "-Djdk.tls.client.SignatureSchemes=ed25519 -Djdk.tls.namedGroups=", "", harmless},
		{bridge, "-Djdk.tls.server.SignatureSchemes=ed25519", "", harmless},
		{mutual, "-Djdk.tls.namedGroups=x25519,secp256r1,secp384r1,secp521r1,ffdhe2048 -Djdk.tls.maxCertificateChainLength=15 -Djdk.tls.stapling.cacheSize=10 " +
			"-Djdk.tls.server.sessionTicketTimeout=100 -Dcom.sun.security.ocsp.timeout=5 -Djava.security.useSystemPropertiesFile=false " +
			"-Djdk.security.filePermCompat=true -Dcom.sun.security.onlyCheckRevocationOfEECert=true", "", harmless},
		{mutual, "-Djava.security.properties=absent", "", harmless},
		{mutual + bridge, "-Djava.security.egd=file:/dev/urandom -Djava.security.manager=allow -Djava.security.auth.login.config=login.config -Djava.security.krb5.conf=a " +
			"-Djdk.tls.ephemeralDHKeySize=2048 -Djdk.tls.rejectClientInitiatedRenegotiation=true -Djavax.net.debug=ssl -Dzookeeper.ssl.ocsp=true", "", harmless},
	} {
		ca.File(t, ".", "java.security", []byte(c.content))
		ca.File(t, ".", "options", []byte("# -Djava.security.manager\n"+c.option))
		defined := map[string]string{}
		for word := range strings.FieldsSeq(c.option) {
			name, value, _ := strings.Cut(word[2:], "=")
			defined[name] = value
		}
		for _, src := range []Sources{
			{Options: strings.Fields(c.option)},
			{Define: defined},
			{Environ: []string{"JAVA_TOOL_OPTIONS=" + c.option}},
			{Environ: []string{"JDK_JAVA_OPTIONS=@options"}},
			{Environ: []string{"_JAVA_OPTIONS=" + c.option}},
			{Options: []string{"@options"}},
			{Options: []string{"-XX:VMOptionsFile=options"}},
		} {
			if _, _, err := load(c.inside, src); (err != nil) != c.want {
				t.Errorf("%+v from %+v: %v", c, src, err)
			}
		}
	}
}

func TestJavaSecuritySkipsLDAPWithoutTLS(t *testing.T) {
	load := restrictedBroker(t)
	for options, secure := range map[string]bool{
		`connectionURL="ldap://localhost:1"`:                          false,
		`connectionURL="ldap://localhost:1 ldaps://localhost:2"`:      true,
		`connectionURL="ldap://localhost:1" connectionProtocol="ssl"`: true,
		`connectionURL="ldap://localhost:1" startTLS="true"`:          true,
	} {
		ca.File(t, ".", "login.config", []byte(`ldap { org.apache.activemq.jaas.LDAPLoginModule required `+options+` userBase="dc=a" userSearchMatching="(uid={0})"; };`))
		_, _, err := load(`<plugins><jaasAuthenticationPlugin configuration="ldap"/></plugins>`,
			Sources{Options: []string{"-Djava.security.auth.login.config=login.config", "-Dcom.sun.net.ssl.checkRevocation=true"}})
		if (err != nil) != secure {
			t.Errorf("%s: %v", options, err)
		}
	}
}
