package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
)

// A queue is deep if it reaches deepMessages or deepBytes. Only the maxDeep deepest queues get split
// keys, because each split key can add a file to a flush.
const (
	deepMessages = 8 << 10
	deepBytes    = 16 << 20
	maxDeep      = 16
)

// spanPolicy makes Pebble end a table at the next split key.
//
// A compaction rewrites all tables of the next level that lie within the key range of its input.
// Without split keys, a flushed table would range from the queue records to the newest entries, and
// each compaction would rewrite the backlog in between.
func (ix *index) spanPolicy(start []byte) (pebble.SpanPolicy, []byte, error) {
	return pebble.SpanPolicy{}, ix.nextSplit(start), nil
}

// nextSplit returns the first split key after key, or nil.
func (ix *index) nextSplit(key []byte) []byte {
	if p := ix.splits.Load(); p != nil {
		keys := *p
		if i := sort.Search(len(keys), func(i int) bool { return bytes.Compare(keys[i], key) > 0 }); i < len(keys) {
			return keys[i]
		}
	}
	return nil
}

// kindSplits returns the split keys that always apply. They keep jobs, entries and bodies out of the tables
// of the other records, so that a damaged message leaves those readable.
func kindSplits() [][]byte {
	return [][]byte{{keyJobPos + 1}, {keyChunk}, {keyChunk + 1}, {inEntries}, {inEntries + 1}, {keyLocations}, {inBodies}}
}

// separateKinds moves the records out of the tables that they share with messages, which an old
// index can have. It copies no entry or body: Pebble narrows the old tables to one kind of key each.
func (w *writer) separateKinds(ctx context.Context) error {
	r := fileRepair{ctx: ctx, s: w.s, ix: w.s.currentIndex()}
	levels, err := r.ix.db.SSTables()
	for _, kinds := range [][2]byte{{keyJobPos + 1, keyChunk}, {keyChunk + 1, inEntries}, {inEntries + 1, inBodies}} {
		records := pebble.KeyRange{Start: []byte{kinds[0]}, End: []byte{kinds[1]}}
		if slices.ContainsFunc(slices.Concat(levels...), func(t pebble.SSTableInfo) bool {
			keys := tableRange(&t)
			return records.OverlapsKeyRange(bytes.Compare, keys) && (keys.Start[0] < kinds[0] || bytes.Compare(keys.End, records.End) > 0)
		}) {
			err = errors.Join(err, r.rewrite(records))
		}
	}
	return err
}

// splitKeys returns, in ascending order, the keys that separate the backlogs of deep queues and
// the locations of retained bodies from the keys that the generation writes.
func (f *flush) splitKeys() [][]byte {
	deep := f.s.deepQueues()
	keys := kindSplits()
	for _, home := range deep {
		for _, part := range []byte{inEntries, inBodies} {
			lo, hi := partRange(home, part)
			keys = append(keys, lo, hi)
		}
	}
	for _, d := range f.sl.gen.deltas {
		if home := d.queue.home; slices.Contains(deep, home) {
			for i := range d.lanes { // separate the new entries from deletions and from other lanes
				lane := d.lanes[i].lane
				keys = append(keys, appendPosKey(nil, home, inEntries, Pos{lane, d.first}), appendPosKey(nil, home, inEntries, Pos{lane + 1, 0}))
			}
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	return keys
}

// deepQueues returns the homes of the deepest queues.
func (s *Store) deepQueues() []QueueID {
	type backlog struct {
		home   QueueID
		weight uint64
	}
	var deep []backlog
	s.mu.RLock()
	for _, q := range s.mu.queues {
		if weight := max(q.depth, q.bytes/(deepBytes/deepMessages)); weight >= deepMessages {
			deep = append(deep, backlog{q.home, weight})
		}
	}
	s.mu.RUnlock()
	slices.SortFunc(deep, func(a, b backlog) int { return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.home, b.home)) })
	homes := make([]QueueID, min(len(deep), maxDeep))
	for i := range homes {
		homes[i] = deep[i].home
	}
	return homes
}
