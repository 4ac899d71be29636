package store

import (
	"cmp"
	"slices"
)

// emptiedQueues collects the queues that a generation leaves empty in one part of the index, so
// that queues with adjacent IDs share one range deletion. Otherwise, deleting tens of thousands of
// reply queues would create as many range deletions, which Pebble keeps in memory and searches.
type emptiedQueues struct {
	part   byte
	queues []emptiedQueue
}

type emptiedQueue struct {
	id      QueueID
	hasKeys bool // if false, the queue has nothing to delete and is listed only so that its neighbors' ranges can merge
}

func (e *emptiedQueues) add(id QueueID, hasKeys bool) {
	e.queues = append(e.queues, emptiedQueue{id, hasKeys})
}

// ranges calls f for each range that is to be deleted.
func (e *emptiedQueues) ranges(f func(lo, hi []byte)) {
	slices.SortFunc(e.queues, func(a, b emptiedQueue) int { return cmp.Compare(a.id, b.id) })
	for rest := e.queues; len(rest) > 0; {
		n, hasKeys := 0, false
		for n < len(rest) && rest[n].id == rest[0].id+QueueID(n) {
			hasKeys = hasKeys || rest[n].hasKeys
			n++
		}
		if hasKeys {
			lo, _ := partRange(rest[0].id, e.part)
			_, hi := partRange(rest[n-1].id, e.part)
			f(lo, hi)
		}
		rest = rest[n:]
	}
}
