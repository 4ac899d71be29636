package zookeeper

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
	testzk "github.com/quorate/quorate/internal/testkit/zookeeper"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/sslcontext"
	"github.com/quorate/quorate/tcp"
)

// TestHangingServers: three that accept connections and say nothing leave time for the next one in each attempt,
// which begins with the first.
func TestHangingServers(t *testing.T) {
	if all := connectTimeout + tcp.LookupTime; 3*handshakeTime >= all {
		t.Errorf("they take %v of %v", 3*handshakeTime, all)
	}
}

// TestSecurePort: nodes meet at a real server over TLS. One whose certificates are wrong says why,
// and its election goes on by the links.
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
		"who does not trust the server":  {endErr(t, root.Issue(t, "node"), other), "the certificate of CN=zk1: x509: certificate signed by unknown authority"},
		"whom the server does not trust": {endErr(t, other.Issue(t, "node"), root), "it refuses this node's certificate"},
		"who has no certificate":         {endErr(t, nil, root), "it refuses this node's certificate"},
		"who takes a port without TLS":   {func(c *Config) { endErr(t, nil, root)(c); c.Addresses = e.Addrs() }, "it does not speak TLS"},
		"who has no TLS":                 {func(c *Config) { c.Addresses = e.SecureAddrs() }, "it closes the connection without an answer"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := start(t, testEnsemble{e, "/" + strings.ReplaceAll(name, " ", "-")}, 1, c.change)
			await(t, c.want, waitTimeout, func() bool { return strings.Contains(g.Trouble(), c.want) })
			connect(g.r, newFakeReplica(2))
			g.r.set(func(st *replica.Status) {
				st.Founded, st.Empty, st.Role, st.Table, st.Term = true, false, replica.Follower, threeSeats(), 1
			})
			await(t, "it stands", waitTimeout, func() bool { n, _, _ := g.r.calls(); return n > 0 })
		})
	}
}
