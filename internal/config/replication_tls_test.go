package config

import (
	"path/filepath"
	"strings"
	"testing"
)

// loadCluster loads a file with the given <replicatedLevelDB> attributes and <sslContext>.
func loadCluster(t *testing.T, attributes, context string, change func(*Sources)) (*Config, string) {
	t.Helper()
	return withStores(t, `<sslContext>`+context+`</sslContext><persistenceAdapter><replicatedLevelDB `+attributes+`/></persistenceAdapter>
		<transportConnectors><transportConnector uri="tcp://127.0.0.1:0"/></transportConnectors>`, change)
}

const localPeers = `peers="localhost:7001,localhost:7002,localhost:7003" `

func TestReplicationOverTLS(t *testing.T) {
	for _, bind := range []string{"ssl://localhost:7001", " SSL://localhost:7001", "nio+ssl://localhost:7001?x=y"} {
		cfg, report := loadCluster(t, localPeers+`bind="`+bind+`" plainLinks="true" certificateName="localhost"`, sslStore, nil)
		if cfg == nil || cfg.SSL == nil || !cfg.Store.TLS || !cfg.Store.PlainLinks || cfg.Store.CertificateName != "localhost" || cfg.Store.Bind != "localhost:7001" {
			t.Errorf("%s: %+v\n%s", bind, cfg, report)
		}
		if strings.Contains(report, "refuse") {
			t.Errorf("%s: %s", bind, report)
		}
	}
	cfg, report := loadCluster(t, localPeers+`bind="ssl://localhost:7001"`, sslStore, func(src *Sources) { src.Flags["bind"] = "localhost:7002" })
	if cfg == nil || !cfg.Store.TLS || !strings.Contains(report, "mapped: --bind=localhost:7002: TLS stays enabled, as configured in the file") {
		t.Errorf("a flag disables TLS: %s", report)
	}
	if cfg, report = loadCluster(t, localPeers+`bind="tcp://localhost:7001"`, sslStore, nil); cfg == nil || cfg.Store.TLS || cfg.SSL != nil {
		t.Errorf("without TLS: %s", report)
	}
}

// Each invalid replication TLS setting is reported in one line that says how to fix it.
func TestInvalidReplicationTLS(t *testing.T) {
	const ssl = localPeers + `bind="ssl://localhost:7001" `
	for _, c := range []struct{ attributes, context, want string }{
		{ssl, `<sslContext trustStore="trust.pem"/>`, `refused: replicatedLevelDB bind="ssl://localhost:7001": TLS requires a certificate, but none is configured: the nodes cannot connect to each other`},
		{ssl, `<sslContext keyStore="broker.pem"/>`, `refused: replicatedLevelDB bind="ssl://localhost:7001": certificates between nodes require a trustStore`},
		{ssl + `certificateName="node"`, sslStore, `other nodes with the same trustStore will reject this node's certificate: the certificate of CN=broker is valid for localhost, 127.0.0.1, but not for node`},
		{ssl, `<sslContext keyStore="old.pem" trustStore="trust.pem"/>`, `other nodes with the same trustStore will reject this node's certificate: the certificate of CN=old: x509: certificate has expired`},
		{ssl + `certificateName="no de"`, sslStore, `refused: replicatedLevelDB certificateName="no de": "no de": a host name may contain only`},
		{localPeers + `bind="localhost:7001" plainLinks="true"`, sslStore, `warning: replicatedLevelDB plainLinks="true": it has no effect, because replication uses no certificates`},
		{`peers="ssl://localhost:7001,ssl://localhost:7002" bind="localhost:7001"`, sslStore, `bind="ssl://…" to encrypt replication`},
		{`zkAddress="ssl://localhost:7001"`, sslStore, `zkSecure="true" to encrypt ZooKeeper connections`},
	} {
		if _, report := loadCluster(t, c.attributes, c.context, nil); !strings.Contains(report, c.want) {
			t.Errorf("%s %s\ngot  %s\nwant %s", c.attributes, c.context, report, c.want)
		}
	}
}

