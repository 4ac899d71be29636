package replica

import (
	"context"
	"errors"
	"testing"
	"time"
)

// [M3] A hand-over loses nothing: what waits meanwhile is refused, what is in
// the log is applied first. Without the drain some end as unknown.
func TestTransfer(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, _ *host) {
		for range 5 {
			l := c.leader()
			for _, h := range c.hosts {
				h.disk.slow.Store(0)
			}
			l.disk.slow.Store(int64(30 * time.Millisecond)) // the slaves have it long before this one has
			outcomes := make(chan error, 300)
			for range 100 {
				b := c.batch()
				l.node.Propose([]byte(b), func(_ any, err error) { c.checker.outcome(b, err); outcomes <- err })
			}
			<-time.After(10 * time.Millisecond)
			to := others(c, l)[c.rng.IntN(2)]
			if err := l.node.Transfer(context.Background(), to.node.Status().ID); err != nil {
				t.Fatal(err)
			}
			if l.node.Status().Role == Leader {
				t.Errorf("%s has handed over, and says that it leads", l.name)
			}
			for range 100 {
				if err := <-outcomes; err != nil && !errors.Is(err, ErrRefused) {
					t.Errorf("outcome at a hand-over: %v", err)
				}
			}
			if got := c.leader(); got != to {
				t.Errorf("%s leads, %s was to", got.name, to.name)
			}
		}
		c.converge()
	})
}

// [M3] Without a successor resigning is stepping down.
func TestResignAlone(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for _, h := range others(c, l) {
			h.node.SetUnfit("test", time.Minute)
		}
		<-time.After(500 * time.Millisecond)
		term := l.node.Status().Term
		if err := l.node.Resign(context.Background()); err != nil {
			t.Fatal(err)
		}
		if st := l.node.Status(); st.Role == Leader && st.Term == term {
			t.Error("still leads")
		}
		if _, err := others(c, l)[0].put("x"); !errors.Is(err, ErrRefused) {
			t.Errorf("put: %v", err)
		}
	})
}

// A slave that has fallen silent takes nothing over: the leader goes on. Chosen, it
// would cost the cluster its leader until the link is given up.
func TestHandOverToSilentSlaves(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		term := l.node.Status().Term
		for _, h := range others(c, l) {
			c.net.Hold(h.name, l.name, true)
		}
		<-time.After(maxPause * 3 / 4)
		if err := l.node.HandOver(context.Background()); !errors.Is(err, ErrNobody) {
			t.Errorf("hand-over: %v", err)
		}
		if err := l.node.Transfer(context.Background(), others(c, l)[0].node.Status().ID); !errors.Is(err, ErrNobody) {
			t.Errorf("hand-over to a silent slave: %v", err)
		}
		if st := l.node.Status(); st.Role != Leader || st.Term != term {
			t.Errorf("%s in term %d, it led in term %d", st.Role, st.Term, term)
		}
	})
}
