package replica

import (
	"strings"
	"testing"
	"time"
)

// A node listens elsewhere after a restart, and the others have its old address in
// their lists. It is a member, so they dial it where it is now.
func TestMovedMember(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		moved := others(c, l)[0]
		moved.close()
		moved.tweak = func(cfg *Config) { cfg.Bind = moved.name + ":2" }
		moved.start()
		c.eventually("it follows again", func() bool { return moved.node.Status().Leader != 0 })
		c.converge()
		c.eventually("the table has its address", func() bool {
			s := c.leader().node.Table().Seat(uint64(moved.node.Status().ID))
			return s.Address == moved.name+":2"
		})
	})
}

// Lists that name the same machines in different words are told by each node, with
// the other node and both lists. Capitals in host names make no difference.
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
				line := "Node " + o.name + " has another list of nodes (peers) than this one: " +
					strings.Join(lists[j], ",") + " there, " + strings.Join(lists[i], ",") + " here"
				if got := h.lines.count(line); got != want {
					t.Errorf("%s tells %d times, want %d: %s", h.name, got, want, line)
				}
			}
		}
	})
}

// A node that was started with another one's configuration is told by both, and so
// are names of the broker that differ.
func TestCopiedConfiguration(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for i, h := range c.hosts {
			h.tweak = func(cfg *Config) {
				cfg.Broker = "orders"
				if i == 2 {
					cfg.Broker, cfg.Seat = "billing", "h1"
				}
			}
		}
		for _, h := range c.hosts {
			h.start()
		}
		<-time.After(time.Second)
		for i, want := range []int{0, 1, 1} {
			if got := c.hosts[i].lines.count("says that it is h1, as this one does"); got != want {
				t.Errorf("h%d tells %d times of a second h1, want %d", i, got, want)
			}
		}
		if !c.hosts[0].lines.has("has brokerName") || !c.hosts[2].lines.has("has brokerName") {
			t.Error("the names of the broker are not compared")
		}
	})
}

// An empty node that others do not list stays outside, and both sides say so.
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
		if !c.hosts[0].lines.has("is not in this node's list") || !outside.lines.has("does not connect to this one") {
			t.Error("nobody tells")
		}
		if up := len(outside.node.up()); up != 0 {
			t.Errorf("%d links to a node that nobody lists", up)
		}
	})
}
