package broker

import (
	"testing"

	"github.com/quorate/quorate/store"
)

// A bin that has just passed maxBinEntries expires as a whole when the disk is full, or after a long stop.
func TestExpiryOfMoreBinEntriesThanABatchHolds(t *testing.T) {
	r := newRig(t, withBin).b.current()
	all := make([]store.QueueInfo, maxBinEntries+1)
	for i := range all {
		all[i] = store.QueueInfo{ID: store.QueueID(1000 + i), Depth: 1, Binned: new(store.Binned)}
	}
	batch := r.binExpiry(all)
	if batch.Len() == 0 {
		t.Fatal("no entry expires")
	}
	if err := r.proposeBatch(batch).wait(t.Context()); err != nil {
		t.Fatal(err)
	}
}
