package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// expectRefusal checks that a refusal names the setting, and that none shows the value s3cret.
func expectRefusal(t *testing.T, setting string, report *Report) {
	t.Helper()
	text := fmt.Sprint(report.Refused())
	if !strings.Contains(text, setting) || strings.Contains(text, "s3cret") {
		t.Errorf("%s: the refusals are %s, and the warnings %v", setting, text, report.Warnings())
	}
}

func TestUnknownRestrictionInEveryPlace(t *testing.T) {
	load := restrictedBroker(t)
	for _, name := range strings.Fields(`requireClientCert allowedIPs ipWhitelist denyFrom anonymousAccess sslOnly minTLSVersion acl
		maxClients password needAuth trustedHosts readOnly`) {
		variable := strings.ToUpper(strings.ReplaceAll(asWords(name), " ", "_"))
		for _, inside := range []string{
			oneConnector("ssl://localhost:1?"+name+"=true", ""),
			oneConnector("ssl://localhost:1?transport."+name+"=true", ""),
			oneConnector("ssl://localhost:1", name+`="true"`),
			`<persistenceAdapter><kahaDB ` + name + `="true"/></persistenceAdapter>`,
			`<` + name + `/>`,
		} {
			_, report, _ := load(inside, Sources{})
			expectRefusal(t, name, report)
		}
		for setting, src := range map[string]Sources{
			"QUORATE_" + variable:  {Environ: []string{"QUORATE_" + variable + "=s3cret"}},
			"ACTIVEMQ_" + variable: {Environ: []string{"ACTIVEMQ_" + variable + "=s3cret"}},
			"-Dactivemq." + name:   {Options: []string{"-Dactivemq." + name + "=s3cret"}},
			"-Dquorate." + name:    {Environ: []string{"JAVA_TOOL_OPTIONS=-Dquorate." + name + "=s3cret"}},
			"-D" + name:            {Define: map[string]string{name: "s3cret"}},
			name:                   {Flags: map[string]string{"openwire": "ssl://localhost:1?" + name + "=true"}},
		} {
			_, report, _ := load("", src)
			expectRefusal(t, setting, report)
		}
	}
}

func TestMisspeltOrMisplacedRestriction(t *testing.T) {
	load := restrictedBroker(t)
	for setting, inside := range map[string]string{
		"proxyProtocalFrom":     oneConnector("tcp://localhost:1?proxyProtocalFrom=10.0.0.1", ""),
		"maximumConection":      oneConnector("tcp://localhost:1?maximumConection=5", ""),
		"socket.verifyHostName": oneConnector("ssl://localhost:1?needClientAuth=true&amp;socket.verifyHostName=true", ""),
		"needClientAuth":        oneConnector("tcp://localhost:1?needClientAuth=true", ""),
		"verifyHostName":        oneConnector("ssl://localhost:1?needClientAuth=true&amp;verifyHostName=true", ""),
		"enabledProtocols":      oneConnector("ssl://localhost:1?enabledProtocols=TLSv1.3&amp;transport.enabledProtocols=TLSv1.2", ""),
		"allowedOrigins":        oneConnector("ws://localhost:1?allowedOrigins=a.example&amp;transport.allowedOrigins=*", ""),
		"enabeldProtocols":      `<networkConnectors><networkConnector uri="static:(ssl://localhost:1?socket.enabeldProtocols=TLSv1.3)"/></networkConnectors>`,
		"<gate>":                `<gate><rule deny="10.0.0.0/8"/></gate>`,
		"<filter>":              `<transportConnectors><transportConnector uri="tcp://localhost:1"><filter/></transportConnector></transportConnectors>`,
		"ConnectorPolicy":       `<transportConnectorPolicy/>`,
	} {
		_, report, _ := load(inside, Sources{})
		expectRefusal(t, setting, report)
	}
	for _, name := range strings.Fields(`QUORATE_SECURITYTOKEN QUORATE_SECRUITY_TOKN quorate_security_token QUORAT_SECURITY_TOKEN QUORATE_CONSOL
		QUORATE_CONFG QUORATE_PASWORD ACTIVEMQ_USERNAME ACTIVEMQ_ADMIN_LOGIN ACTIVE_MQ_PASSWORD AMQ_USER`) {
		_, report, _ := load("", Sources{Environ: []string{name + "=s3cret"}})
		expectRefusal(t, name, report)
	}
	_, report, _ := load("", Sources{Options: []string{"-Djavax.net.ssl.truststore=a"}})
	expectRefusal(t, "did you mean javax.net.ssl.trustStore?", report)
	_, report, _ = load(`<networkConnectors><networkConnector uri="static:(ssl://localhost:1)"/></networkConnectors>`,
		Sources{Environ: []string{"JAVA_TOOL_OPTIONS=-Djdk.tls.client.protocols=TLSv1.3"}})
	expectRefusal(t, "jdk.tls.client.protocols", report)
	_, report, _ = Load(Sources{document: []byte(`<broker scopeXaTransactionsByUser="true"/>`)})
	expectRefusal(t, "scopeXaTransactionsByUser", report)
}

