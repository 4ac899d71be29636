package broker

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/storage/store"
)

// A node that has just started can serve clients before it applies its log. Nothing hides the tags from it.
func TestEdgeWaitsForItsFirstTermRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := NewEdge(Config{}, "a")
		e.lastMaster, e.conns[1] = 1, new(edgeConn)
		done := make(chan error, 1)
		go func() { done <- e.awaitTermRecord(t.Context(), 2) }()
		if synctest.Wait(); len(done) > 0 {
			t.Fatal("the edge has given up before its log had the term record")
		}
		e.Observe(store.Observation{Tags: []store.Tag{{Owner: tagAdmitted, Number: e.session}}})
		e.Observe(store.Observation{TermRecord: true, Tags: []store.Tag{{Owner: tagGated, Number: 2}}})
		if err, reason := <-done, e.whyNotResumable(2); err != nil || reason != "" {
			t.Errorf("the edge cannot resume: %v, %q", err, reason)
		}
	})
}
