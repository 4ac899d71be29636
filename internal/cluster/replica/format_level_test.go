package replica

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

func TestOutdatedPeerIsRefusedUntilItsUpgrade(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		current := func(cfg *Config) { cfg.Reads, cfg.MinReads = 7, 7 }
		for _, h := range c.hosts {
			h.tweak = current
		}
		c.bootstrap()
		l := c.leader()
		old := others(c, l)[0]
		old.close()
		old.tweak = func(cfg *Config) { cfg.Reads = 6 }
		old.start()
		c.eventually("the old node logs the upgrade step", func() bool { return old.lines.has(link.UpgradeStep) })
		if _, err := l.put(c.batch()); err != nil {
			t.Fatalf("the other nodes have no quorum: %v", err)
		}
		<-time.After(10 * time.Second)
		if n := l.lines.count("Refusing a node that runs too old a release: " + link.UpgradeStep); n != 1 {
			t.Errorf("the master has logged the refusal %d times, want 1", n)
		}
		st := old.node.Status()
		if st.Leader != 0 || slices.ContainsFunc(st.Peers, func(p PeerStatus) bool { return p.Up }) {
			t.Errorf("the old node is connected: %+v", st)
		}
		if reason := l.node.mesh.Refusals()[old.node.address]; !strings.Contains(reason, link.UpgradeStep) {
			t.Errorf("the master gives the reason %q", reason)
		}

		old.close()
		old.tweak = current
		old.start()
		c.converge()
	})
}

// A node without a key is refused at every attempt, but logged once. It keeps an empty node from founding a cluster.
func TestKeylessPeerIsRefused(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		h := c.hosts[0]
		h.start()
		old := link.Hello{ID: 7, Cluster: [16]byte{1}, MemberName: "old", Address: "old:1"}
		for range 3 {
			if err := (*handler)(h.node).Admit(old); !errors.Is(err, link.ErrProtocol) || !strings.Contains(err.Error(), link.UpgradeStep) {
				t.Errorf("the verdict is %v", err)
			}
		}
		if n := h.lines.count("Refusing a node that runs too old a release: " + link.UpgradeStep); n != 1 {
			t.Errorf("the node has logged the refusal %d times, want 1", n)
		}
		if peers := h.node.Status().Peers; len(peers) != 1 || !peers[0].Founded || peers[0].Up {
			t.Errorf("the empty node knows the peers %+v", peers)
		}
	})
}
