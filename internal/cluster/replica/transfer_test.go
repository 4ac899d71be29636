package replica

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
)

// [M3] A leadership transfer loses nothing. The leader first applies the entries that are already
// in its log, and refuses the proposals that are still waiting. Without this step, some proposals
// would end with ErrUnknown.
func TestTransfer(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, _ *host) {
		for range 5 {
			l := c.leader()
			for _, h := range c.hosts {
				h.disk.slow.Store(0)
			}
			l.disk.slow.Store(int64(30 * time.Millisecond)) // the slaves flush long before the leader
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
				t.Errorf("%s still reports that it leads after the transfer", l.name)
			}
			for _, p := range l.node.Status().Peers {
				if p.Match != 0 || p.Behind || p.Late != 0 {
					t.Errorf("%s still reports the progress of a slave: %+v", l.name, p)
				}
			}
			for range 100 {
				if err := <-outcomes; err != nil && !errors.Is(err, ErrRefused) {
					t.Errorf("outcome during a leadership transfer: %v", err)
				}
			}
			if got := c.leader(); got != to {
				t.Errorf("%s leads, want %s", got.name, to.name)
			}
		}
		c.converge()
	})
}

// [M3] If no slave can take over, Resign steps down.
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

// A slave that was slow takes over if the only other slave is ineligible for another reason.
func TestHandOverToRecentlySlowSlave(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		slaves := others(c, l)
		slaves[0].node.SetUnfit("a port is in use", time.Minute)
		slaves[0].node.SetUnfit(wording.SlowDisk, time.Minute)
		slaves[1].node.SetUnfit("a port is in use", time.Minute)
		<-time.After(500 * time.Millisecond)
		if err := l.node.CanTransfer(0); !errors.Is(err, ErrNobody) {
			t.Fatalf("a slow write has made a slave eligible: %v", err)
		}
		slaves[1].node.SetUnfit("", 0)
		slaves[1].node.SetUnfit(wording.SlowDisk, time.Minute)
		<-time.After(500 * time.Millisecond)
		if err := l.node.HandOver(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := c.leader(); got != slaves[1] {
			t.Errorf("%s leads, want %s", got.name, slaves[1].name)
		}
	})
}

// The leader does not transfer leadership to a silent slave. Such a transfer would leave the
// cluster without a leader until the connection times out.
func TestHandOverToSilentSlaves(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		term := l.node.Status().Term
		for _, h := range others(c, l) {
			c.net.Hold(h.name, l.name, true)
		}
		<-time.After(maxPause * 3 / 4)
		if err := l.node.HandOver(context.Background()); !errors.Is(err, ErrNobody) {
			t.Errorf("HandOver: %v", err)
		}
		if err := l.node.Transfer(context.Background(), others(c, l)[0].node.Status().ID); !errors.Is(err, ErrNobody) {
			t.Errorf("Transfer to a silent slave: %v", err)
		}
		if st := l.node.Status(); st.Role != Leader || st.Term != term {
			t.Errorf("%s in term %d, want leader in term %d", st.Role, st.Term, term)
		}
	})
}
