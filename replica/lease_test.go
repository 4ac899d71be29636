package replica

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/replica/link"
)

// [M8] A leader that is cut off stops serving before anybody else may begin.
// Without the limit of a probe's age the old one is leased until CheckQuorum
// looks, up to two seconds.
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
		if next := c.leader(); next == old {
			t.Error("the one cut off serves again")
		}
	})
}

// [M8] Losing the links to a majority ends the lease in the same moment, and
// the reign with the loop's next turn. Without lease.lost and quorumLost it goes
// on for half a second.
func TestLeaseEndsWithLinks(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		rest := others(c, old)
		rest[0].kill(100)
		<-time.After(50 * time.Millisecond)
		if !old.node.Leased() {
			t.Error("one slave of two is gone, and so is the lease")
		}
		rest[1].kill(100)
		<-time.After(10 * time.Millisecond)
		if old.node.Leased() {
			t.Error("still leased without any slave")
		}
		c.eventually("step down", func() bool { return old.node.Status().Role != Leader })
	})
}

// [M8] Who answered a probe does not forget its leader within the lease, even
// if told to. Without loop.promised two nodes serve: the followers elect
// another while the first is leased.
func TestPromiseKept(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		for range 20 {
			for _, h := range others(c, old) {
				h.node.Stand()
			}
			<-time.After(10 * time.Millisecond)
			for _, h := range others(c, old) {
				if h.node.Leased() && old.node.Leased() {
					t.Fatal("two masters")
				}
			}
		}
		if c.leader() != old {
			t.Error("a leader that everybody hears was deposed")
		}
	})
}

// A joint configuration needs a majority of both halves for the lease.
func TestLeaseJoint(t *testing.T) {
	var s lease
	s.init()
	now := link.Now()
	s.lead(3, 1, &pb.ConfState{Voters: []uint64{1, 2, 4}, VotersOutgoing: []uint64{1, 2, 3}})
	held := func() bool { return s.until.Load() > int64(now) }
	if s.answered(4, 3, now-1); held() {
		t.Error("leased by one half")
	}
	if s.answered(3, 2, now-1); held() {
		t.Error("leased by an answer to an earlier term")
	}
	if s.answered(3, 3, now-1); !held() {
		t.Error("both halves agree")
	}
	if s.lost(4); held() {
		t.Error("leased by a lost link")
	}
	if s.answered(2, 3, now-leaseDuration); held() {
		t.Error("leased by an old answer")
	}
	if s.answered(2, 3, now-leaseDuration+time.Millisecond); !held() {
		t.Error("one answer may count in both halves")
	}
	if s.suspend(); held() {
		t.Error("leased while handing over")
	}
}
