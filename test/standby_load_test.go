package test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/hosts"
)

// TestSiteUnderLoad measures the replication lag of a standby site. The primary site has
// QUORATE_SITE_NODES nodes and runs at full load for QUORATE_SITE_TIME. make bench NAME=standby runs
// this test.
func TestSiteUnderLoad(t *testing.T) {
	const size = 200
	nodes := envInt("QUORATE_SITE_NODES", 0)
	if nodes == 0 {
		t.Skip("make bench NAME=standby runs this")
	}
	d, err := time.ParseDuration(os.Getenv("QUORATE_SITE_TIME"))
	if err != nil {
		t.Fatal(err)
	}
	net := hosts.New(t, nodes+1)
	ctx := timeout(t, d+5*time.Minute)
	here, there := newSite(t, net.Hosts[:nodes]), newSite(t, net.Hosts[nodes:])
	here.Start()
	here.Master(ctx)
	there.follow(here)
	there.Start()
	there.waitCaughtUp(ctx, here)

	traffic := startThroughput(ctx, t, here.Cluster, size)
	traffic.rate(ctx, 5*time.Second) // warm-up
	from := traffic.count.Load()
	follower, began := console.NewClient(filepath.Join(there.Nodes[0].Dir, "quorate.sock")), time.Now()
	var behind []time.Duration
	for time.Since(began) < d {
		st, err := follower.Status(ctx)
		if err != nil || st.Site == nil {
			t.Fatalf("%+v, %v", st, err)
		}
		behind = append(behind, time.Duration(st.Site.BehindMillis)*time.Millisecond)
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			t.Fatal(ctx.Err())
		}
	}
	to := traffic.count.Load()
	slices.Sort(behind)
	t.Logf("%.0f messages of %d bytes per second; the standby site lagged by %v (median), %v (p99) and %v (maximum)",
		float64(to-from)/time.Since(began).Seconds(), size, behind[len(behind)/2], behind[len(behind)*99/100], behind[len(behind)-1])
	traffic.stop()
	there.waitCaughtUp(ctx, here)
}
