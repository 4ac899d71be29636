package config

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// connectors loads a file with these connectors.
func connectors(t *testing.T, xml string, flags map[string]string) (*Config, *Report) {
	t.Helper()
	cfg, report, err := Load(Sources{Flags: flags, document: []byte(`<broker>` + xml + `</broker>`)})
	if err != nil {
		t.Fatal(err)
	}
	return cfg, report
}

func oneConnector(uri, attributes string) string {
	return `<transportConnectors><transportConnector uri="` + uri + `" ` + attributes + `/></transportConnectors>`
}

func TestSeveralProtocolsOnOnePort(t *testing.T) {
	for name, c := range map[string]struct {
		uri   string
		flags map[string]string
		want  []string // the protocols of each connector
	}{
		"auto":                  {uri: "auto://0.0.0.0:61616", want: []string{"stomp,tcp,amqp,mqtt"}},
		"with nio":              {uri: "auto+nio://0.0.0.0:61616?auto.protocols=stomp,default", want: []string{"stomp,tcp"}},
		"one of them":           {uri: "auto://0.0.0.0:61616?auto.protocols=default,http", want: []string{"tcp"}},
		"none supported":        {uri: "auto://0.0.0.0:61616?auto.protocols=http"},
		"STOMP off":             {uri: "auto://0.0.0.0:61616", flags: map[string]string{"stomp": "off"}, want: []string{"tcp,amqp,mqtt"}},
		"all off":               {uri: "auto://0.0.0.0:61616", flags: map[string]string{"stomp": "off", "openwire": "off", "amqp": "off", "mqtt": "off"}},
		"all off on WebSocket":  {uri: "ws://0.0.0.0:61614", flags: map[string]string{"stomp": "off", "amqp": "off", "mqtt": "off"}},
		"additional STOMP port": {uri: "auto://0.0.0.0:61616", flags: map[string]string{"stomp": "0.0.0.0:61613"}, want: []string{"stomp", "stomp,tcp,amqp,mqtt"}},
		"not an auto connector": {uri: "tcp://0.0.0.0:61616?auto.protocols=stomp", want: []string{"tcp"}},
		"STOMP's option":        {uri: "auto://0.0.0.0:61616?wireFormat.stomp.maxFrameSize=5000", want: []string{"stomp,tcp,amqp,mqtt"}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, _ := connectors(t, oneConnector(c.uri, ""), c.flags)
			var got []string
			for _, o := range cfg.Transports {
				got = append(got, strings.Join(o.Speaks, ","))
				if o.MaxFrameSize != 100*mib || o.DetectTimeout != 30*time.Second {
					t.Errorf("%+v", o)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// As in ActiveMQ, no ordinary URI option of a connector prevents the node from starting.
func TestConnectorOptions(t *testing.T) {
	cfg, report := connectors(t, oneConnector("auto+nio://0.0.0.0:61616?maximumConnections=7&amp;wireFormat.default.maxFrameSize=5000&amp;wireFormat.maxInactivityDuration=9000"+
		"&amp;wireFormat.maxInactivityDurationInitalDelay=8000&amp;wireFormat.tightEncodingEnabled=false&amp;wireFormat.cacheEnabled=false&amp;wireFormat.version=9"+
		"&amp;allowLinkStealing=true&amp;protocolDetectionTimeOut=2000", `updateClusterClients="true"`), nil)
	c := cfg.Transports[0]
	if c.MaxConnections != 7 || c.MaxFrameSize != 5000 || *c.Inactivity != 9*time.Second || c.InitialDelay != 8*time.Second || c.TightEncoding || c.Cache ||
		c.Version != 9 || !c.Steal || c.DetectTimeout != 2*time.Second || !c.UpdateClients {
		t.Errorf("%+v", c)
	}
	if w := report.Warnings(); len(w) > 0 {
		t.Errorf("unexpected warnings: %+v", w)
	}

	const useless = "transport.soTimeout=1&amp;soTimeout=1&amp;connectionTimeout=1&amp;transport.connectionTimeout=1&amp;transport.trace=true&amp;trace=true" +
		"&amp;transport.closeAsync=false&amp;keepAlive=true&amp;transport.keepAlive=true&amp;soLinger=0&amp;backlog=9" +
		"&amp;transport.threadName=x&amp;wireFormat.cacheSize=9&amp;wireFormat.stackTraceEnabled=false&amp;wireFormat.tcpNoDelayEnabled=true&amp;wantClientAuth=true&amp;daemon=true"
	_, report = connectors(t, oneConnector("tcp://0.0.0.0:61616?"+useless, `enableStatusMonitor="true" rebalanceClusterClients="true" updateClusterFilter=".*"`), nil)
	for _, f := range report.Findings {
		if f.Verdict == Refused || strings.HasPrefix(f.Reason, "unknown") {
			t.Error(report.Text(f))
		}
	}
	cfg, report = connectors(t, oneConnector("tcp://0.0.0.0:61616?socketBufferSize=many&amp;transport.useInactivityMonitor=false&amp;what=ever", ""), nil)
	if c := cfg.Transports[0]; c.SocketBuffer != 0 || *c.Inactivity != 0 {
		t.Errorf("%+v", c)
	}
	if w := report.Warnings(); len(w) != 2 {
		t.Errorf("%+v", w)
	}
}

// The error for a foreign placeholder in a URI shows the correct syntax instead of reporting an
// invalid port.
func TestConnectorPlaceholders(t *testing.T) {
	for uri, want := range map[string]string{
		"tcp://127.0.0.1:#{p['port']}": "expression in #{…} is not supported",
		"tcp://0.0.0.0:{{port}}":       "write ${port} in the file",
		"tcp://$(hostname):61616":      "write ${hostname} in the file",
	} {
		if _, _, err := Load(Sources{document: []byte(`<broker>` + oneConnector(uri, "") + `</broker>`)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", uri, err)
		}
	}
}

// TestConnectorLimits loads the per-connection limits of a connector.
func TestConnectorLimits(t *testing.T) {
	cfg, report := connectors(t, oneConnector("tcp://0.0.0.0:61616?transport.soWriteTimeout=5000&amp;socketBufferSize=65536&amp;minmumWireFormatVersion=3",
		`maximumConsumersAllowedPerConnection="5" maximumProducersAllowedPerConnection="4" warnOnRemoteClose="true"`), nil)
	c := cfg.Transports[0]
	if c.MaxConsumers != 5 || c.MaxProducers != 4 || !c.WarnOnClose || c.WriteTimeout != 5*time.Second || c.SocketBuffer != 64*kib || c.OldestVersion != 3 {
		t.Errorf("%+v", c)
	}
	if w := report.Warnings(); len(w) > 0 {
		t.Errorf("unexpected warnings: %+v", w)
	}
}

func TestClientAddresses(t *testing.T) {
	cfg, _ := connectors(t, `<transportConnectors clientAddresses="mq1, ssl://mq1, ssl://mq2:7002"/>`, nil)
	if o := cfg.OpenWire; !slices.Equal(o.Addresses, []string{"mq1:61616"}) || !slices.Equal(o.SecureAddresses, []string{"mq1:61617", "mq2:7002"}) {
		t.Errorf("%+v", o)
	}
	cfg, _ = connectors(t, `<transportConnectors clientAddresses="tcp://mq1.example.com:7001, mq2.example.com" connectUrl="mq1.example.com:7001"/>`, nil)
	if o := cfg.OpenWire; !slices.Equal(o.Addresses, []string{"mq1.example.com:7001", "mq2.example.com:61616"}) || o.ConnectURL != "mq1.example.com:7001" {
		t.Errorf("%+v", o)
	}
}
