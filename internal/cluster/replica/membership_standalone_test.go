package replica

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// runStandalone runs a host as a single-node cluster, confirms some batches, and stops it.
func (c *cluster) runStandalone(h *host) {
	c.t.Helper()
	size := c.size
	c.size = 1
	h.start()
	table := &membership.Table{Replicas: 1, Version: 1, Members: []membership.Member{{Name: h.name, ID: uint64(h.node.Status().ID)}}}
	binary.LittleEndian.PutUint64(table.Cluster[:], c.rng.Uint64())
	if err := h.node.FoundAll(table.Append(nil)); err != nil {
		c.t.Fatal(err)
	}
	c.eventually("the standalone node leads", func() bool { return h.node.Leased() })
	for range 50 {
		if _, err := h.put(c.batch()); err != nil {
			c.t.Fatal(err)
		}
	}
	h.close()
	c.size = size
}

// memberCount returns the number of members in a host's table.
func memberCount(h *host) int {
	if t := h.node.Status().Table; t != nil {
		return t.Replicas
	}
	return 0
}

// A standalone node becomes the first member of a cluster of three and keeps its confirmed data. It
// does not serve until the other nodes are up. The other nodes have all the data once they are
// voters. The test checks this by wiping the first node's disk right afterwards.
func TestGrowFromOne(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		first := c.hosts[0]
		c.runStandalone(first)
		first.start()
		c.hosts[1].start()
		<-time.After(10 * time.Second)
		if st := first.node.Status(); !st.Alone || st.Resizing == "" || len(st.Learners) > 0 {
			t.Errorf("with only one of the two other nodes up: %+v", st)
		}
		c.hosts[2].start()
		c.eventually("the first node serves", func() bool { return !first.node.Status().Alone && first.node.Leased() })
		if memberCount(first) == 1 { // the table still has one member, so this batch is confirmed on one disk only
			if _, err := first.put(c.batch()); err != nil {
				t.Error(err)
			}
		}
		c.eventually("three members", func() bool { return memberCount(first) == 3 && first.node.Status().Joining == 0 })
		first.kill(0)
		first.wipe()
		c.leader()
		c.converge()
		first.start()
		c.eventually("the wiped node is a voter again", func() bool { return first.node.Status().Role == Follower && memberCount(first) == 3 })
		c.converge()
	})
}

// Growth from one node to three resumes after a crash at any point. After the restart the first
// node serves at once, because the decision to build the cluster on its store is already durable.
func TestGrowFromOneAfterCrashes(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		first := c.hosts[0]
		c.runStandalone(first)
		for _, h := range c.hosts {
			h.start()
		}
		c.eventually("the first node has a learner", func() bool { return len(first.node.Status().Learners) > 0 })
		for _, h := range c.hosts {
			h.kill(c.rng.IntN(101))
		}
		first.start()
		c.eventually("the first node serves alone", func() bool { return first.node.Leased() && !first.node.Status().Alone })
		for _, h := range c.hosts[1:] {
			h.start()
		}
		c.eventually("three members", func() bool { return memberCount(first) == 3 && first.node.Status().Joining == 0 })
		c.converge()
	})
}

// Nodes that all ran standalone do not form a cluster, and none of them serves until an operator
// has emptied all but one.
func TestThreeHistories(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		kept := c.hosts[1]
		for _, h := range c.hosts {
			if h != kept {
				h.ownChecker = newChecker()
			}
			c.runStandalone(h)
		}
		for _, h := range c.hosts {
			h.start()
		}
		<-time.After(30 * time.Second)
		for _, h := range c.hosts {
			if st := h.node.Status(); !st.Alone || len(st.Strangers) != 2 || len(st.Learners) > 0 {
				t.Errorf("%s: %+v", h.name, st)
			}
		}
		for _, h := range others(c, kept) {
			h.close()
			h.wipe()
			h.ownChecker = nil
			h.start()
		}
		c.eventually("three members", func() bool { return memberCount(kept) == 3 && !kept.node.Status().Alone })
		c.converge()
	})
}
