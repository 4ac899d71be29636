package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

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
		c.third.ID, c.third.MemberName = 3, "c"
		st := replica.Status{ID: 1, Leader: c.leader, Peers: []replica.PeerStatus{{ID: 2, Up: true}, c.third},
			Table: &membership.Table{Replicas: 3, Members: []membership.Member{{ID: 1}, {ID: 2}, {ID: 3}}}}
		if got := laggingQuorum(st, 10, ""); got != c.want {
			t.Errorf("%s: the stop waits for %q, want %q", name, got, c.want)
		}
	}
}

func TestStopWaitsUntilTheQuorumKeepsUp(t *testing.T) {
	for speed, want := range map[wal.Index]string{1: "c", 2: ""} {
		synctest.Test(t, func(t *testing.T) {
			began, tick := time.Now(), timing.Timeout(100*time.Millisecond)
			ctx, cancel := context.WithTimeout(t.Context(), 1000*tick)
			defer cancel()
			got := awaitQuorum(ctx, func() replica.Status {
				ticks := wal.Index(time.Since(began) / tick)
				return replica.Status{ID: 1, Leader: 2, Commit: 100 + ticks,
					Peers: []replica.PeerStatus{{ID: 2, Up: true}, {ID: 3, MemberName: "c", Up: ticks != 20, LastIndex: speed * ticks}},
					Table: &membership.Table{Replicas: 3, Members: []membership.Member{{ID: 1}, {ID: 2}, {ID: 3}}}}
			})
			if ticks := time.Since(began) / tick; got != want || ticks < 90 {
				t.Errorf("speed %d: %q lags after %d ticks, want %q after at least 90", speed, got, ticks, want)
			}
		})
	}
}

func TestStopOfTheOnlyNodeReportsItsLoss(t *testing.T) {
	t.Parallel()
	only := runPeers(t, 1, World{}, nil)[0]
	dialSTOMP(only).send("/queue/a", "1")
	only.Stop()
	<-only.Done()
	if h := only.lastTransfer.Load(); h == nil || h.Discarded != 1 {
		t.Fatalf("the report is %+v, want one discarded message", h)
	}
}

func TestStopReportsTheEndOfTheQuorum(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	dialSTOMP(all[0]).send("/queue/a", "1")
	for _, last := range []bool{false, true} {
		master := all[0]
		master.Stop()
		<-master.Done()
		if h := master.lastTransfer.Load(); h == nil || h.Messages != 1 || h.NoQuorum != last {
			t.Fatalf("the report is %+v, want NoQuorum %v", h, last)
		}
		if !last {
			all = byRole(all[1:])
		}
	}
}
