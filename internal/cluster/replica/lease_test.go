package replica

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// [M8] An isolated leader stops serving before another node can start serving. If old lease probes
// did not expire, the leader would keep its lease until raft's next CheckQuorum, for up to two
// seconds.
func TestLeaseEndsInSilence(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		for _, h := range others(c, old) {
			c.net.Cut(old.name, h.name, true)
		}
		begin := time.Now()
		c.eventually("the old lease ends", func() bool { return !old.node.Leased() })
		if d := time.Since(begin); d > leaseDuration+100*time.Millisecond {
			t.Errorf("leased for %v after the last answer", d)
		}
		if old.node.LeaseLapsed() {
			t.Error("a short gap is reported as a lapse")
		}
		<-time.After(leaseDuration)
		if !old.node.LeaseLapsed() {
			t.Error("the lease has ended, but is not reported as lapsed")
		}
		if next := c.leader(); next == old {
			t.Error("the isolated leader serves again")
		}
	})
}

// [M8] When a leader loses its connections to a majority, its lease ends immediately, and it steps
// down in the next iteration of the loop. Without lease.lost and quorumLost, the lease and the
// leadership would last another half second.
func TestLeaseEndsWithLinks(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		rest := others(c, old)
		rest[0].kill(100)
		<-time.After(50 * time.Millisecond)
		if !old.node.Leased() {
			t.Error("the lease ended although one of two slaves is still up")
		}
		rest[1].kill(100)
		<-time.After(10 * time.Millisecond)
		if old.node.Leased() {
			t.Error("still leased without any slave")
		}
		c.eventually("step down", func() bool { return old.node.Status().Role != Leader })
	})
}

// [M8] A follower that has answered a lease probe stays with its leader until the lease expires,
// even if it is asked to start an election. Without loop.promised, the followers would elect a new
// leader while the old leader still holds the lease.
func TestPromiseKept(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		for range 20 {
			for _, h := range others(c, old) {
				h.node.Campaign()
			}
			<-time.After(10 * time.Millisecond)
			for _, h := range others(c, old) {
				if h.node.Leased() && old.node.Leased() {
					t.Fatal("two masters")
				}
			}
		}
		if c.leader() != old {
			t.Error("a reachable leader was deposed")
		}
	})
}

// In a joint configuration, the lease needs a majority of both the old and the new voters.
func TestLeaseJoint(t *testing.T) {
	var s lease
	s.init()
	now := link.Now()
	s.lead(3, 1, &pb.ConfState{Voters: []uint64{1, 2, 4}, VotersOutgoing: []uint64{1, 2, 3}})
	held := func() bool { return s.until.Load() > int64(now) }
	if s.answered(4, 3, now-1); held() {
		t.Error("leased with a majority of only the new voters")
	}
	if s.answered(3, 2, now-1); held() {
		t.Error("leased by an answer to an earlier term")
	}
	if s.answered(3, 3, now-1); !held() {
		t.Error("not leased although both majorities answered")
	}
	if s.lost(4); held() {
		t.Error("leased by a disconnected peer")
	}
	if s.answered(2, 3, now-leaseDuration); held() {
		t.Error("leased by an old answer")
	}
	if s.answered(2, 3, now-leaseDuration+time.Millisecond); !held() {
		t.Error("one answer must count toward both majorities")
	}
	if s.suspend(); held() {
		t.Error("leased during a leadership transfer")
	}
}

// A new voter has answered no probe yet. The leader must not be reported as unready for that.
func TestNewVoterIsNoLapse(t *testing.T) {
	withLeader(t, func(t *testing.T, _ *cluster, _ *host) {
		var n Node
		n.lease.init()
		n.lease.lead(2, 1, &pb.ConfState{Voters: []uint64{1}})
		<-time.After(2 * leaseDuration)
		if n.lease.voters(&pb.ConfState{Voters: []uint64{1, 2}}); n.Leased() || n.LeaseLapsed() {
			t.Errorf("leased %v, lapsed %v, want neither", n.Leased(), n.LeaseLapsed())
		}
		if <-time.After(leaseDuration); !n.LeaseLapsed() {
			t.Error("the voter stays silent, but no lapse is reported")
		}
	})
}

// Raft's CheckQuorum needs one to two seconds, depending on the moment of the cut.
func TestIsolatedLeaderStepsDownOnTime(t *testing.T) {
	for offset := time.Duration(0); offset < time.Second; offset += 330 * time.Millisecond {
		withLeader(t, func(t *testing.T, c *cluster, old *host) {
			<-time.After(offset)
			for _, h := range others(c, old) {
				c.net.Cut(old.name, h.name, true)
			}
			if <-time.After(950 * time.Millisecond); old.node.Status().Role != Leader {
				t.Error("the leader has stepped down before its followers could miss it")
			}
			if <-time.After(160 * time.Millisecond); old.node.Status().Role == Leader {
				t.Error("the isolated node still leads")
			}
		})
	}
}

// A leader whose probes are answered too late for a lease serves nobody.
func TestDistantLeaderIsReplaced(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		rest := others(c, old)
		delay := func(d time.Duration) {
			for _, h := range rest {
				c.net.Delay(old.name, h.name, d, d)
				c.net.Delay(h.name, old.name, d, d)
			}
		}
		delay(15 * time.Millisecond)
		<-time.After(4 * time.Second)
		if got := rest[0].node.Status().RoundTrip; c.leader() != old || got.Round(10*time.Millisecond) != 30*time.Millisecond {
			t.Errorf("%s leads with a round trip of %v, want %s and 30ms", c.leader().name, got, old.name)
		}
		delay(300 * time.Millisecond)
		c.within(5*time.Second, "another node serves", func() bool { return rest[0].node.Leased() || rest[1].node.Leased() })
	})
}

// With this round trip, each lease begins and ends between two ticks.
func TestLeaderWithShortLeasesStays(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		const oneWay = 210 * time.Millisecond
		term := l.node.Status().Term
		for _, h := range others(c, l) {
			c.net.Delay(l.name, h.name, oneWay, oneWay)
			c.net.Delay(h.name, l.name, oneWay, oneWay)
		}
		<-time.After(5 * time.Second)
		if st := l.node.Status(); st.Role != Leader || st.Term != term {
			t.Errorf("the leader has stepped down: %s", st.Unfit)
		}
	})
}

// The loss of a link is no answer, so it must not restart the count of checkLease.
func TestLostLinkDoesNotDelayStepDown(t *testing.T) {
	for offset := time.Duration(0); offset < time.Second; offset += 250 * time.Millisecond {
		withLeader(t, func(t *testing.T, c *cluster, old *host) {
			rest := others(c, old)
			<-time.After(offset)
			c.net.Cut(old.name, rest[0].name, true)
			<-time.After(300 * time.Millisecond)
			c.net.Cut(old.name, rest[1].name, true)
			begin := time.Now()
			<-time.After(900 * time.Millisecond)
			(*handler)(old.node).Down(rest[1].node.Status().ID, nil)
			for old.node.Status().Role == Leader {
				<-time.After(10 * time.Millisecond)
			}
			if d := time.Since(begin); d > 1110*time.Millisecond {
				t.Errorf("offset %v: stepped down after %v", offset, d)
			}
		})
	}
}
