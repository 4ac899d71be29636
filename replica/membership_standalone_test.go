package replica

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/quorate/quorate/replica/seat"
)

// alone runs a host as a node alone, lets it confirm some batches, and stops it.
func (c *cluster) runStandalone(h *host) {
	c.t.Helper()
	seats := c.seats
	c.seats = 1
	h.start()
	table := &seat.Table{Replicas: 1, Version: 1, Seats: []seat.Seat{{Name: h.name, ID: uint64(h.node.Status().ID)}}}
	binary.LittleEndian.PutUint64(table.Cluster[:], c.rng.Uint64())
	if err := h.node.FoundAll(table.Append(nil)); err != nil {
		c.t.Fatal(err)
	}
	c.eventually("it leads alone", func() bool { return h.node.Leased() })
	for range 50 {
		if _, err := h.put(c.batch()); err != nil {
			c.t.Fatal(err)
		}
	}
	h.close()
	c.seats = seats
}

// seatsOf returns how many seats the cluster has, as a host knows.
func seatsOf(h *host) int {
	if t := h.node.Status().Table; t != nil {
		return t.Replicas
	}
	return 0
}

// A node that ran alone becomes the first of three, with what it confirmed. It does
// not serve before the others are there, and they hold everything when they are
// counted: the first one's disk is lost right after.
func TestGrowFromOne(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		first := c.hosts[0]
		c.runStandalone(first)
		first.start()
		c.hosts[1].start()
		<-time.After(10 * time.Second)
		if st := first.node.Status(); !st.Alone || st.Resizing == "" || len(st.Learners) > 0 {
			t.Errorf("with one of two others: %+v", st)
		}
		c.hosts[2].start()
		c.eventually("it may serve", func() bool { return !first.node.Status().Alone && first.node.Leased() })
		if seatsOf(first) == 1 { // what is put now is on one disk, and told so
			if _, err := first.put(c.batch()); err != nil {
				t.Error(err)
			}
		}
		c.eventually("three seats", func() bool { return seatsOf(first) == 3 && first.node.Status().Joining == 0 })
		first.kill(0)
		first.wipe()
		c.leader()
		c.converge()
		first.start()
		c.eventually("it is back", func() bool { return first.node.Status().Role == Follower && seatsOf(first) == 3 })
		c.converge()
	})
}

// Growing is taken up again after a crash at any time, and the first node serves
// at once: it is decided whose history goes on.
func TestGrowFromOneAfterCrashes(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		first := c.hosts[0]
		c.runStandalone(first)
		for _, h := range c.hosts {
			h.start()
		}
		c.eventually("it feeds somebody", func() bool { return len(first.node.Status().Learners) > 0 })
		for _, h := range c.hosts {
			h.kill(c.rng.IntN(101))
		}
		first.start()
		c.eventually("it serves alone", func() bool { return first.node.Leased() && !first.node.Status().Alone })
		for _, h := range c.hosts[1:] {
			h.start()
		}
		c.eventually("three seats", func() bool { return seatsOf(first) == 3 && first.node.Status().Joining == 0 })
		c.converge()
	})
}

// Nodes that all ran alone do not become a cluster, and none of them serves, until
// a person has emptied all but one.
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
		c.eventually("three seats", func() bool { return seatsOf(kept) == 3 && !kept.node.Status().Alone })
		c.converge()
	})
}
