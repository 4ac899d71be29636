package store

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
)

// countingLog counts reads of log entries.
type countingLog struct {
	*memLog
	reads int
}

func (l *countingLog) Entry(i wal.Index) ([]byte, error) {
	l.reads++
	return l.memLog.Entry(i)
}

// TestBodiesOfOneEntry reads many small bodies that are in one log entry and not in memory. The
// entry must be read only once, and no body may keep it in memory.
func TestBodiesOfOneEntry(t *testing.T) {
	s, mem, q := newRig(t, vfs.NewMem(), Options{GenerationBodies: 1})
	log := &countingLog{memLog: mem}
	s.SetLog(log)
	const n = 200
	var batches [][]byte
	for i := range n {
		var b Batch
		b.Enqueue(Enqueue{Targets: []Target{{Queue: q}}, Header: []byte("h"), Body: fmt.Appendf(nil, "%01000d", i)})
		batches = append(batches, frame(b.buf, b.version, len(b.ends)))
	}
	log.commit(batches...)
	list, err := s.Load(q, Pos{}, n, 1<<20)
	if err != nil || len(list) != n {
		t.Fatal(len(list), err)
	}
	for i := range list {
		body, err := s.Body(q, &list[i])
		if want := fmt.Appendf(nil, "%01000d", i); err != nil || !bytes.Equal(body, want) {
			t.Fatalf("body %d: %.20s, %v", i, body, err)
		}
		if cap(body) > 2048 {
			t.Fatalf("body %d holds %d bytes", i, cap(body))
		}
	}
	if log.reads != 1 {
		t.Errorf("%d reads of the log for one entry", log.reads)
	}
}

// TestLogCacheIsBounded checks that the log cache respects its limits on bytes and entries.
func TestLogCacheIsBounded(t *testing.T) {
	const logCacheBytes = 8 << 20
	var h logCache
	for i := range 1000 {
		h.put(wal.Index(i), make([]byte, 1<<20>>(i%12)), logCacheBytes)
		if h.bytes > logCacheBytes || len(h.entries) > logCacheEntries {
			t.Fatalf("%d bytes in %d entries are cached", h.bytes, len(h.entries))
		}
		if h.get(wal.Index(i)) == nil {
			t.Fatalf("entry %d is not cached", i)
		}
	}
}
