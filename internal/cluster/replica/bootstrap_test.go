package replica

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// [M6] The node that distributes the bootstrap record stops halfway. All nodes still join, through
// resendBootstrap or through a snapshot.
func TestBootstrapIsCompleted(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for _, h := range c.hosts {
			h.start()
		}
		if err := c.hosts[0].node.Found(c.table(c.hosts...)); err != nil {
			t.Fatal(err)
		}
		c.leader()
		c.eventually("all nodes belong to the cluster", func() bool {
			for _, h := range c.hosts {
				if !h.node.Status().Founded {
					return false
				}
			}
			return true
		})
		c.converge()
	})
}

// [M6] Nodes that bootstrap different clusters at the same time disconnect from each other.
// Otherwise they would work together only until the next restart, and could never serve clients
// after it.
func TestConflictingBootstraps(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for _, h := range c.hosts {
			h.start()
		}
		c.eventually("links", func() bool { return len(c.hosts[0].node.up()) == 2 && len(c.hosts[1].node.up()) == 2 })
		table, err := membership.Decode(c.table(c.hosts...))
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for i, h := range c.hosts {
			table.Cluster[0] = byte(i)
			own := table.Append(nil)
			wg.Go(func() { _ = h.node.Found(own) })
		}
		wg.Wait()
		c.eventually("no links", func() bool {
			return len(c.hosts[0].node.up())+len(c.hosts[1].node.up())+len(c.hosts[2].node.up()) == 0
		})
		for _, h := range c.hosts {
			if st := h.node.Status(); st.Role == Leader || !h.lines.has("belongs to cluster") {
				t.Errorf("%s: %+v", h.name, st)
			}
		}
	})
}

// [M6] The bootstrap record reaches an initial member that is already installing the master's
// snapshot. The snapshot is kept.
func TestLateBootstrapRecord(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for _, h := range c.hosts {
			h.start()
		}
		late := c.hosts[2]
		table := c.table(c.hosts...)
		for _, h := range c.hosts[:2] {
			c.net.Cut(h.name, late.name, true)
			if err := h.node.Found(table); err != nil {
				t.Fatal(err)
			}
			if err := h.node.do(func(l *loop) error { l.record = nil; return nil }); err != nil { // disables resendBootstrap
				t.Fatal(err)
			}
		}
		for range 50 {
			if _, err := c.leader().put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		late.disk.slow.Store(int64(300 * time.Millisecond))
		for _, h := range c.hosts[:2] {
			c.net.Cut(h.name, late.name, false)
		}
		c.eventually("a snapshot is being installed", func() (yes bool) {
			_ = late.node.do(func(l *loop) error { yes = l.installing && l.table == nil; return nil })
			return yes
		})
		if err := late.node.Found(table); !errors.Is(err, ErrFounded) {
			t.Errorf("bootstrap: %v", err)
		}
		c.eventually("a member", func() bool { return late.node.Status().Role == Follower })
		c.converge()
	})
}

// [M6] A power cut at any point of a bootstrap leaves the node either empty or bootstrapped.
func TestBootstrapIsAtomic(t *testing.T) {
	for step := range 12 {
		inCluster(t, 1, func(t *testing.T, c *cluster) {
			h := c.hosts[0]
			h.start()
			table := c.table(h)
			id := h.node.Status().ID
			h.disk.failAfter(step)
			_ = h.node.Found(table)
			h.kill(0)
			if _, err := VerifyLog(h.mem, "/node"); err != nil {
				t.Errorf("step %d: %v", step, err)
			}
			h.start()
			st := h.node.Status()
			if st.ID != id {
				t.Fatalf("step %d: the node took a new identity: %+v", step, st)
			}
			if err := h.node.Found(table); err != nil {
				t.Fatalf("step %d: %v", step, err)
			}
			if _, err := c.leader().put(c.batch()); err != nil {
				t.Error(err)
			}
		})
	}
}
