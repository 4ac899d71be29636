package store

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// fillQueues commits one log entry with n messages for each of the queues.
func fillQueues(log *memLog, queues []QueueID, n int, body []byte) {
	var batches [][]byte
	for range n {
		for _, q := range queues {
			var b Batch
			b.Enqueue(Enqueue{Targets: []Target{{Queue: q}}, Header: []byte("h"), Body: body})
			batches = append(batches, frame(b.buf, b.version, len(b.ends)))
		}
	}
	log.commit(batches...)
}

func createQueues(t *testing.T, s *Store, n int) (queues []QueueID) {
	for i := range n {
		var b Batch
		b.CreateQueue(KindQueue, fmt.Sprint("other", i), nil)
		queues = append(queues, propose(t, s, &b)[0].Queue)
	}
	return queues
}

// flushedTables writes the active generation and returns all tables of the index.
func flushedTables(t *testing.T, s *Store) (tables []pebble.SSTableInfo) {
	t.Helper()
	_, err := s.atState(func(ix *index, _ metaRecord) error {
		levels, err := ix.db.SSTables()
		tables = slices.Concat(levels...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tables
}

// A table whose key range includes a backlog makes the next compaction rewrite that backlog.
func TestNewTablesDoNotSpanBacklog(t *testing.T) {
	s, log, before := newRig(t, vfs.NewMem(), Options{})
	others := createQueues(t, s, 2)
	deep, after := others[0], others[1]
	fillQueues(log, []QueueID{deep}, deepMessages+1, []byte("body"))
	var firstGeneration uint64
	for _, info := range flushedTables(t, s) {
		firstGeneration = max(firstGeneration, uint64(info.LargestSeqNum))
	}

	var b Batch
	b.Remove(deep, Pos{Seq: 1})
	propose(t, s, &b)
	fillQueues(log, []QueueID{before, deep, after}, 10, []byte("body"))
	newTables := 0
	for _, info := range flushedTables(t, s) {
		if uint64(info.LargestSeqNum) <= firstGeneration {
			continue
		}
		newTables++
		middle := string(appendPosKey(nil, deep, inEntries, Pos{Seq: deepMessages / 2}))
		if string(info.Smallest.UserKey) <= middle && middle <= string(info.Largest.UserKey) {
			t.Errorf("the table from %x to %x spans the backlog", info.Smallest.UserKey, info.Largest.UserKey)
		}
	}
	if newTables == 0 {
		t.Error("the second generation wrote no table")
	}
}
