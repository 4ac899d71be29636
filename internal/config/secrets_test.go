package config

import (
	"strings"
	"testing"
)

func TestRedactURIs(t *testing.T) {
	for text, want := range map[string]string{
		`tcp://a:1?wireFormat.maxFrameSize=1024&trace=true`:           `tcp://a:1?wireFormat.maxFrameSize=1024&trace=true`,
		`uri="ssl://a:1?transport.keyStorePassword=a,b)c&trace=true"`: `uri="ssl://a:1?transport.keyStorePassword=…&trace=true"`,
		`static:(tcp://a:1?jms.password=12,tcp://b:2?pw=abc)?x=1`:     `static:(tcp://a:1?jms.password=…,tcp://b:2?pw=…)?x=1`,
		`failover:(ssl://ann:p@ss@a:1,ssl://b:2)`:                     `failover:(ssl://…@a:1,ssl://b:2)`,
		`"tcp://a:1?\n  password = a\"b"`:                             `"tcp://a:1?\n  password =…"`,
		`ldap://host:389/ou=people`:                                   `ldap://host:389/ou=people`,
	} {
		if got := redactURIs(text, mayBeSecret); got != want {
			t.Errorf("%s becomes %s, want %s", text, got, want)
		}
	}
}

func FuzzRedact(f *testing.F) {
	f.Add(`x password="a" uri="static:(tcp://a:b@c?d=e)"`)
	f.Fuzz(func(t *testing.T, text string) {
		finding := Finding{What: text, Reason: text}
		finding.redact()
		if !strings.ContainsAny(text, "=@") && finding.What != text {
			t.Errorf("%q becomes %q", text, finding.What)
		}
	})
}

// loadText returns everything that loading a document prints.
func loadText(src Sources) string {
	_, report, err := Load(src)
	var b strings.Builder
	if err != nil {
		b.WriteString(err.Error() + "\n")
	}
	if report != nil {
		for _, f := range report.Findings {
			b.WriteString(report.Text(f) + "\n")
		}
	}
	return b.String()
}

// Secrets in places that are ignored, refused or malformed are not printed.
func TestCanaryInUnusualPlaces(t *testing.T) {
	network := func(uri string) string {
		return `<networkConnectors><networkConnector uri="` + uri + `"/></networkConnectors>`
	}
	documents := []string{
		`<managementContext><managementContext jmxPassword="CANARY"/></managementContext>`,
		`<persistenceAdapter><replicatedLevelDB zkPasword="CANARY" zkpw="CANARY" zkAddress="zk://ann:CANARY@zk1"/></persistenceAdapter>`,
		`<persistenceAdapter><replicatedLevelDB bind="tcp://0.0.0.0:0?password=CANARY" connectUrl="tcp://a:1?jms.password=CANARY" follow="https://ann:CANARY@a:8161"/></persistenceAdapter>`,
		`<persistenceAdapter><replicatedLevelDB/> zkPassword="CANARY"/> </persistenceAdapter>`,
		`<persistenceAdapter><kahaDB zkPassword="CANARY"/></persistenceAdapter>`,
		`<sslContext><sslContext keyStorPassword="CANARY" keyStore="https://ann:CANARY@host/a.ks"/></sslContext>`,
		`<plugins><authorizationPlugin><map><cachedLDAPAuthorizationMap connectionURL="ldaq://ann:CANARY@host" connectionPasswd="CANARY"/></map></authorizationPlugin></plugins>`,
		`<networkConnectors><networkConnector uri="static:(tcp://a:1)" remotePasword="CANARY" pass="CANARY"/></networkConnectors>`,
	}
	for _, uri := range []string{
		"stomp+ssl://a:1?transport.keyStorePassword=CANARY", "tcp://a:1?pw=CANARY", "tcp://a:1?x=1&amp;\n jms.password = CANARY", "tcp://ann:CANARY@a:1",
		"auto://a:1?wireFormat.stomp.secret=CANARY", "udp://a:1?password=CANARY", "nothing://a?password=CANARY", "a?password=CANARY", "tcp://a:x?password=CANARY",
		"tcp://${missing}:1?password=CANARY", "tcp://a:1?password=${P:-CANARY}",
	} {
		documents = append(documents, oneConnector(uri, ""), oneConnector("tcp://a:1", `discoveryUri="`+uri+`"`), network(uri), network("static:("+uri+")"), network("static:(failover:("+uri+",tcp://b:1)"),
			network("masterslave:("+uri+",tcp://b:1)?nested.socket.keyStorePassword=CANARY&amp;password=CANARY"))
	}
	for _, inside := range documents {
		if text := loadText(Sources{document: []byte("<broker>" + inside + "</broker>")}); strings.Contains(text, "CANARY") {
			t.Errorf("%s:\n%s", inside, text)
		}
	}
	text := loadText(Sources{
		document: []byte(`<beans><bean id="db" class="a.B" p:password="CANARY" xmlns:p="p"/><import resource="https://ann:CANARY@host/a.xml"/><broker/></beans>`),
		Flags:    map[string]string{"stomp": "a:1?password=CANARY", "follow": "https://ann:CANARY@a:8161"},
		Options: []string{"-Djavax.net.ssl.keyStorePassword=CANARY", "-Dcom.sun.management.jmxremote.pwd=CANARY", "-javaagent:a.jar=apiKey=CANARY", "-javaagent:a.jar=port=1,password=CANARY",
			"-Dzookeeper.ssl.keyStore.password=CANARY", "-Dany=CANARY"},
	})
	if strings.Contains(text, "CANARY") {
		t.Error(text)
	}
}

func TestClusterAttributesNeedAReplicatedStore(t *testing.T) {
	for store, refused := range map[string]bool{
		`<levelDB replicas="3" zkAddress="zk:2181"/>`: true,
		`<kahaDB zkaddress="zk:2181"/>`:               true,
		`<memoryPersistenceAdapter peers="a,b,c"/>`:   true,
		`<mKahaDB><filteredPersistenceAdapters><filteredKahaDB><persistenceAdapter><replicatedLevelDB/></persistenceAdapter></filteredKahaDB></filteredPersistenceAdapters></mKahaDB>`: true,
		`<levelDB directory="data" sync="true"/>`: false,
	} {
		text := loadText(Sources{document: []byte("<broker><persistenceAdapter>" + store + "</persistenceAdapter></broker>")})
		if strings.Contains(text, "refused") != refused || strings.Contains(text, "write <replicatedLevelDB>") != refused {
			t.Errorf("%s:\n%s", store, text)
		}
	}
}

func TestSpacesInConnectorOptions(t *testing.T) {
	cfg, _ := connectors(t, oneConnector("stomp://127.0.0.1:1 ? maximumConnections = 100 &amp;\n\t wireFormat.maxFrameSize=1048576\n", ""), nil)
	if c := cfg.Transports[0]; c.MaxConnections != 100 || c.MaxFrameSize != 1048576 || c.Bind != "127.0.0.1:1" {
		t.Errorf("%+v", c)
	}
}

// Amazon MQ names a connector after its protocol and has no uri.
func TestConnectorWithoutURI(t *testing.T) {
	cfg, report := connectors(t, `<transportConnectors><transportConnector name="openwire" updateClusterClients="true"/></transportConnectors>`, nil)
	if c := cfg.Transports[0]; c.Scheme != "tcp" || !strings.HasSuffix(c.Bind, ":61616") {
		t.Errorf("%+v", c)
	}
	if w := report.Warnings(); len(w) == 0 || !strings.Contains(w[0].Reason, "without TLS") {
		t.Errorf("warnings: %+v", w)
	}
}
