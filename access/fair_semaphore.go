package access

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

// turns bound how many hashes are computed at a time. Logins that wait go by the place that they
// come from: each place has one turn after the other, however many others wait there.
type fairSemaphore struct {
	mu      sync.Mutex
	free    int
	waiting map[netip.Prefix][]chan struct{} // closed when it is one's turn
	next    []netip.Prefix                   // places with somebody who waits, in their order
}

func newFairSemaphore(n int) *fairSemaphore {
	return &fairSemaphore{free: n, waiting: map[netip.Prefix][]chan struct{}{}}
}

// take waits for a turn. It reports false if gone is closed before.
func (t *fairSemaphore) acquire(source netip.Prefix, canceled <-chan struct{}) bool {
	t.mu.Lock()
	if t.free > 0 {
		t.free--
		t.mu.Unlock()
		return true
	}
	ready := make(chan struct{})
	if len(t.waiting[source]) == 0 {
		t.next = append(t.next, source)
	}
	t.waiting[source] = append(t.waiting[source], ready)
	t.mu.Unlock()
	select {
	case <-ready:
		return true
	case <-canceled:
		t.cancel(source, ready)
		return false
	}
}

// leave ends a wait. The turn may have come at the same time: then the next one gets it.
func (t *fairSemaphore) cancel(source netip.Prefix, ready chan struct{}) {
	t.mu.Lock()
	i := slices.Index(t.waiting[source], ready)
	if i >= 0 {
		t.waiting[source] = slices.Delete(t.waiting[source], i, i+1)
		if len(t.waiting[source]) == 0 {
			delete(t.waiting, source)
			t.next = slices.Delete(t.next, slices.Index(t.next, source), slices.Index(t.next, source)+1)
		}
	}
	t.mu.Unlock()
	if i < 0 {
		t.release()
	}
}

// giveAfter ends a turn after a pause.
func (t *fairSemaphore) releaseAfter(pause time.Duration) {
	if pause > 0 {
		time.AfterFunc(pause, t.release)
		return
	}
	t.release()
}

// give ends a turn.
func (t *fairSemaphore) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.next) == 0 {
		t.free++
		return
	}
	source := t.next[0]
	t.next = t.next[1:]
	first := t.waiting[source][0]
	if t.waiting[source] = t.waiting[source][1:]; len(t.waiting[source]) == 0 {
		delete(t.waiting, source)
	} else {
		t.next = append(t.next, source)
	}
	close(first)
}
