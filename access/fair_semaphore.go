package access

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

// turns bound how many hashes are computed at a time. Logins that wait go by the place that they
// come from: each place has one turn after the other, however many others wait there.
type turns struct {
	mu      sync.Mutex
	free    int
	waiting map[netip.Prefix][]chan struct{} // closed when it is one's turn
	next    []netip.Prefix                   // places with somebody who waits, in their order
}

func newTurns(n int) *turns { return &turns{free: n, waiting: map[netip.Prefix][]chan struct{}{}} }

// take waits for a turn. It reports false if gone is closed before.
func (t *turns) take(place netip.Prefix, gone <-chan struct{}) bool {
	t.mu.Lock()
	if t.free > 0 {
		t.free--
		t.mu.Unlock()
		return true
	}
	mine := make(chan struct{})
	if len(t.waiting[place]) == 0 {
		t.next = append(t.next, place)
	}
	t.waiting[place] = append(t.waiting[place], mine)
	t.mu.Unlock()
	select {
	case <-mine:
		return true
	case <-gone:
		t.leave(place, mine)
		return false
	}
}

// leave ends a wait. The turn may have come at the same time: then the next one gets it.
func (t *turns) leave(place netip.Prefix, mine chan struct{}) {
	t.mu.Lock()
	i := slices.Index(t.waiting[place], mine)
	if i >= 0 {
		t.waiting[place] = slices.Delete(t.waiting[place], i, i+1)
		if len(t.waiting[place]) == 0 {
			delete(t.waiting, place)
			t.next = slices.Delete(t.next, slices.Index(t.next, place), slices.Index(t.next, place)+1)
		}
	}
	t.mu.Unlock()
	if i < 0 {
		t.give()
	}
}

// giveAfter ends a turn after a pause.
func (t *turns) giveAfter(pause time.Duration) {
	if pause > 0 {
		time.AfterFunc(pause, t.give)
		return
	}
	t.give()
}

// give ends a turn.
func (t *turns) give() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.next) == 0 {
		t.free++
		return
	}
	place := t.next[0]
	t.next = t.next[1:]
	first := t.waiting[place][0]
	if t.waiting[place] = t.waiting[place][1:]; len(t.waiting[place]) == 0 {
		delete(t.waiting, place)
	} else {
		t.next = append(t.next, place)
	}
	close(first)
}
