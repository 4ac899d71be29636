package node

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/seat"
	"github.com/quorate/quorate/internal/storage/feature"
)

func TestCheckPeerVersions(t *testing.T) {
	table := &seat.Table{Seats: []seat.Member{{Name: "a", ID: 1}, {Name: "b", ID: 2}, {Name: "c", ID: 3}}}
	peer := func(id replica.ID, up bool, reads uint64) replica.PeerStatus {
		return replica.PeerStatus{ID: id, Up: up, Reads: reads}
	}
	for _, c := range []struct {
		want  string // substring of the error; empty if no error is expected
		peers []replica.PeerStatus
	}{
		{"", []replica.PeerStatus{peer(2, true, 3), peer(3, true, 3+1), peer(4, true, 0)}},
		{"node c runs an earlier version", []replica.PeerStatus{peer(2, true, 3), peer(3, true, 0)}},
		{"node b is unreachable", []replica.PeerStatus{peer(2, false, 3), peer(3, true, 3)}},
		{"node b is unreachable", []replica.PeerStatus{peer(3, true, 3)}},
	} {
		err := versionsOf(replica.Status{ID: 1, Table: table, Peers: c.peers}).Check(feature.Bin, false)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %v, want %q", c.peers, err, c.want)
		}
	}
}

func TestMemberVersions(t *testing.T) {
	const current, earlier = 6, 5
	up := func(id replica.ID, reads uint64) replica.PeerStatus {
		return replica.PeerStatus{ID: id, Up: true, Reads: reads}
	}
	type peers = []replica.PeerStatus
	table := func(third seat.Member) *seat.Table { return &seat.Table{Seats: []seat.Member{{ID: 1}, {ID: 2}, third}} }
	three, replacing := table(seat.Member{ID: 3}), table(seat.Member{ID: 3, Learner: 4})
	v := new(versions)
	now := time.Now()
	for _, step := range []struct {
		name  string
		after time.Duration
		table *seat.Table
		peers peers
		want  bool
	}{
		{"no cluster", 0, nil, nil, false},
		{"a member has never reported", 0, three, peers{up(2, current), {ID: 3}}, false},
		{"each has reported once", 0, three, peers{{ID: 2}, up(3, current+1)}, true},
		{"both are down", time.Hour, three, nil, true},
		{"a node that is no member is earlier", 0, three, peers{up(9, earlier)}, true},
		{"reconnected, no report yet", 0, three, peers{up(2, 0)}, true},
		{"down again", time.Hour, three, nil, true},
		{"reconnected again", 0, three, peers{up(2, 0)}, true},
		{"never reports", versionSilence, three, peers{up(2, 0)}, false},
		{"upgraded", 0, three, peers{up(2, current)}, true},
		{"downgraded", 0, three, peers{up(3, earlier)}, false},
		{"downgraded and down", time.Hour, three, nil, false},
		{"upgraded again", 0, three, peers{up(3, current)}, true},
		{"a learner has not reported", 0, replacing, nil, true},
		{"the learner is earlier", 0, replacing, peers{up(4, earlier)}, false},
		{"the learner is upgraded", 0, replacing, peers{up(4, current)}, true},
		{"the learner is a member", 0, table(seat.Member{ID: 4}), nil, true},
		{"a new member has not reported", 0, table(seat.Member{ID: 5}), nil, false},
		{"a vacant seat", 0, table(seat.Member{ID: 6, Vacant: true}), nil, true},
	} {
		now = now.Add(step.after)
		v = v.update(replica.Status{ID: 1, Table: step.table, Peers: step.peers}, now)
		if got := v.Check(feature.RetainedLog, false) == nil; got != step.want {
			t.Errorf("%s: %v, want %v", step.name, got, step.want)
		}
	}
}

func TestUnreachableMembers(t *testing.T) {
	status := func(up bool, reads uint64) replica.Status {
		return replica.Status{ID: 1, Table: &seat.Table{Seats: []seat.Member{{ID: 1}, {Name: "b", ID: 2}}}, Peers: []replica.PeerStatus{{ID: 2, Up: up, Reads: reads}}}
	}
	v := new(versions)
	for _, step := range []struct {
		name string
		st   replica.Status
		want [3]bool // a handover, and a wide fan-out before and after its version is logged
	}{
		{"never seen", status(false, 0), [3]bool{true, false, true}},
		{"current", status(true, feature.Latest), [3]bool{true, true, true}},
		{"current and down", status(false, feature.Latest), [3]bool{true, false, true}},
		{"release 0.3", status(true, 6), [3]bool{true, false, false}},
		{"release 0.2", status(true, 3), [3]bool{false, false, false}},
		{"release 0.2 and down", status(false, 3), [3]bool{true, false, false}},
	} {
		v = v.update(step.st, time.Time{})
		got := [3]bool{v.Check(feature.Handover, false) == nil, v.Check(feature.WideFanOut, false) == nil, v.Check(feature.WideFanOut, true) == nil}
		if got != step.want {
			t.Errorf("%s: allowed %v, want %v", step.name, got, step.want)
		}
	}
}

// A node that has not joined yet may run a version that stops at the first use of a feature.
func TestFirstUseWaitsForJoiningNodes(t *testing.T) {
	member := replica.PeerStatus{ID: 2, Up: true, Reads: feature.Latest}
	for name, c := range map[string]struct {
		seat    seat.Member
		learner replica.PeerStatus
		want    bool
	}{
		"vacant seat":              {seat.Member{ID: 9, Vacant: true}, replica.PeerStatus{}, false},
		"learner without a report": {seat.Member{ID: 2, Learner: 3}, replica.PeerStatus{ID: 3, Up: true}, false},
		"current learner":          {seat.Member{ID: 2, Learner: 3}, replica.PeerStatus{ID: 3, Up: true, Reads: feature.Latest}, true},
	} {
		v := versionsOf(replica.Status{ID: 1, Table: &seat.Table{Seats: []seat.Member{{ID: 1}, c.seat}}, Peers: []replica.PeerStatus{member, c.learner}})
		if first, later := v.Check(feature.Bin, false), v.Check(feature.Bin, true); (first == nil) != c.want || later != nil {
			t.Errorf("%s: the first use gets %v, and a later one %v", name, first, later)
		}
	}
}
