package replica

import (
	"strings"
	"testing"
	"time"
)

// configured has hosts started with a list of them from now on, and without patience
// for a holder that is away.
func (c *cluster) configured(replicas int, name func(*host) string, hosts ...*host) {
	var list []string
	for _, h := range hosts {
		list = append(list, name(h))
	}
	for _, h := range hosts {
		h.tweak = func(cfg *Config) {
			cfg.Seat, cfg.Replicas, cfg.Names = name(h), replicas, list
			cfg.Limits.Surplus = -1
		}
	}
}

func sameName(h *host) string { return h.name }

func (h *host) restart() {
	h.close()
	h.start()
}

// Seats follow their holders to new names, so that one that loses its disk later
// comes back to its own, without waiting for anybody's patience.
func TestWipedAfterRenaming(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.configured(3, sameName, c.hosts...)
		c.bootstrap()
		c.configured(3, func(h *host) string { return "new-" + h.name }, c.hosts...)
		for _, h := range c.hosts {
			h.restart()
			c.eventually("it is back", func() bool { return h.node.Status().Leader != 0 })
		}
		lost := others(c, c.leader())[0]
		c.eventually("the seat has the new name", func() bool {
			s := c.leader().node.Table().Seat(uint64(lost.node.Status().ID))
			return s.Name == "new-"+lost.name
		})
		lost.kill(0)
		lost.wipe()
		lost.start()
		c.eventually("it has its seat", func() bool { return lost.node.Status().Role == Follower })
		c.converge()
	})
}

// Three become five, one node after the other being told, and three again. Nobody
// waits for a person, and at each moment as many confirm as there are seats for.
func TestResize(t *testing.T) {
	inCluster(t, 5, func(t *testing.T, c *cluster) {
		all, three := c.hosts, c.hosts[:3]
		c.hosts, c.seats = three, 3
		c.configured(3, sameName, three...)
		c.bootstrap()
		c.configured(5, sameName, all...)
		for _, h := range three {
			h.restart()
			c.eventually("it is back", func() bool { return h.node.Status().Leader != 0 })
			if _, err := c.leader().put(c.batch()); err != nil {
				t.Error(err)
			}
		}
		c.hosts, c.seats = all, 5
		for _, h := range three {
			h.node.SetAddresses(c.addresses(h))
		}
		all[3].start()
		all[4].start()
		c.eventually("five seats", func() bool { return seatsOf(all[4]) == 5 && all[4].node.Status().Role == Follower })
		c.converge()

		c.configured(3, sameName, three...)
		c.hosts = three
		all[3].close()
		all[4].close()
		for _, h := range three {
			h.restart()
			c.eventually("it is back", func() bool { return h.node.Status().Leader != 0 })
		}
		<-time.After(30 * time.Second)
		if n := seatsOf(three[0]); n != 5 {
			t.Errorf("%d seats after half a minute", n)
		}
		c.eventually("three seats", func() bool { return seatsOf(three[0]) == 3 })
		three[0].close()
		if _, err := c.leader().put(c.batch()); err != nil {
			t.Errorf("two of three: %v", err)
		}
		c.converge()
	})
}

// A node that is given no seat hears why, and so does one that comes back to find
// its own taken.
func TestRefusedNodesGetReason(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.seats = 3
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
		c.eventually("it hears why", func() bool { return strings.Contains(spare.node.Status().Refused, "none is called") })
		if !spare.lines.has("The master does not take this node in") {
			t.Error("its log does not tell")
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
		c.eventually("the spare node has the seat", func() bool { return spare.node.Status().Role == Follower && spare.node.Status().Refused == "" })
		old.start()
		c.eventually("the old one hears why", func() bool { return strings.Contains(old.node.Status().Refused, "has been given") })
	})
}

// A person gives up the seat of a node that is lost. A spare one takes it, though nobody's
// patience is over, and a holder that is only restarted keeps its own.
func TestSeatIsReleased(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.seats = 3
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
		c.eventually("it has no place", func() bool { return spare.node.Status().Refused != "" })
		lost.kill(0)
		c.eventually("the seat is given up", func() bool { return c.leader().node.Order(lost.name) == nil })
		c.eventually("the spare node has it", func() bool { return spare.node.Status().Role == Follower && spare.node.Status().Refused == "" })
		c.hosts = others(c, lost)
		c.converge()
	})
}
