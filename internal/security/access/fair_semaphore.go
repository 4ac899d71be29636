package access

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

// A fairSemaphore limits the number of concurrent expensive logins. Waiters are grouped by source
// address, and the sources are served round-robin, so many waiters from one source do not starve
// the others.
type fairSemaphore struct {
	mu      sync.Mutex
	free    int
	waiting map[netip.Prefix][]chan struct{} // each channel is closed when its waiter gets a slot
	next    []netip.Prefix                   // sources that have waiters, in service order
}

func newFairSemaphore(n int) *fairSemaphore {
	return &fairSemaphore{free: n, waiting: map[netip.Prefix][]chan struct{}{}}
}

// acquire waits for a slot. It returns false if canceled is closed first.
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

// cancel removes a waiter. If the waiter was granted a slot at the same moment, the slot passes to
// the next waiter.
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

// releaseAfter releases a slot after a delay.
func (t *fairSemaphore) releaseAfter(pause time.Duration) {
	if pause > 0 {
		time.AfterFunc(pause, t.release)
		return
	}
	t.release()
}

// release releases a slot.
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
