package replica

import (
	"testing"
	"time"
)

// A holder of a seat has been away for long when the other nodes are restarted one
// after the other. They tell each other, so that a spare node does not wait as long
// once more.
func TestDowntimeSurvivesRestarts(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.seats = 3
		spare, lost := c.hosts[3], c.hosts[2]
		for _, h := range c.hosts {
			h.tweak = func(cfg *Config) { cfg.Limits.Surplus = 2 * time.Minute }
		}
		c.hosts = c.hosts[:3]
		c.bootstrap()
		lost.close()
		<-time.After(100 * time.Second)
		c.hosts = []*host{c.hosts[0], c.hosts[1], spare}
		for _, h := range c.hosts[:2] {
			h.restart()
			c.eventually("it is back", func() bool { return h.node.Status().Leader != 0 })
			<-time.After(2 * time.Second)
		}
		spare.start()
		<-time.After(5 * time.Second)
		if st := spare.node.Status(); st.Founded {
			t.Errorf("the spare node has a seat before its time: %+v", st)
		}
		c.eventually("it has one", func() bool { return spare.node.Status().Role == Follower })
		c.converge()
	})
}
