package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestElectReplicateFailOver(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, first *host) {
		for range 50 {
			if v, err := first.put(c.batch()); err != nil || v != 1 {
				t.Fatalf("put: %v, %v", v, err)
			}
		}
		first.kill(0)
		second := c.leader()
		if second == first {
			t.Fatal("a dead node leads")
		}
		if _, err := second.put(c.batch(), c.batch(), c.batch()); err != nil {
			t.Fatal(err)
		}
		first.start()
		c.converge()
	})
}

func TestRefusedWithoutLeadership(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for _, h := range others(c, l) {
			if _, err := h.put(c.batch()); !errors.Is(err, ErrRefused) {
				t.Errorf("a follower's proposal ends with %v", err)
			}
		}
	})
}

// [M1] A node that cannot win an election does not disrupt the cluster. Without PreVote, its higher
// term would depose the leader when it reconnects.
func TestReturnOfTheIsolated(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		lone := others(c, old)[0]
		for _, h := range others(c, lone) {
			c.net.Cut(lone.name, h.name, true)
		}
		<-time.After(10 * time.Second)
		term := old.node.Status().Term
		for _, h := range others(c, lone) {
			c.net.Cut(lone.name, h.name, false)
		}
		<-time.After(5 * time.Second)
		if st := old.node.Status(); st.Role != Leader || st.Term != term {
			t.Errorf("deposed by a node that came back: %v in term %d, was %d", st.Role, st.Term, term)
		}
	})
}

// A restarted node wins its election although reading the unapplied log takes longer than the
// driver waits between campaigns.
func TestElectionDuringSlowReplay(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		c.bootstrap()
		h := c.leader()
		for range 4 {
			if _, err := h.put(c.batch() + strings.Repeat(".", maxRead*3/4)); err != nil {
				t.Fatal(err)
			}
		}
		h.close()
		var slow atomic.Bool
		defer slow.Store(false)
		h.tweak = func(cfg *Config) {
			cfg.FS = h.mem.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileReadAt && slow.Load() {
					<-time.After(time.Second)
				}
				return nil
			}))
		}
		h.start()
		slow.Store(true)
		c.leader()
	})
}
