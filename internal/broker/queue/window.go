package queue

import "slices"

// A window is the part of a queue that is in memory, ordered by place. Gone entries are removed
// lazily, in bulk. An entry stays until all queries that started before it was Gone have been
// answered, so that their pages cannot reintroduce it.
type window struct {
	list []*Entry // list[head:] is the window
	head int
	gone int    // entries in the window that are Gone
	kept int    // number of Gone entries that the last rebuild had to keep
	gen  uint64 // incremented when the indexes of entries change

	unready    []bool // for each run of entries: true if it is known to have no Ready entry; see nextReady
	unreadyGen uint64 // the gen to which unready refers
}

// run is the number of entries that nextReady can pass in one step.
const run = 64

// nextReady returns the index of the first Ready entry at or after i, or len(w.list). It remembers the runs without
// such an entry. Otherwise each returned message would cause a search through all later unacknowledged ones.
func (w *window) nextReady(i int) int {
	for from := i; i < len(w.list) && w.list[i].state != Ready; {
		if i++; i%run != 0 {
			continue
		}
		if w.unreadyGen != w.gen {
			w.unready, w.unreadyGen = w.unready[:0], w.gen
		}
		if i-from >= run {
			w.unready = append(w.unready, make([]bool, max(i/run-len(w.unready), 0))...)
			w.unready[i/run-1] = true
		}
		for i/run < len(w.unready) && w.unready[i/run] {
			i += run
		}
	}
	return i
}

// noteReady records that the entry at index i has become Ready.
func (w *window) noteReady(i int) {
	if i/run < len(w.unready) {
		w.unready[i/run] = false
	}
}

// find returns the index of the first entry at or after p, and whether that entry is at p.
func (w *window) find(p Place) (int, bool) {
	lo, hi := w.head, len(w.list)
	if hi > lo && w.list[hi-1].Place.Less(p) {
		return hi, false
	}
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if w.list[mid].Place.Less(p) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(w.list) && w.list[lo].Place == p
}

// insert inserts e at index i, as returned by find.
func (w *window) insert(i int, e *Entry) {
	if i == len(w.list) {
		w.list = append(w.list, e)
		return
	}
	w.list = slices.Insert(w.list, i, e)
	w.gen++
}

// remove removes the entry at index i immediately.
func (w *window) remove(i int) {
	w.list = slices.Delete(w.list, i, i+1)
	w.gen++
}

// compact removes entries that were Gone before the query with ID oldest started. It always removes
// them from the front, and from the middle if they make up more than half of the window.
func (w *window) compact(oldest int64) {
	for w.head < len(w.list) && w.list[w.head].state == Gone && w.list[w.head].when < oldest {
		w.list[w.head] = nil
		w.head++
		w.gone--
	}
	w.kept = min(w.kept, w.gone)
	switch live := len(w.list) - w.head; {
	case w.gone > 64+2*w.kept && w.gone > live/2:
		w.rebuild(oldest)
	case live == 0:
		w.list, w.head = w.list[:0], 0
		if cap(w.list) > 4096 {
			w.list = nil
		}
		w.gen++
	case w.head > 64 && w.head > live:
		n := copy(w.list, w.list[w.head:])
		clear(w.list[n:])
		w.list, w.head = w.list[:n], 0
		w.gen++
	}
}

func (w *window) rebuild(oldest int64) {
	n := 0
	w.gone = 0
	for _, e := range w.list[w.head:] {
		if e.state == Gone {
			if e.when < oldest {
				continue
			}
			w.gone++
		}
		w.list[n] = e
		n++
	}
	clear(w.list[n:])
	w.list, w.head, w.kept = w.list[:n], 0, w.gone
	w.gen++
}

// live returns the entries of the window, including some that are Gone.
func (w *window) live() []*Entry { return w.list[w.head:] }
