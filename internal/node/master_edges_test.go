package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/wal"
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
				return replica.Status{Applied: 16, Peers: []replica.PeerStatus{{MemberName: "a", Up: true, Match: wal.Index(time.Since(began) / timing.Timeout(c.perEntry))}}}
			}, map[string]int64{"a": c.backlog})
			if took := time.Since(began); late != c.late || took != timing.Timeout(c.waits) {
				t.Errorf("%s: %d messages are late after %v", name, late, took)
			}
		})
	}
}
