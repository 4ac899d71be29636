package queue

import "container/heap"

// A groupHeap holds a consumer's groups that have a deliverable parked entry, ordered by the
// position of that entry.
type groupHeap []*group

func (h groupHeap) Len() int           { return len(h) }
func (h groupHeap) Less(i, j int) bool { return h[i].parked[0].Place.Less(h[j].parked[0].Place) }
func (h groupHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i, j
}
func (h *groupHeap) Push(x any) {
	g := x.(*group)
	g.at = len(*h)
	*h = append(*h, g)
}
func (h *groupHeap) Pop() any {
	old := *h
	g := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	g.at = -1
	return g
}

// put adds g to the heap, or restores the order after g's first parked entry has changed.
func (h *groupHeap) put(g *group) {
	if g.at >= 0 {
		heap.Fix(h, g.at)
		return
	}
	heap.Push(h, g)
}

func (h *groupHeap) drop(g *group) {
	if g.at >= 0 {
		heap.Remove(h, g.at)
	}
}

// first returns the group with the earliest parked entry, or nil.
func (h *groupHeap) first() *group {
	for len(*h) > 0 {
		g := (*h)[0]
		if g.parked[0].state == Parked {
			return g
		}
		g.prune()
	}
	return nil
}
