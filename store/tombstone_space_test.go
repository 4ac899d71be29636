package store

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// An idle store frees the shared bodies of purged queues, although no further generation flushes the
// deletions of the cleanup.
func TestPurgeFreesSharedBodiesWhenIdle(t *testing.T) {
	s, log, _ := newRig(t, vfs.NewMem(), Options{GenerationBodies: -1})
	log.model = nil
	queues := createQueues(t, s, 2)
	body := make([]byte, 16<<10)
	for range 3000 {
		rand.Read(body)
		var b Batch
		b.Enqueue(Enqueue{Targets: []Target{{Queue: queues[0]}, {Queue: queues[1]}}, Header: []byte("h"), Body: body})
		propose(t, s, &b)
	}
	flushedTables(t, s)
	var b Batch
	b.PurgeQueue(queues[0])
	b.PurgeQueue(queues[1])
	propose(t, s, &b)
	flushedTables(t, s)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(60 * time.Second); s.Usage().Disk > minGarbage; <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("the index still has %d bytes", s.Usage().Disk)
		}
	}
}

// A body counts as used space as long as one queue has it, however many other queues were purged.
func TestPurgeKeepsSharedBodiesCounted(t *testing.T) {
	s, log, q := newRig(t, vfs.NewMem(), Options{})
	log.model = nil
	others := createQueues(t, s, 2)
	const n, size = 50, 16 << 10
	body := make([]byte, size)
	for range n {
		rand.Read(body)
		var b Batch
		b.Enqueue(Enqueue{Targets: []Target{{Queue: q}, {Queue: others[0]}, {Queue: others[1]}}, Header: []byte("h"), Body: body})
		propose(t, s, &b)
	}
	flushedTables(t, s)
	var b Batch
	b.PurgeQueue(others[0])
	b.DeleteQueue(others[1])
	propose(t, s, &b)
	flushedTables(t, s)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(60 * time.Second); s.Usage().Used < n*size*9/10; <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes count as used, and the bodies have %d", s.Usage().Used, n*size)
		}
	}
	if used := s.Usage().Used; used > n*size*11/10 {
		t.Errorf("%d bytes count as used, and the bodies have %d", used, n*size)
	}
}
