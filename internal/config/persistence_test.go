package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each ActiveMQ store that needs no database is mapped to a single node with Quorate's store.
func TestStoresOfOneBroker(t *testing.T) {
	for adapter, dir := range map[string]string{
		`<kahaDB directory="/srv/mq"/>`: "/srv/mq",
		`<mKahaDB directory="/srv/mq" journalMaxFileLength="16 mb"><filteredPersistenceAdapters>
			<filteredKahaDB queue="a.>"><usage><storeUsage limit="1 gb"/></usage><persistenceAdapter><kahaDB/></persistenceAdapter></filteredKahaDB>
			<filteredKahaDB perDestination="true"><persistenceAdapter><kahaDB journalMaxFileLength="32mb"/></persistenceAdapter></filteredKahaDB>
		</filteredPersistenceAdapters></mKahaDB>`: "/srv/mq",
		`<amqPersistenceAdapter directory="/srv/mq" syncOnWrite="false"/>`: "/srv/data/store",
		`<kahaPersistenceAdapter directory="/srv/mq"/>`:                    "/srv/data/store",
	} {
		cfg, report, err := Load(Sources{document: []byte(`<broker dataDirectory="/srv/data"><persistenceAdapter>` + adapter + `</persistenceAdapter></broker>`)})
		if err != nil || cfg.Store.Dir != dir || cfg.Store.Election != Alone {
			t.Errorf("%s: %+v, %v", adapter, cfg, err)
		}
		for _, f := range report.Findings {
			if strings.HasPrefix(f.Reason, "unknown") {
				t.Errorf("%s", report.Text(f))
			}
		}
	}
}

// The error for a missing file below ${activemq.conf} has the correct path, regardless of the
// working directory.
func TestMissingStoreIsNamedOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("conf", 0o755); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join("conf", "activemq.xml")
	if err := os.WriteFile(file, []byte(`<broker><sslContext><sslContext keyStore="file:${activemq.conf}/broker.ks"/></sslContext>
		<transportConnectors><transportConnector uri="ssl://127.0.0.1:0"/></transportConnectors></broker>`), 0o600); err != nil {
		t.Fatal(err)
	}
	_, _, err := Load(Sources{File: file})
	if err == nil || !strings.Contains(err.Error(), "/conf/broker.ks: no such file") || strings.Contains(err.Error(), "/conf/conf/") {
		t.Error(err)
	}
}
