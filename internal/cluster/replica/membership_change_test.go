package replica

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// configured makes the hosts start with a list of peers that names them all, and disables automatic
// replacement.
func (c *cluster) configured(replicas int, name func(*host) string, hosts ...*host) {
	var list []string
	for _, h := range hosts {
		list = append(list, name(h))
	}
	for _, h := range hosts {
		h.tweak = func(cfg *Config) {
			cfg.MemberName, cfg.Replicas, cfg.Names = name(h), replicas, list
			cfg.Limits.Surplus = -1
		}
	}
}

func sameName(h *host) string { return h.name }

func (h *host) restart() {
	h.close()
	h.start()
}

// When a member's name changes, the member table records the new name. If the member later loses its
// disk, it rejoins under that name without waiting for a replacement timeout.
func TestWipedAfterRenaming(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.configured(3, sameName, c.hosts...)
		c.bootstrap()
		c.configured(3, func(h *host) string { return "new-" + h.name }, c.hosts...)
		for _, h := range c.hosts {
			h.restart()
			c.eventually("the restarted node has a leader", func() bool { return h.node.Status().Leader != 0 })
		}
		lost := others(c, c.leader())[0]
		c.eventually("the table has the new name", func() bool {
			s := c.leader().node.Table().Member(uint64(lost.node.Status().ID))
			return s.Name == "new-"+lost.name
		})
		lost.kill(0)
		lost.wipe()
		lost.start()
		c.eventually("the wiped node is a voter again", func() bool { return lost.node.Status().Role == Follower })
		c.converge()
	})
}

// The leader leaves a joint configuration before its followers do. Once it reports no joining and
// no outdated member, the followers can elect a leader without it, even after a power failure.
func TestLeaderLostAfterReplacement(t *testing.T) {
	for name, powerFailure := range map[string]bool{"followers running": false, "power failure": true} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *cluster, l *host) {
				followers := others(c, l)
				for _, h := range followers {
					c.net.Delay(l.name, h.name, 60*time.Millisecond, 60*time.Millisecond) // longer than the polling interval
				}
				lost := followers[0]
				lost.kill(0)
				lost.wipe()
				lost.start()
				c.eventually("the replacement is complete", func() bool {
					st := l.node.Status()
					return c.isVoter(lost) && st.Joining == 0 && !slices.ContainsFunc(st.Peers, func(p PeerStatus) bool { return p.Up && p.Outdated })
				})
				l.kill(0)
				for _, h := range followers {
					if powerFailure {
						h.kill(0)
						h.start()
					}
				}
				if _, err := c.leader().put(c.batch()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// The cluster grows from three to five nodes through a rolling restart, and shrinks to three again.
// No operator command is needed, and the quorum always matches the current number of members.
func TestResize(t *testing.T) {
	inCluster(t, 5, func(t *testing.T, c *cluster) {
		all, three := c.hosts, c.hosts[:3]
		c.hosts, c.size = three, 3
		c.configured(3, sameName, three...)
		c.bootstrap()
		c.configured(5, sameName, all...)
		for _, h := range three {
			h.restart()
			c.eventually("the restarted node has a leader", func() bool { return h.node.Status().Leader != 0 })
			if _, err := c.leader().put(c.batch()); err != nil {
				t.Error(err)
			}
		}
		c.hosts, c.size = all, 5
		for _, h := range three {
			h.node.SetAddresses(c.addresses(h))
		}
		all[3].start()
		all[4].start()
		c.eventually("five members", func() bool { return memberCount(all[4]) == 5 && all[4].node.Status().Role == Follower })
		c.converge()

		c.configured(3, sameName, three...)
		c.hosts = three
		all[3].close()
		all[4].close()
		for _, h := range three {
			h.restart()
			c.eventually("the restarted node has a leader", func() bool { return h.node.Status().Leader != 0 })
		}
		<-time.After(30 * time.Second)
		if n := memberCount(three[0]); n != 5 {
			t.Errorf("%d members after half a minute", n)
		}
		c.eventually("three members", func() bool { return memberCount(three[0]) == 3 })
		three[0].close()
		if _, err := c.leader().put(c.batch()); err != nil {
			t.Errorf("two of three: %v", err)
		}
		c.converge()
	})
}

// A node that is not admitted as a member receives the reason. So does a node that returns after it
// was replaced.
func TestRefusedNodesGetReason(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.size = 3
		spare := c.hosts[3]
		c.hosts = c.hosts[:3]
		c.configured(3, sameName, c.hosts...)
		c.bootstrap()
		c.hosts = append(c.hosts, spare)
		for _, h := range c.hosts[:3] {
			h.node.SetAddresses(c.addresses(h))
		}
		c.configured(3, sameName, spare)
		spare.start()
		c.eventually("the spare node has the reason", func() bool { return strings.Contains(spare.node.Status().Refused, "none is named") })
		if !spare.lines.has("The master refuses to add this node") {
			t.Error("the spare node did not log the refusal")
		}

		old := others(c, c.leader())[0]
		if old == spare {
			old = others(c, c.leader())[1]
		}
		old.close()
		var now []*host
		for _, h := range c.hosts {
			if h != old {
				now = append(now, h)
			}
		}
		c.configured(3, sameName, now...)
		for _, h := range now {
			h.restart()
		}
		c.eventually("the spare node is a member", func() bool { return spare.node.Status().Role == Follower && spare.node.Status().Refused == "" })
		old.start()
		c.eventually("the replaced node has the reason", func() bool { return strings.Contains(old.node.Status().Refused, "was replaced while it was down") })
	})
}

// An operator orders the replacement of a lost member. A spare node replaces it although automatic
// replacement is disabled.
func TestReplacementIsOrdered(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.size = 3
		spare := c.hosts[3]
		c.hosts = c.hosts[:3]
		c.configured(3, sameName, c.hosts...)
		c.bootstrap()
		l := c.leader()
		lost := others(c, l)[0]
		c.hosts = append(c.hosts, spare)
		for _, h := range c.hosts[:3] {
			h.node.SetAddresses(c.addresses(h))
		}
		c.configured(3, sameName, spare)
		spare.start()
		c.eventually("the spare node is refused", func() bool { return spare.node.Status().Refused != "" })
		lost.kill(0)
		c.eventually("the replacement is ordered", func() bool { return c.leader().node.Order(lost.name) == nil })
		c.eventually("the spare node is a voter", func() bool { return spare.node.Status().Role == Follower && spare.node.Status().Refused == "" })
		c.hosts = others(c, lost)
		c.converge()
	})
}

// A replaced node becomes a member again, and restarts from a state that does not list it. It must keep its log,
// which may have the only other copy of confirmed entries.
func TestReadmittedNodeKeepsItsLog(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		back, third := others(c, l)[0], others(c, l)[1]
		back.close()
		original := back.mem
		back.wipe()
		back.start()
		isMember := func() bool { return c.isVoter(back) && l.node.Status().Joining == 0 }
		c.eventually("the member is replaced", isMember)
		c.converge()
		unlisted := back.toy.snapshot()
		back.close()
		back.mem = original
		back.start()
		c.eventually("the original is a member again", isMember)
		c.converge()
		third.close()
		c.confirm(3)
		c.closeAll()
		if err := writeToy(back.mem, "/store", unlisted); err != nil { // the last flush happened during the catch-up
			t.Fatal(err)
		}

		back.start()
		third.start()
		if !back.node.Status().Founded {
			t.Error("the node has given up its identity")
		}
		c.converge()
	})
}
