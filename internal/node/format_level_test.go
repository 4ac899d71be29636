package node

import (
	"testing"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/store"
)

func TestMembersUpgraded(t *testing.T) {
	upgraded := replica.PeerStatus{ID: 2, Up: true, Reads: store.FormatLevel}
	table := &membership.Table{Members: []membership.Member{{ID: 1}, {ID: 2}, {ID: 3, Vacant: true}}}
	for name, c := range map[string]struct {
		peers    []replica.PeerStatus
		learners []replica.ID
		want     bool
	}{
		"upgraded":       {[]replica.PeerStatus{upgraded}, nil, true},
		"never seen":     {nil, nil, false},
		"down":           {[]replica.PeerStatus{{ID: 2, Reads: store.FormatLevel}}, nil, false},
		"old voter":      {[]replica.PeerStatus{{ID: 2, Up: true, Reads: store.FormatLevel - 1}}, nil, false},
		"old learner":    {[]replica.PeerStatus{upgraded, {ID: 4, Up: true, Reads: store.FormatLevel - 1}}, []replica.ID{4}, false},
		"old non-member": {[]replica.PeerStatus{upgraded, {ID: 4, Up: true, Reads: store.FormatLevel - 1}}, nil, true},
	} {
		if got := membersUpgraded(replica.Status{ID: 1, Table: table, Peers: c.peers, Learners: c.learners}); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}
