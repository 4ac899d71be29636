package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A deep queue that gets one message in each generation must not get two more files each time.
func TestSlowGrowthKeepsFewTables(t *testing.T) {
	s, log, _ := newRig(t, vfs.NewMem(), Options{MemTable: 1 << 20})
	deep := createQueues(t, s, 2)
	fillQueues(log, deep, deepMessages, []byte("body"))
	generations := large(3*smallRun, 3000) // without merging, each adds about four tables
	for range generations {
		fillQueues(log, deep, 1, []byte("body"))
		flushedTables(t, s)
	}
	for more := true; more; { // finish the work that the background has not done yet
		var err error
		if more, err = s.mu.ix.mergeSmallTables(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	n := len(flushedTables(t, s))
	if t.Logf("%d tables", n); n > 8*smallRun {
		t.Errorf("%d tables after %d generations", n, generations)
	}
	for _, q := range deep {
		for seq := deepMessages; seq <= deepMessages+generations; seq++ {
			if body, err := s.Body(q, &Stored{Seq: Seq(seq)}); err != nil || string(body) != "body" {
				t.Fatalf("body %d of queue %d: %q, %v", seq, q, body, err)
			}
		}
	}
}
