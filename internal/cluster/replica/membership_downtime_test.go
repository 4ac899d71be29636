package replica

import (
	"testing"
	"time"
)

// One member has been down for a long time, and the other nodes are restarted one by one. The nodes
// report that member's downtime to each other, so a spare node can replace the member without
// waiting for the full replacement timeout again.
func TestDowntimeSurvivesRestarts(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.size = 3
		spare, lost := c.hosts[3], c.hosts[2]
		for _, h := range c.hosts {
			h.tweak = func(cfg *Config) { cfg.Limits.Surplus = 40 * time.Second }
		}
		c.hosts = c.hosts[:3]
		c.bootstrap()
		lost.close()
		<-time.After(20 * time.Second)
		c.hosts = []*host{c.hosts[0], c.hosts[1], spare}
		for _, h := range c.hosts[:2] {
			h.restart()
			c.eventually("the restarted node has a leader", func() bool { return h.node.Status().Leader != 0 })
			<-time.After(2 * time.Second)
		}
		spare.start()
		<-time.After(5 * time.Second)
		if st := spare.node.Status(); st.Founded {
			t.Errorf("the spare node became a member too early: %+v", st)
		}
		// The wait ends before a timeout that began with the restarts.
		c.within(25*time.Second, "the spare node is a voter", func() bool { return spare.node.Status().Role == Follower })
		c.converge()
	})
}
