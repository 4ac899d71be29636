package zookeeper

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/security/sslcontext"
	"github.com/quorate/quorate/internal/testkit/ca"
	testzk "github.com/quorate/quorate/internal/testkit/zookeeper"
)

// TestHangingServers checks that the connect timeout leaves time to reach a fourth ZooKeeper server
// after three servers have accepted the connection and never responded. A retry would not help,
// because every attempt starts with the first server.
func TestHangingServers(t *testing.T) {
	if all := connectTimeout + tcp.LookupTime; 3*handshakeTime >= all {
		t.Errorf("three handshakes take %v of %v", 3*handshakeTime, all)
	}
}

// TestSecurePort connects nodes to a real server over TLS. A node with wrong certificates reports
// the reason and runs its election without ZooKeeper.
func TestSecurePort(t *testing.T) {
	t.Parallel()
	root, other := ca.New(t, "root"), ca.New(t, "other")
	e := testzk.New(t, testzk.Options{Servers: 1, Root: root})
	endErr := func(t *testing.T, own, trust *ca.Pair) func(*Config) {
		dir := t.TempDir()
		s := sslcontext.Settings{TrustStore: sslcontext.File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(trust.Cert))}}
		if own != nil {
			s.KeyStore.Path = ca.File(t, dir, "own.pem", own.PEM(t))
		}
		context, err := sslcontext.Open(s)
		if err != nil {
			t.Fatal(err)
		}
		return func(c *Config) { c.TLS, c.Addresses = context.Client(), e.SecureAddrs() }
	}
	t.Run("all nodes", func(t *testing.T) {
		t.Parallel()
		startCluster(t, testEnsemble{e, "/all"}, endErr(t, root.Issue(t, "node"), root))
	})
	for name, c := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"node does not trust the server": {endErr(t, root.Issue(t, "node"), other), "the certificate of CN=zk1: x509: certificate signed by unknown authority"},
		"server does not trust the node": {endErr(t, other.Issue(t, "node"), root), "the server rejected this node's certificate"},
		"node has no certificate":        {endErr(t, nil, root), "the server rejected this node's certificate"},
		"TLS to a plaintext port":        {func(c *Config) { endErr(t, nil, root)(c); c.Addresses = e.Addrs() }, "the port does not use TLS"},
		"plaintext to a TLS port":        {func(c *Config) { c.Addresses = e.SecureAddrs() }, "the server closed the connection without a response"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := start(t, testEnsemble{e, "/" + strings.ReplaceAll(name, " ", "-")}, 1, c.change)
			await(t, c.want, waitTimeout, func() bool { return strings.Contains(g.Trouble(), c.want) })
			connect(g.r, newFakeReplica(2))
			g.r.set(func(st *replica.Status) {
				st.Founded, st.Empty, st.Role, st.Table, st.Term = true, false, replica.Follower, threeMembers(), 1
			})
			await(t, "the node starts an election", waitTimeout, func() bool { n, _, _ := g.r.calls(); return n > 0 })
		})
	}
}
