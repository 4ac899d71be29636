package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/liveness"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

func TestTransferWaitsForSlavesWithBacklogs(t *testing.T) {
	for name, c := range map[string]struct {
		perEntry, waits time.Duration
		backlog, late   int64
	}{
		"slow":       {time.Second, 16 * time.Second, 3, 0},
		"too slow":   {1500 * time.Millisecond, catchUpTimeout, 3, 3},
		"stalled":    {time.Hour, 2 * time.Second, 3, 3},
		"no backlog": {time.Hour, 0, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			late := awaitCatchUp(t.Context(), func() replica.Status {
				return replica.Status{Applied: 16, Peers: []replica.PeerStatus{{Seat: "a", Up: true, Match: wal.Index(time.Since(began) / liveness.Timeout(c.perEntry))}}}
			}, map[string]int64{"a": c.backlog})
			if took := time.Since(began); late != c.late || took != liveness.Timeout(c.waits) {
				t.Errorf("%s: %d messages are late after %v", name, late, took)
			}
		})
	}
}

func TestStopWaitsForALaggingQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		third  replica.PeerStatus
		leader replica.ID
		want   string
	}{
		"lagging":   {replica.PeerStatus{Up: true, LastIndex: 9}, 2, "c"},
		"current":   {replica.PeerStatus{Up: true, LastIndex: 10}, 2, ""},
		"down":      {replica.PeerStatus{}, 2, ""},
		"failed":    {replica.PeerStatus{Up: true, Disk: replica.Disk{Room: -1}}, 2, ""},
		"no master": {replica.PeerStatus{Up: true}, 0, ""},
	} {
		c.third.ID, c.third.Seat = 3, "c"
		st := replica.Status{ID: 1, Leader: c.leader, Peers: []replica.PeerStatus{{ID: 2, Up: true}, c.third},
			Table: &seat.Table{Replicas: 3, Seats: []seat.Seat{{ID: 1}, {ID: 2}, {ID: 3}}}}
		if got := laggingQuorum(st, 10); got != c.want {
			t.Errorf("%s: the stop waits for %q, want %q", name, got, c.want)
		}
	}
}
