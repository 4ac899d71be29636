package node

import (
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console/model"
)

// awaitHistory waits until the cluster-wide history of a node meets a condition.
func awaitHistory(t *testing.T, n *testNode, want string, ok func(*model.History) bool) {
	t.Helper()
	var h model.History
	var err error
	if !poll(t, func() bool {
		h, err = n.model.ClusterHistory("1h")
		return err == nil && ok(&h)
	}) {
		t.Fatalf("the history has no %s: %d series, failovers %+v, %v", want, len(h.Series), h.Failovers, err)
	}
}

// The slaves receive the master's samples, and keep them when the master is gone. A node that
// starts later receives the samples and the failover that it has missed.
func TestHistorySurvivesTheMaster(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	master := all[0]
	all[1].expectElections(1)
	var first time.Time // the start of the first point
	firstPoint := func(h *model.History) time.Time {
		for _, s := range h.Series {
			if i := slices.IndexFunc(s.Points, func(p *float64) bool { return p != nil }); s.Name == "diskFree" && s.Label == master.name && i >= 0 {
				return h.Start.Add(time.Duration(i) * time.Minute)
			}
		}
		return time.Time{}
	}
	awaitHistory(t, master, "first sample that all nodes have", func(own *model.History) bool { // a stop does not wait for the samples in transit
		first = firstPoint(own)
		for _, n := range all {
			if h, err := n.model.ClusterHistory("1h"); err != nil || !firstPoint(&h).Equal(first) {
				return false
			}
		}
		return !first.IsZero()
	})
	master.Stop()
	<-master.Done()
	complete := func(h *model.History) bool {
		return firstPoint(h).Equal(first) && len(h.Failovers) > 0
	}
	for _, slave := range all[1:] {
		awaitHistory(t, slave, "first sample or no failover", complete)
	}
	master.start()
	master.awaitReady()
	awaitHistory(t, master, "first sample or no failover after the restart", complete)
}