// A limit on resources decides neither who may connect nor which messages are kept.
func TestUnappliedLimitsOnlyWarn(t *testing.T) {
	expectWarning := func(setting string, src Sources) {
		t.Helper()
		name, _, _ := strings.Cut(setting, "=")
		_, report, err := Load(src)
		if err != nil || !strings.Contains(fmt.Sprint(report.Warnings()), name) {
			t.Errorf("%s: the error is %v, and the warnings are %v", setting, err, report.Warnings())
		}
	}
	for name := range strings.FieldsSeq("maxOpenTransactions maxOpenLocalTransactionsPerConnection maxUncommittedCount") {
		expectWarning(name, Sources{document: []byte(`<broker ` + name + `="100"/>`)})
	}
	for option := range strings.FieldsSeq(`maximumConnections= maximumConnections=-5 maximumConnections=99999999999
		maximumConnections=1000&amp;maximumConnections=2000 maxFrameSize=104857600`) {
		expectWarning(option, Sources{document: []byte(`<broker>` + oneConnector("tcp://localhost:1?"+option, "") + `</broker>`)})
	}
	expectWarning("maximumConnections", Sources{Environ: []string{"QUORATE_OPENWIRE=tcp://localhost:1?maximumConnections=2000"}})
}

func TestSettingsOfOtherProgramsAreAccepted(t *testing.T) {
	_, _, err := restrictedBroker(t)(oneConnector("ssl://localhost:1?needClientAuth=true&amp;socket.verifyHostName=false", ""), Sources{
		Environ: []string{"JAVA_TOOL_OPTIONS=-Dtrust_all_cert=true -Dssl.debug=true -DproxyPassword=a -Dsecurity.provider=a", "ACTIVEMQ_CONNECTION_URL=tcp://localhost:1"},
		Options: []string{"-Dactivemq.jmx.user=admin", "-Dactivemq.jmx.password=a"},
	})
	if err != nil {
		t.Error(err)
	}
}

func TestPlaceholderInIgnoredBeanIsAccepted(t *testing.T) {
	_, _, err := Load(Sources{
		Environ: []string{"ACTIVEMQ_DB_PASSWORD=a"},
		Options: []string{"-Dactivemq.db.user=a"},
		document: []byte(`<beans><broker/><bean id="source" class="org.example.DataSource">
			<property name="username"><value>${activemq.db.user:sa}</value></property>
			<property name="password" value="${ACTIVEMQ_DB_PASSWORD}"/></bean></beans>`),
	})
	if err != nil {
		t.Error(err)
	}
}

func TestHarmlessUnknownSettings(t *testing.T) {
	environ := strings.Fields(`ACTIVEMQ_INSTALL_PATH=/opt ACTIVEMQ_EXEC=exec ACTIVEMQ_OPTS_MEMORY=-Xms64M ACTIVEMQ_USER=activemq ACTIVEMQ_USER_CLASSPATH=lib
		ACTIVEMQ_SSL_OPTS=-Da=b ACTIVEMQ_KILL_MAXSECONDS=30 ACTIVEMQ_PASSWORD= ACTIVEMQ_STORE_PASSWORD=changeit ACTIVEMQ_ADMIN_PASSWORD=used
		QUORATE_LOG_LEVL=debug QUORATE_BINARY=quorate DB_PASSWORD=a ACTIVE_USER=a MQ_USER=a JAVA_TOOL_OPTIONS=-Dhttp.proxyPassword=a`)
	for _, service := range []string{"QUORATE", "ACTIVEMQ", "QUORATE_TLS"} {
		for suffix := range strings.FieldsSeq("SERVICE_HOST SERVICE_PORT SERVICE_PORT_STOMP_SSL PORT PORT_61617_TCP PORT_61617_TCP_PROTO PORT_61617_TCP_ADDR") {
			environ = append(environ, service+"_"+suffix+"=1")
		}
	}
	_, _, err := Load(Sources{
		Environ: environ,
		Options: strings.Fields(`-Djavax.net.ssl.keyStorePassword=changeit -Djavax.net.ssl.trustStoreType=JKS -Dhawtio.authenticationEnabled=true
			-Dcom.sun.management.jmxremote.ssl=false -Dorg.apache.activemq.SERIALIZABLE_PACKAGES=* -Delastic.apm.secret_token=a -Dssl.port=61617`),
		document: []byte(`<broker colour="red" connectionTakeoverSameUserOnly="true" invalidConnectionUserIdTakeoverStatisticEnabled="true" maxOpenTransactions="-1">
			<lossless/><plugins><simpleAuthenticationPlugin><users><authenticationUser username="a" password="${ACTIVEMQ_ADMIN_PASSWORD}"/></users></simpleAuthenticationPlugin></plugins></broker>`),
	})
	if err != nil {
		t.Error(err)
	}
}

func TestEmptySecurityToken(t *testing.T) {
	const fromVariable = `securityToken="${TOKEN}"`
	for _, c := range []struct {
		attribute, environ string
		refused            bool
	}{
		{fromVariable, "TOKEN=", true},
		{fromVariable, "TOKEN= QUORATE_SECURITY_TOKEN=a", false},
		{fromVariable, "TOKEN=a QUORATE_SECURITY_TOKEN=", false},
		{"", "QUORATE_SECURITY_TOKEN=", true},
		{"", "", false},
	} {
		_, _, err := Load(Sources{Environ: strings.Fields(c.environ),
			document: []byte(`<broker><persistenceAdapter><replicatedLevelDB ` + c.attribute + `/></persistenceAdapter></broker>`)})
		if (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestTLSListsWithoutPrefixOnlyRestrict(t *testing.T) {
	load := restrictedBroker(t)
	for list, want := range map[string][]uint16{"TLSv1.3": {0x304}, "TLSv1,TLSv1.1,TLSv1.2": {0x303}, "TLSv1": nil} {
		var got []uint16
		if cfg, _, err := load(oneConnector("ssl://localhost:1?enabledProtocols="+list, ""), Sources{}); err == nil {
			got = append([]uint16{}, cfg.Transports[0].TLS.Protocols...)
		}
		if !slices.Equal(got, want) || (got == nil) != (want == nil) {
			t.Errorf("%s: got the versions %x, want %x", list, got, want)
		}
	}
}
