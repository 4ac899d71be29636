package replica

import (
	"errors"
	"testing"
	"time"
)

// [M13] A leader whose flush hangs gives up leadership after 2 s and fails after 10 s. Without the
// watchdog it would remain leader and never confirm anything.
func TestDiskHangs(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		if _, err := old.put(c.batch()); err != nil {
			t.Fatal(err)
		}
		old.disk.mode.Store(diskHangs)
		b := c.batch()
		ended := make(chan error, 1)
		old.node.Propose([]byte(b), func(_ any, err error) { c.checker.outcome(b, err); ended <- err })
		begin := time.Now()
		c.eventually("another node leads", func() bool {
			for _, h := range others(c, old) {
				if h.node.Leased() {
					return true
				}
			}
			return false
		})
		if d := time.Since(begin); d > 5*time.Second {
			t.Errorf("took %v", d)
		}
		if err := <-ended; err == nil {
			t.Error("a batch was confirmed that is not on the master's disk")
		}
		if old.node.Status().Unfit == "" {
			t.Error("the node is still eligible for election")
		}
		if _, err := c.leader().put(c.batch()); err != nil {
			t.Error(err)
		}
		c.eventually("failed", func() bool { return old.node.Status().Failed != nil })
		old.stop() // Run must return although the disk still hangs
		c.eventually("Run returns", func() bool {
			select {
			case <-old.done:
				return true
			default:
				return false
			}
		})
		old.kill(0)
		old.start()
		c.converge()
	})
}

// [M13, S11] After a failed flush, a node leaves raft, keeps running and refuses proposals. A
// retried flush could succeed although the kernel has dropped the dirty pages.
func TestDiskFails(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		old.disk.mode.Store(diskFails)
		if _, err := old.put(c.batch()); !errors.Is(err, ErrUnknown) {
			t.Errorf("put on a failing disk: %v", err)
		}
		old.disk.mode.Store(diskGood)
		if st := old.node.Status(); st.Failed == nil || st.Role == Leader {
			t.Errorf("not failed: %+v", st)
		}
		if _, err := old.put(c.batch()); !errors.Is(err, ErrRefused) {
			t.Errorf("put on a failed node: %v", err)
		}
		if _, err := c.leader().put(c.batch()); err != nil {
			t.Error(err)
		}
		select {
		case <-old.done:
			t.Error("Run has ended")
		default:
		}
		old.kill(0)
		old.start()
		c.converge()
	})
}

// [M14] Everything that was confirmed survives a power cut of all nodes.
func TestAllLosePower(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, _ *host) {
		for range 5 {
			l := c.leader()
			for range 30 {
				if _, err := l.put(c.batch()); err != nil {
					t.Fatal(err)
				}
			}
			for _, h := range c.hosts {
				h.kill(c.rng.IntN(101))
			}
			for _, h := range c.hosts {
				h.start()
			}
		}
		c.converge()
	})
}
