package config

import (
	"strings"
	"testing"
	"time"
)

func TestClientsOnAllNodes(t *testing.T) {
	const cluster = localPeers + `bind="localhost:7001" `
	cfg, report := loadCluster(t, cluster, sslStore, nil)
	if cfg == nil || cfg.Store.Clients != ClientsMaster || cfg.Store.HoldClients != 5*time.Second {
		t.Errorf("the defaults: %+v\n%s", cfg, report)
	}
	for attributes, want := range map[string]string{
		cluster + `clients="all" securityToken="s" holdClients="2s"`: "",
		`replicas="1" peers="localhost:7001" clients="all"`:          "",
		cluster + `clients="all"`:                                    "",
		cluster + `clients="slaves"`:                                 `"slaves" is not one of master, all`,
		cluster + `holdClients="0"`:                                  `refused: replicatedLevelDB holdClients="0"`,
	} {
		cfg, report := loadCluster(t, attributes, sslStore, nil)
		if want == "" && (cfg == nil || cfg.Store.Clients != ClientsAll) || !strings.Contains(report, want) {
			t.Errorf("%s\ngot  %s\nwant %s", attributes, report, want)
		}
	}
}
