package store

import (
	"crypto/rand"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// An idle store frees the shared bodies of purged queues, although no further generation flushes the
// deletions of the cleanup.
func TestPurgeFreesSharedBodiesWhenIdle(t *testing.T) {
	t.Parallel()
	o := spaceOptions()
	o.GenerationBodies = -1
	s, log, _ := newRig(t, memdisk.New(), o)
	log.model = nil
	queues := createQueues(t, s, 2)
	body := make([]byte, 16<<10)
	for range 3000 / spaceScale {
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
	untilShrunk(t, s, o.minGarbage)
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
	until(t, "the bodies count as used", func() bool { return s.Usage().Used >= n*size*9/10 })
	if used := s.Usage().Used; used > n*size*11/10 {
		t.Errorf("%d bytes count as used, and the bodies have %d", used, n*size)
	}
}

// The cleanup after a purge continues until it has freed all shared bodies.
func TestCleanupInSeveralSteps(t *testing.T) {
	x := newRetainRig(t, memdisk.New())
	x.limit.Store(0)
	fillQueues(x.log, []QueueID{x.a}, tombstoneStep, nil)
	x.send(1, x.a, x.b)
	settle(t, x.s)
	x.do(func(b *Batch) { b.PurgeQueue(x.a); b.PurgeQueue(x.b) })
	x.expect(0)
	if n := x.indexedBodies(); n != 0 {
		t.Errorf("%d bodies remain", n)
	}
}
