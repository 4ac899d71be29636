package replica

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// A member restarts on a different port while the other nodes still list its old address. They dial
// the address that it advertises.
func TestMovedMember(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		moved := others(c, l)[0]
		moved.close()
		moved.tweak = func(cfg *Config) { cfg.Bind = moved.name + ":2" }
		moved.start()
		c.eventually("the moved node follows the leader", func() bool { return moved.node.Status().Leader != 0 })
		c.converge()
		c.eventually("the table has the new address", func() bool {
			s := c.leader().node.Table().Member(uint64(moved.node.Status().ID))
			return s.Address == moved.name+":2"
		})
	})
}

// If the lists of peers name the same machines differently, each node logs the other node and both
// lists. Host names are compared without regard to case.
func TestListsDiffer(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		lists := [][]string{{"h0", "h1", "h2"}, {"H2", "h0", "h1"}, {"h0", "localhost", "h2"}}
		for i, h := range c.hosts {
			h.tweak = func(cfg *Config) { cfg.Names = lists[i] }
		}
		c.bootstrap()
		<-time.After(time.Second)
		for i, h := range c.hosts {
			for j, o := range c.hosts {
				if i == j {
					continue
				}
				want := 0
				if i == 2 || j == 2 {
					want = 1
				}
				line := "Node " + o.name + " has a different list of peers: it has " +
					strings.Join(lists[j], ",") + ", and this node has " + strings.Join(lists[i], ",") + ". Use"
				if got := h.lines.count(line); got != want {
					t.Errorf("%s logged %d times, want %d: %s", h.name, got, want, line)
				}
			}
		}
	})
}

// If a node is started with another node's configuration, both log a warning. Different broker
// names are logged too.
func TestCopiedConfiguration(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for i, h := range c.hosts {
			h.tweak = func(cfg *Config) {
				cfg.Broker = "orders"
				if i == 2 {
					cfg.Broker, cfg.MemberName = "billing", "h1"
				}
			}
		}
		for _, h := range c.hosts {
			h.start()
		}
		<-time.After(time.Second)
		for i, want := range []int{0, 1, 1} {
			if got := c.hosts[i].lines.count("has the same name as this node, h1"); got != want {
				t.Errorf("h%d logged the duplicate name h1 %d times, want %d", i, got, want)
			}
		}
		if !c.hosts[0].lines.has("has brokerName") || !c.hosts[2].lines.has("has brokerName") {
			t.Error("the different broker names were not logged")
		}
	})
}

// An empty node that the others do not list cannot join, and both sides log why.
func TestUnlistedNode(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		outside := c.hosts[2]
		for _, h := range c.hosts {
			h.start()
		}
		for _, h := range c.hosts[:2] {
			h.node.SetAddresses([]string{"h0:1", "h1:1"})
		}
		<-time.After(10 * time.Second)
		if !c.hosts[0].lines.has("is not in this node's list") || !outside.lines.has("does not connect back") {
			t.Error("the warning is missing on at least one side")
		}
		if up := len(outside.node.up()); up != 0 {
			t.Errorf("%d links to an unlisted node", up)
		}
	})
}

// An empty node reports a member that it does not dial, for as long as that member is connected.
func TestEmptyNodeSeesInboundMember(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		rest := others(c, l)
		rest[0].close()
		empty := rest[1]
		empty.close()
		empty.wipe()
		empty.start()
		empty.node.SetAddresses(nil)
		seen := func() bool {
			return slices.ContainsFunc(empty.node.Status().Peers, func(p PeerStatus) bool { return p.Founded && !p.Up && p.Heard == 0 })
		}
		c.eventually("the empty node reports the survivor", seen)
		l.close()
		c.eventually("the stopped survivor no longer counts", func() bool { return !seen() })
	})
}
