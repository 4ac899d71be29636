package node

import (
	"testing"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/store"
)

func TestRetentionLimit(t *testing.T) {
	for _, c := range []struct {
		name              string
		election          config.Election
		size, usage, want int64
	}{
		{"standalone", config.Alone, 8 << 30, 100 << 30, 8 << 30},
		{"small store limit", config.Alone, 8 << 30, 1 << 30, 128 << 20},
		{"disabled", config.Alone, 0, 100 << 30, 0},
		{"members have not reported", config.Peers, 8 << 30, 100 << 30, 0},
	} {
		var r retention
		r.init(&config.Config{Store: config.Store{Election: c.election, RetainedLogSize: c.size}, Usage: config.Usage{Store: c.usage}})
		if got := r.limit(); got != c.want {
			t.Errorf("%s: limit %d, want %d", c.name, got, c.want)
		}
	}
}

func TestMemberVersions(t *testing.T) {
	const current, earlier = store.RetainVersion, store.RetainVersion - 1
	up := func(id replica.ID, reads uint64) replica.PeerStatus {
		return replica.PeerStatus{ID: id, Up: true, Reads: reads}
	}
	type peers = []replica.PeerStatus
	table := func(third seat.Seat) *seat.Table { return &seat.Table{Seats: []seat.Seat{{ID: 1}, {ID: 2}, third}} }
	three, replacing := table(seat.Seat{ID: 3}), table(seat.Seat{ID: 3, Learner: 4})
	var versions memberVersions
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
		{"the learner is a member", 0, table(seat.Seat{ID: 4}), nil, true},
		{"a new member has not reported", 0, table(seat.Seat{ID: 5}), nil, false},
		{"a vacant seat", 0, table(seat.Seat{ID: 6, Vacant: true}), nil, true},
	} {
		now = now.Add(step.after)
		if got := versions.allRead(replica.Status{ID: 1, Table: step.table, Peers: step.peers}, current, now); got != step.want {
			t.Errorf("%s: %v, want %v", step.name, got, step.want)
		}
	}
}
