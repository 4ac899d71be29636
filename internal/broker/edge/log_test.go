package edge

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// A node that has just started can serve clients before it applies its log. Nothing hides the tags from it.
func TestEdgeWaitsForItsFirstTermRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(new(broker.Host), "a")
		e.lastMaster, e.conns[1] = 1, new(connection)
		done := make(chan error, 1)
		go func() { done <- e.awaitTermRecord(t.Context(), 2) }()
		if synctest.Wait(); len(done) > 0 {
			t.Fatal("the edge has given up before its log had the term record")
		}
		e.Observe(store.Observation{Tags: []store.Tag{{Owner: relaywire.TagAdmitted, Number: e.session}}})
		e.Observe(store.Observation{TermRecord: true, Tags: []store.Tag{{Owner: relaywire.TagGated, Number: 2}}})
		if err, reason := <-done, e.whyNotResumable(2); err != nil || reason != "" {
			t.Errorf("the edge cannot resume: %v, %q", err, reason)
		}
	})
}
