package node

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/store"
)

func TestCheckPeerVersions(t *testing.T) {
	table := &seat.Table{Seats: []seat.Seat{{Name: "a", ID: 1}, {Name: "b", ID: 2}, {Name: "c", ID: 3}}}
	peer := func(id replica.ID, up bool, reads uint64) replica.PeerStatus {
		return replica.PeerStatus{ID: id, Up: up, Reads: reads}
	}
	for _, c := range []struct {
		want  string // substring of the error; empty if no error is expected
		peers []replica.PeerStatus
	}{
		{"", []replica.PeerStatus{peer(2, true, store.BatchVersion), peer(3, true, store.BatchVersion+1), peer(4, true, 0)}},
		{"node c runs an earlier version", []replica.PeerStatus{peer(2, true, store.BatchVersion), peer(3, true, 0)}},
		{"node b is unreachable", []replica.PeerStatus{peer(2, false, store.BatchVersion), peer(3, true, store.BatchVersion)}},
		{"node b is unreachable", []replica.PeerStatus{peer(3, true, store.BatchVersion)}},
	} {
		err := checkPeerVersions(replica.Status{ID: 1, Table: table, Peers: c.peers})
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %v, want %q", c.peers, err, c.want)
		}
	}
}
