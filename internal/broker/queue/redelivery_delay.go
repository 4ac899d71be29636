package queue

import "container/heap"

// delays holds the entries that are waiting for a redelivery delay to end.
type delays struct {
	fresh []*Entry // their delays start at the next Dispatch
	heap  dueHeap
}

// drop removes e, which is no longer Delayed, from the heap. If e stayed there, its stale due time
// could hold up the other entries. An entry in fresh needs no removal, because releaseDue skips it.
func (d *delays) drop(e *Entry) {
	if e.heapIndex > 0 {
		heap.Remove(&d.heap, int(e.heapIndex-1))
	}
}

type dueHeap []*Entry

func (h dueHeap) Len() int { return len(h) }
func (h dueHeap) Less(i, j int) bool {
	if h[i].when != h[j].when {
		return h[i].when < h[j].when
	}
	return h[i].Place.Less(h[j].Place)
}
func (h dueHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex, h[j].heapIndex = int32(i+1), int32(j+1)
}
func (h *dueHeap) Push(x any) {
	e := x.(*Entry)
	*h = append(*h, e)
	e.heapIndex = int32(len(*h))
}
func (h *dueHeap) Pop() any {
	old := *h
	e := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	e.heapIndex = 0
	return e
}

// delay returns the redelivery delay in milliseconds for e, whose delivery has just failed.
func (l *Limits) delay(e *Entry) int64 { return l.Delay(e.Count) }

// Delay returns the delay before a redelivery in milliseconds. Attempts are numbered from 1.
func (l *Limits) Delay(attempt uint32) int64 {
	d := float64(l.RedeliveryDelay)
	switch {
	case l.RedeliveryBackOff <= 1 && attempt > 1 && l.NextRedeliveryDelay > 0:
		d = float64(l.NextRedeliveryDelay)
	case l.RedeliveryBackOff > 1:
		for n := uint32(1); n < attempt && d < 1e15; n++ {
			d *= l.RedeliveryBackOff
		}
	}
	if l.MaxRedeliveryDelay > 0 && attempt > 1 {
		d = min(d, float64(l.MaxRedeliveryDelay))
	}
	return int64(d)
}

// startDelay delays the returned entry e by d milliseconds. Its message group is delayed too.
func (m *Machine) startDelay(e *Entry, d int64) {
	m.setDelayed(e)
	e.when = d
	m.delays.fresh = append(m.delays.fresh, e)
	if !e.Volatile {
		m.emit(Effect{Action: Delay, Entry: e, N: int(d)})
	}
}

// DelayUntil marks an entry that was read from the store as delayed until due, in milliseconds
// since 1970. It must be called before the entry is passed to the machine.
func (e *Entry) DelayUntil(due int64) { e.when, e.deferred = due, true }

// continueDelay delays a ready entry whose delay began earlier.
func (m *Machine) continueDelay(e *Entry) {
	e.deferred = false
	m.setDelayed(e)
	heap.Push(&m.delays.heap, e)
}

func (m *Machine) setDelayed(e *Entry) {
	if e.blocksGroup() {
		m.groupDelayed(e)
	}
	m.set(e, Delayed)
	if !e.Volatile {
		e.Value = nil
	}
}

// releaseDue makes the entries whose delays have ended Ready.
func (m *Machine) releaseDue(now int64) {
	for _, e := range m.delays.fresh {
		if e.state == Delayed {
			e.when += now
			heap.Push(&m.delays.heap, e)
		}
	}
	clear(m.delays.fresh)
	m.delays.fresh = m.delays.fresh[:0]
	for len(m.delays.heap) > 0 && m.delays.heap[0].when <= now {
		m.endWait(m.delays.heap[0], Ready) // also removes the entry from the heap
	}
}

// SetBack adjusts for a clock that was set back by ms milliseconds, so that delays do not become
// longer.
func (m *Machine) SetBack(ms int64) {
	for _, e := range m.delays.heap {
		e.when -= ms
	}
	if m.gate.since != 0 {
		m.gate.since -= ms
	}
	m.marks.reviewAt, m.marks.retryAt = max(m.marks.reviewAt-ms, 0), max(m.marks.retryAt-ms, 0)
}

// Due returns the time at which Dispatch must be called even if no event occurs, in milliseconds
// since 1970. It returns 0 if there is no such time.
func (m *Machine) Due() int64 {
	due := Earliest(m.gate.due(m), m.marks.wakeAt())
	if len(m.delays.heap) > 0 {
		due = Earliest(due, m.delays.heap[0].when)
	}
	return due
}

// Earliest returns the smallest non-zero time, or 0 if there is none.
func Earliest(times ...int64) int64 {
	first := int64(0)
	for _, t := range times {
		if t != 0 && (first == 0 || t < first) {
			first = t
		}
	}
	return first
}
