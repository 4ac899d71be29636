package node

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// A spare node is refused too, but only other refused nodes need an operator.
func TestSpareIsNoFault(t *testing.T) {
	table := &membership.Table{Replicas: 1, Members: []membership.Member{{Name: "a:1", ID: 1}}}
	for _, c := range []struct {
		replaceAfter    time.Duration
		replaced, spare bool
	}{{time.Minute, false, true}, {0, false, false}, {time.Minute, true, false}} {
		extra := membership.Peer{ID: 2, MemberName: "b:1", Empty: !c.replaced, Member: c.replaced}
		v := membership.View{Self: membership.Peer{ID: 1, MemberName: "a:1"}, Peers: []membership.Peer{extra}, Surplus: c.replaceAfter, Gone: func(uint64) time.Duration { return 0 }}
		if all := membership.Refusals(table, v); len(all) != 1 || isSpare(all[0].Why) != c.spare {
			t.Errorf("%+v: the refusals are %+v", c, all)
		}
	}
}

// A slave that has not caught up is not ready, and its status gives the reason.
func TestSlaveBehind(t *testing.T) {
	n := &Node{cfg: &config.Config{}}
	st := replica.Status{ID: 1, Founded: true, Leader: 2, Behind: "not enough disk space for the snapshot"}
	if r, ready, why := n.state(st, false, false, nil); r != console.Slave || ready || why != st.Behind {
		t.Errorf("%s, ready %v: %q", r, ready, why)
	}
	st.Behind = ""
	if r, ready, why := n.state(st, false, false, nil); r != console.Slave || !ready || why != "" {
		t.Errorf("%s, ready %v: %q", r, ready, why)
	}
}

// The master shows a slave as catching up until the slave has completed the last membership change.
func TestOutdatedSlaveIsCatchingUp(t *testing.T) {
	for _, outdated := range []bool{true, false} {
		st := replica.Status{
			ID: 1, Role: replica.Leader, Leader: 1,
			Table: &membership.Table{Members: []membership.Member{{Name: "a", ID: 1}, {Name: "b", ID: 2}}},
			Peers: []replica.PeerStatus{{ID: 2, Up: true, Outdated: outdated}},
		}
		if got := members(st); got[0].Learning || got[1].Learning != outdated {
			t.Errorf("outdated %v: members %+v", outdated, got)
		}
	}
}

// A node without a quorum needs an operator if a peer refuses it, but not if it only waits for its peers.
func TestRefusedLinkIsAFault(t *testing.T) {
	table := &membership.Table{Replicas: 3, Members: []membership.Member{{Name: "a:1", ID: 1}, {Name: "b:1", ID: 2}, {Name: "c:1", ID: 3}}}
	refused, third := map[string]string{"b:1": "wrong token"}, []replica.PeerStatus{{ID: 3, Up: true}}
	for name, c := range map[string]struct {
		st    replica.Status
		fault bool
	}{
		"an empty node waits":      {replica.Status{ID: 1}, false},
		"a member waits":           {replica.Status{ID: 1, Founded: true, Table: table}, false},
		"an empty node is refused": {replica.Status{ID: 1, NoLinks: refused}, true},
		"a member is refused":      {replica.Status{ID: 1, Founded: true, Table: table, NoLinks: refused}, true},
		"a quorum is electing":     {replica.Status{ID: 1, Founded: true, Table: table, NoLinks: refused, Peers: third}, false},
		"a slave is catching up":   {replica.Status{ID: 1, Leader: 3, NoLinks: refused, Peers: third}, false},
	} {
		if why := refusedLink(&c.st); (why != "") != c.fault {
			t.Errorf("%s: the fault is %q", name, why)
		}
	}
}
