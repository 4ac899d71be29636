package config

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// TestConfFilesOfClients: the files for connections to other brokers and to ZooKeeper are listed as read.
func TestConfFilesOfClients(t *testing.T) {
	write(t, map[string]string{
		"conf/activemq.xml": `<broker brokerName="b"><sslContext><sslContext keyStore="bridge.pem"/></sslContext>
			<networkConnectors><networkConnector uri="static:(ssl://localhost:61617)"/></networkConnectors>
			<persistenceAdapter><replicatedLevelDB zkAddress="localhost:2181" hostname="localhost"/></persistenceAdapter>
			<transportConnectors><transportConnector uri="tcp://127.0.0.1:0"/></transportConnectors></broker>`,
		"conf/bridge.pem": string(ca.New(t, "root").Issue(t, "broker").PEM(t)),
		"conf/password":   "secret",
	})
	_, report, err := Load(Sources{File: "conf/activemq.xml", Options: []string{"-Dzookeeper.ssl.keyStore.passwordPath=conf/password"}})
	if err != nil {
		t.Fatal(err)
	}
	want := []ConfFile{{"activemq.xml", true, ""}, {"bridge.pem", true, ""}, {"password", true, ""}}
	if got := report.ConfFiles(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
