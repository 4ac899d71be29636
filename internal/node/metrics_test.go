package node

import (
	"errors"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
)

// TestMetrics simulates a slave that loses its master twice. The first promotion succeeds and the
// second fails.
func TestMetrics(t *testing.T) {
	var f metrics
	now := time.Unix(1_800_000_000, 0)
	look := func(after time.Duration, st replica.Status) {
		now = now.Add(after)
		f.observe(&st, now)
	}
	look(0, replica.Status{})                                                   // waits for its first master
	look(time.Hour, replica.Status{Term: 1, Leader: 7})                         // that wait does not count as an outage
	look(time.Hour, replica.Status{Term: 1})                                    // the master is lost
	look(time.Second, replica.Status{Term: 2, Leader: 9, Role: replica.Leader}) // this node is elected
	since := now.Add(-time.Second)
	f.recordPromotion(since, now.Add(time.Second/2), nil)
	look(time.Minute, replica.Status{Term: 2})
	if got := f.noMasterSince(now.Add(time.Minute)); !got.Equal(now) {
		t.Errorf("noMasterSince = %s, want %s", got, now)
	}
	f.recordPromotion(now, now, errors.New("no port"))
	f.recordLogin("stomp+1.2", false)
	f.recordLogin("stomp+1.0", true)
	got := f.snapshot(now.Add(2 * time.Second))
	if got.Elections != 2 || got.Promotions != 1 || got.Failures != 1 || got.Headless != 3*time.Second || got.Failover != 1500*time.Millisecond {
		t.Errorf("%+v", got)
	}
	if len(got.Logins) != 1 || got.Logins[0].Protocol != "stomp" || got.Logins[0].Accepted != 1 || got.Logins[0].Failed != 1 {
		t.Errorf("%+v", got.Logins)
	}
}
