package store

import (
	"cmp"
	"slices"
)

// emptied collects the queues of which a generation leaves nothing in one part of the
// index, so that neighbours go in one range. Reply queues that are deleted by the
// ten thousand would otherwise make as many range deletions, which Pebble keeps in
// memory and looks through.
type emptied struct {
	part   byte
	queues []emptiedQueue
}

type emptiedQueue struct {
	id  QueueID
	had bool // something is there; else it only joins its neighbours
}

func (e *emptied) add(id QueueID, had bool) { e.queues = append(e.queues, emptiedQueue{id, had}) }

// ranges calls f for each range that is to be deleted.
func (e *emptied) ranges(f func(lo, hi []byte)) {
	slices.SortFunc(e.queues, func(a, b emptiedQueue) int { return cmp.Compare(a.id, b.id) })
	for rest := e.queues; len(rest) > 0; {
		n, had := 0, false
		for n < len(rest) && rest[n].id == rest[0].id+QueueID(n) {
			had = had || rest[n].had
			n++
		}
		if had {
			lo, _ := partRange(rest[0].id, e.part)
			_, hi := partRange(rest[n-1].id, e.part)
			f(lo, hi)
		}
		rest = rest[n:]
	}
}