// The properties of ZooKeeper's Java client have their usual meaning.
func TestZooKeeperOverTLS(t *testing.T) {
	const zk = `zkAddress="localhost:2281" hostname="localhost"`
	options := func(words ...string) func(*Sources) {
		return func(src *Sources) {
			for _, w := range words {
				src.Options = append(src.Options, "-Dzookeeper."+strings.ReplaceAll(w, "DIR", filepath.Dir(src.File)))
			}
		}
	}
	cfg, report := loadCluster(t, zk+` zkSecure="true"`, sslStore, nil)
	if cfg == nil || cfg.Store.ZK.SSL == nil || cfg.Store.ZK.SSL != cfg.SSL {
		t.Errorf("with the broker's stores: %s", report)
	}
	cfg, report = loadCluster(t, zk, "", options("client.secure=true", "clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
		"ssl.trustStore.location=DIR/trust.pem", "ssl.keyStore.location=DIR/broker.pem", "ssl.keyStore.password=s3cret", "ssl.hostnameVerification=false"))
	if cfg == nil || cfg.Store.ZK.SSL == nil || cfg.SSL != nil || !cfg.Store.ZK.AnyHost || strings.Contains(report, "s3cret") || strings.Contains(report, "clientCnxnSocket") {
		t.Errorf("with stores of its own: %+v\n%s", cfg, report)
	}
	if cfg, report = loadCluster(t, zk+` zkSecure="false"`, "", options("client.secure=true")); cfg == nil || cfg.Store.ZK.SSL != nil ||
		!strings.Contains(report, "ignored: -Dzookeeper.client.secure=true") {
		t.Errorf("zkSecure=false does not take precedence: %s", report)
	}
	if cfg, report = loadCluster(t, zk, "", options("ssl.keyStore.location=/nowhere")); cfg == nil || cfg.Store.ZK.SSL != nil {
		t.Errorf("TLS is enabled without client.secure: %s", report)
	}
	for _, c := range []struct{ option, want string }{
		{"client.secure=perhaps", `refused: -Dzookeeper.client.secure=perhaps: "perhaps" is neither true nor false`},
		{"ssl.keyStore.location=/nowhere", "refused: -Dzookeeper.ssl.keyStore.location: keyStore /nowhere: no such file or directory"},
		{"ssl.keyStore.passwordPath=/nowhere", "no such file or directory"},
		{"ssl.ocsp=true", "refused: -Dzookeeper.ssl.ocsp: it restricts access"},
		{"sasl.client=false", "ignored: -Dzookeeper.sasl.client=false: it applies only to ZooKeeper's Java client"},
	} {
		if _, report := loadCluster(t, zk+` zkSecure="true"`, "", options(c.option)); !strings.Contains(report, c.want) {
			t.Errorf("%s\ngot  %s\nwant %s", c.option, report, c.want)
		}
	}
}

func TestOutgoingTLSPrefersTheJavaTrustStoreToSystemCAs(t *testing.T) {
	const keyOnly, zk = `<sslContext keyStore="file:broker.pem"/>`, `zkAddress="localhost:2281" hostname="localhost" zkSecure="true"`
	trust := func(src *Sources) {
		src.Options = append(src.Options, "-Djavax.net.ssl.trustStore="+filepath.Join(filepath.Dir(src.File), "trust.pem"))
	}
	cfg, report := withStores(t, `<sslContext>`+keyOnly+`</sslContext><networkConnectors><networkConnector uri="static:(ssl://a:1)"/></networkConnectors>`, trust)
	if cfg == nil || filepath.Base(cfg.Networks[0].Stores.TrustStore.Path) != "trust.pem" {
		t.Errorf("the bridge lacks the trust store: %s", report)
	}
	cfg, report = loadCluster(t, zk, "", func(src *Sources) {
		trust(src)
		src.Options = append(src.Options, "-Dzookeeper.ssl.keyStore.location="+filepath.Join(filepath.Dir(src.File), "broker.pem"))
	})
	if cfg == nil || filepath.Base(cfg.Store.ZK.SSL.Settings().TrustStore.Path) != "trust.pem" {
		t.Errorf("ZooKeeper lacks the trust store: %s", report)
	}
	cfg, report = loadCluster(t, zk, sslStore, func(src *Sources) {
		src.Options = []string{"-Dzookeeper.ssl.trustStore.password=x", "-Djavax.net.ssl.trustStore=other.pem"}
	})
	if cfg == nil || filepath.Base(cfg.Store.ZK.SSL.Settings().TrustStore.Path) != "trust.pem" {
		t.Errorf("ZooKeeper lacks the trust store of the context: %s", report)
	}
	cfg, report = loadCluster(t, zk, "", func(src *Sources) { src.Environ = []string{"JAVA_TOOL_OPTIONS=-Djavax.net.ssl.trustStore=a.ts"} })
	if cfg != nil || !strings.Contains(report, "JAVA_TOOL_OPTIONS is not applied") {
		t.Errorf("an unapplied trust store is not refused: %s", report)
	}
	if cfg, report = loadCluster(t, zk, keyOnly, trust); cfg != nil || !strings.Contains(report, "would be verified with the system CAs") {
		t.Errorf("the shared context is not refused: %s", report)
	}
}
