package config

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

// verdictOn returns the verdict on a key in the content of a <broker>.
func verdictOn(t *testing.T, key, content string) Verdict {
	t.Helper()
	_, report, err := Load(Sources{document: []byte(`<broker>` + content + `</broker>`)})
	i := slices.IndexFunc(report.Findings, func(f Finding) bool { return f.key == key })
	if i < 0 {
		t.Fatalf("%s: no finding for %s: %v", content, key, err)
	}
	return report.Findings[i].Verdict
}

// A protocol-specific key is honoured on connectors that support the protocol, and ignored on the
// others.
func TestKeysOfOtherProtocols(t *testing.T) {
	values := map[string]string{"protocols": "stomp", "allowedOrigins": "shop.example", "activeMQSubscriptionPrefetch": "5",
		"maxInactivityDuration": "5000", "maxInactivityDurationInitalDelay": "5000"}
	for _, p := range protocolKeys {
		for name := range strings.FieldsSeq(p.keys) {
			k := keyNamed("connector." + name)
			value := cmp.Or(values[name], strings.ReplaceAll(k.Default, " ", ""))
			setting := `" ` + name + `="` + value
			if option, ok := strings.CutPrefix(k.XML[0], pathOption); ok {
				setting = "?" + option + "=" + value
			}
			for written, scheme := range map[string]string{"tcp": "tcp", "nio": "tcp", "stomp": "stomp", "stomp+ssl": "stomp", "amqp": "amqp", "mqtt+nio": "mqtt", "auto": "auto", "ws": "ws"} {
				want := Ignored
				if slices.Contains(p.schemes, scheme) {
					want = Honoured
				}
				connector := `<transportConnectors><transportConnector uri="` + written + `://127.0.0.1:0` + setting + `"/></transportConnectors>`
				if got := verdictOn(t, k.Name, connector); got != want {
					t.Errorf("%s on %s is %v, want %v", name, written, got, want)
				}
			}
		}
	}
}

func TestKeysOfExcludedProtocols(t *testing.T) {
	for _, c := range []struct {
		key, setting string
		want         Verdict
	}{
		{"defaultKeepAlive", "transport.defaultKeepAlive=5000&amp;auto.protocols=default,stomp", Ignored},
		{"defaultKeepAlive", "auto.protocols=default,stomp&amp;transport.defaultKeepAlive=5000", Ignored},
		{"defaultKeepAlive", "transport.defaultKeepAlive=5000&amp;auto.protocols=mqtt", Honoured},
		{"maxInactivityDuration", "auto.protocols=amqp&amp;wireFormat.default.maxInactivityDuration=5000", Ignored},
		{"updateClusterClients", `auto.protocols=stomp" updateClusterClients="true`, Ignored},
		{"updateClusterClients", `auto.protocols=mqtt" updateClusterClients="true`, Honoured},
		{"protocolDetectionTimeOut", "auto.protocols=stomp&amp;protocolDetectionTimeOut=5000", Honoured},
		{"protocols", "auto.protocols=stomp", Honoured},
	} {
		connector := `<transportConnectors><transportConnector uri="auto://127.0.0.1:0?` + c.setting + `"/></transportConnectors>`
		if got := verdictOn(t, "connector."+c.key, connector); got != c.want {
			t.Errorf("%s with %s is %v, want %v", c.key, c.setting, got, c.want)
		}
	}
}

func TestValuesWithoutEffect(t *testing.T) {
	for _, c := range []struct {
		key, content string
		want         Verdict
	}{
		{"messaging.dropTemporaryTopics", `<plugins><discardingDLQBrokerPlugin dropTemporaryTopics="true"/></plugins>`, Honoured},
		{"messaging.dropTemporaryTopics", `<plugins><discardingDLQBrokerPlugin dropTemporaryTopics="false"/></plugins>`, Ignored},
		{"ssl.keyStoreType", `<sslContext><sslContext keyStoreType="JKS"/></sslContext>`, Mapped},
		{"ssl.keyStoreType", `<sslContext><sslContext trustStoreType="PKCS12"/></sslContext>`, Mapped},
	} {
		if got := verdictOn(t, c.key, c.content); got != c.want {
			t.Errorf("%s is %v, want %v", c.content, got, c.want)
		}
	}
}
