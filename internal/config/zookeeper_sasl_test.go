package config

import (
	"slices"
	"strings"
	"testing"
)

func TestZooKeeperLoginIsNamed(t *testing.T) {
	write(t, map[string]string{
		"conf/activemq.xml": `<broker><persistenceAdapter><replicatedLevelDB zkAddress="localhost:2181" hostname="localhost"/></persistenceAdapter></broker>`,
		"conf/login.config": `Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="mq" password="secret"; };`,
	})
	for option, want := range map[string]bool{"": true, "-Dzookeeper.sasl.client=false": false, "-Dzookeeper.sasl.clientconfig=Other": false} {
		_, report, err := Load(Sources{File: "conf/activemq.xml", Options: []string{option}})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(report.Warnings(), func(f Finding) bool { return strings.Contains(f.Reason, "SASL") }); got != want {
			t.Errorf("%q: warned %t, want %t", option, got, want)
		}
	}
}
