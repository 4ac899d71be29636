package store

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A flush reads each log entry once, however many queues have bodies in it.
func TestFlushReadsEachEntryOnce(t *testing.T) {
	s, mem, _ := newRig(t, vfs.NewMem(), Options{GenerationBodies: -1})
	queues := createQueues(t, s, 20)
	const entries = 5
	for i := range entries {
		fillQueues(mem, queues, 1, []byte{byte(i)})
	}
	log := &countingLog{memLog: mem}
	s.SetLog(log)
	flushedTables(t, s)
	for _, q := range queues {
		for i := range entries {
			if body, err := s.Body(q, &Stored{Seq: Seq(i + 1)}); err != nil || !bytes.Equal(body, []byte{byte(i)}) {
				t.Fatalf("body %d of queue %d: %x, %v", i, q, body, err)
			}
		}
	}
	if log.reads != entries {
		t.Errorf("%d reads of the log for %d entries", log.reads, entries)
	}
}

// Bodies that several queues share bypass the memtable, like the bodies of one queue.
func TestSharedBodiesAreIngested(t *testing.T) {
	s, _, q := newRig(t, vfs.NewMem(), Options{GenerationBodies: -1, Table: 1000})
	body := bytes.Repeat([]byte("shared"), 200)
	var b Batch
	b.Enqueue(Enqueue{Targets: []Target{{Queue: q}, {Queue: createQueues(t, s, 1)[0]}}, Header: []byte("h"), Body: body})
	propose(t, s, &b)
	own := 0
	for _, info := range flushedTables(t, s) {
		if info.Smallest.UserKey[0] == keyChunk && info.Largest.UserKey[0] == keyChunk {
			own++
		}
	}
	if got, err := s.Body(q, &Stored{Seq: 1}); own != 1 || err != nil || !bytes.Equal(got, body) {
		t.Errorf("%d tables of shared bodies, a body of %d bytes, %v", own, len(got), err)
	}
}

// Few pending bodies may be scattered over more log entries than a flush can keep in memory.
func TestFlushReadsSparseEntriesOnce(t *testing.T) {
	o := Options{Memory: 32 << 20, GenerationLog: 1 << 30, GenerationBodies: -1}
	s, mem, _ := newRig(t, vfs.NewMem(), o)
	mem.model = nil
	queues := createQueues(t, s, 20)
	var discarded Batch
	discarded.Enqueue(Enqueue{Targets: []Target{{Queue: 999}}, Header: []byte("h"), Body: make([]byte, 200<<10)})
	entries := o.maxHeldLog()/(200<<10) + 40
	for i := range entries {
		batches := [][]byte{frame(discarded.buf, discarded.version, 1)}
		for _, q := range queues {
			var b Batch
			b.Enqueue(Enqueue{Targets: []Target{{Queue: q}}, Header: []byte("h"), Body: []byte{byte(i), byte(q)}})
			batches = append(batches, frame(b.buf, b.version, 1))
		}
		mem.commit(batches...)
	}
	log := &countingLog{memLog: mem}
	s.SetLog(log)
	flushedTables(t, s)
	for _, q := range queues {
		for i := range entries {
			if body, err := s.Body(q, &Stored{Seq: Seq(i + 1)}); err != nil || !bytes.Equal(body, []byte{byte(i), byte(q)}) {
				t.Fatalf("body %d of queue %d: %x, %v", i, q, body, err)
			}
		}
	}
	if log.reads != entries {
		t.Errorf("%d reads of the log for %d entries", log.reads, entries)
	}
}
