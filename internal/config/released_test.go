package config

import (
	"strings"
	"testing"
)

// These constructs occur in ActiveMQ's example files, or in its schema.
func TestConstructsOfReleasedFiles(t *testing.T) {
	factory := func(store string) string { return "<persistenceFactory>" + store + "</persistenceFactory>" }
	for content, refusal := range map[string]string{
		factory(`<kahaDB directory="store"/>`):                                "",
		factory(`<journalPersistenceAdapterFactory journalLogFiles="5"/>`):    "",
		factory(`<journalPersistenceAdapterFactory dataSource="#postgres"/>`): "use replicatedLevelDB",
		factory(`<bean class="com.example.Store"/>`):                          "unknown persistence adapter",
		`<plugins><wildcardAuthorizationPlugin/></plugins>`:                   "limit each user with authorizationPlugin",

		`<transportConnectors><transportConnector uri="ssl://0.0.0.0:61617"><sslContext/></transportConnector></transportConnectors>`: "use the broker's <sslContext>",
	} {
		_, _, err := Load(Sources{document: []byte("<broker>" + content + "</broker>")})
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: got %v, want the refusal %q", content, err, refusal)
		}
	}
}

func TestTransportConnectorURIs(t *testing.T) {
	cfg, _, err := Load(Sources{document: []byte(`<broker transportConnectorURIs="tcp://127.0.0.1:1001,stomp://127.0.0.1:1002"/>`)})
	if err != nil || len(cfg.Transports) != 2 {
		t.Errorf("got %+v, %v", cfg, err)
	}
}

// A plain value for a property that selects no requests never stops a start, even if Jetty gains the property later.
func TestPlainJettySettings(t *testing.T) {
	for property, harmless := range map[string]bool{
		"baseResourceAsString": true, "serverInfo": true, "tempDirectoryPersistent": true, "propertyOfTheNextRelease": true,
		"virtualHosts": false, "protectedTargets": false, "available": false, "allowedNetworks": false, "initParameter": false,
		"connectorNames": false, "unixDomainPath": false,
	} {
		write(t, map[string]string{
			"activemq.xml": `<beans><broker/><import resource="jetty.xml"/></beans>`,
			"jetty.xml": `<beans><bean class="org.eclipse.jetty.server.Server"><property name="handler"><bean class="org.eclipse.jetty.server.handler.ContextHandler">
				<property name="` + property + `" value="x"/></bean></property></bean></beans>`,
		})
		if _, _, err := Load(Sources{File: "activemq.xml"}); (err == nil) != harmless {
			t.Errorf("%s: %v", property, err)
		}
	}
}
