package store

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// With split keys, a queue that grows slowly gets small tables in every generation. These tables do
// not overlap, so Pebble never merges them. The store merges them when smallRun tables of less than
// smallTable bytes are adjacent.
const (
	smallTable = 128 << 10
	smallRun   = 32
)

// mergeSmallTables merges one run of small tables. It reports whether there was such a run.
func (ix *index) mergeSmallTables(ctx context.Context) (bool, error) {
	if p := ix.splits.Load(); p == nil || len(*p) == 0 {
		return false, nil
	}
	levels, err := ix.levels()
	if err != nil {
		return false, err
	}
	run := ix.findSmallRun(slices.Concat(levels...))
	if run == nil {
		return false, nil
	}
	// Pebble rewrites the lowest level only below a table of a higher level. The deletions of two
	// unused keys form such a table.
	first, last := run[0].Smallest.UserKey, run[len(run)-1].Smallest.UserKey
	b := ix.db.NewBatch()
	if err := errors.Join(b.Delete(unusedKeyAfter(first), nil), b.Delete(unusedKeyAfter(last), nil)); err != nil {
		return false, errors.Join(err, b.Close())
	}
	if err := ix.db.Apply(b, noSync); err != nil {
		return false, err
	}
	return true, plainError(ix.db.Compact(ctx, first, unusedKeyAfter(last), false))
}

// findSmallRun returns smallRun adjacent small tables with no split key between them, or nil.
func (ix *index) findSmallRun(tables []pebble.SSTableInfo) []pebble.SSTableInfo {
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	from := 0
	for i := range tables {
		key := tables[i].Smallest.UserKey
		if tables[i].Size >= smallTable || len(key) == 0 || key[0] == keyWindow {
			from = i + 1
			continue
		}
		if !bytes.Equal(ix.nextSplit(tables[from].Smallest.UserKey), ix.nextSplit(key)) {
			from = i
		}
		if i+1-from == smallRun {
			return tables[from : i+1]
		}
	}
	return nil
}

// unusedKeyAfter returns a key that closely follows key and is too long to be in use. key must not
// belong to a producer window, because those keys have any length.
func unusedKeyAfter(key []byte) []byte { return slices.Concat(key, make([]byte, 64)) }
