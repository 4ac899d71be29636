package duplex

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
)

// Waiting is the number of bytes that each connection may always queue behind blocked requests.
const Waiting = 1 << 20

const (
	takeOverDelay   = 20 * time.Millisecond // another goroutine takes over reading when a request has blocked for one to two times this duration
	overhead        = 512                   // bytes charged for each request in addition to its message
	recheckInterval = time.Second           // interval between checks for free space in the shared queue space, and of an unread socket
)

// usedPerFree limits a connection's part of a shared space to this multiple of the free bytes. One connection
// thus leaves a quarter of that space to the others, and the next one a quarter of the rest.
const usedPerFree = 3

// sharedUsed is the number of bytes that all connections together have queued beyond Waiting.
var sharedUsed atomic.Int64

// A Line is a request queue. It holds requests that must be handled in order, such as those of one
// session. A blocked Line does not delay other Lines. Turns.mu guards changes to its fields.
type Line struct {
	// Held, if not nil, is called when the Line becomes blocked and when it becomes unblocked. The
	// two calls may overtake each other, so Held must get the current state from Turns.Busy.
	Held func()

	busy    atomic.Bool // a request has blocked, and a dedicated goroutine handles the queued requests
	waiting []job
}

// A job is a request that is queued in a Line.
type job struct {
	size   int
	shared bool // size is charged to sharedUsed instead of Turns.bytes
	handle func()
	memory *requestMemory // of a large request that is not charged to sharedUsed
}

// Turns dispatches requests, and keeps a connection reading while a request is blocked.
//
// Normally the reading goroutine handles each request itself. If a request takes longer than
// takeOverDelay, a second goroutine becomes the reader. The first goroutine stays with the Line of
// that request. It handles, in order, the requests that the new reader queues there, and stops when
// the Line is empty.
type Turns struct {
	work   *sync.WaitGroup
	read   func()
	watch  func()                        // if not nil, runs on its own goroutine from the first blocked request until watched returns 0
	input  **requestMemory               // where the reader keeps the memory of its current request; see Conn.Handle
	budget atomic.Pointer[budget.Budget] // nil before the login, when all frames are small
	closed atomic.Bool
	reader atomic.Int64 // incremented each time another goroutine becomes the reader

	current      atomic.Pointer[Line] // Line of the reader's current call, if that call may block
	calls        atomic.Uint64        // number of such calls so far
	timerRunning atomic.Bool          // the timer is left running, because stopping it after each call would dominate the cost

	mu        sync.Mutex
	changed   sync.Cond // uses mu; signalled when a job leaves a Line, a Line is no longer busy, or on Close
	busy      int       // number of busy Lines
	queued    int       // number of jobs in all Lines
	watching  bool      // watch is running
	bytes     int       // queued bytes that are charged to this connection
	shared    int       // queued bytes that are charged to sharedUsed
	timer     *time.Timer
	timedCall uint64 // value of calls when the timer was started
}

func (t *Turns) init(work *sync.WaitGroup, read func()) {
	t.work, t.read, t.changed.L = work, read, &t.mu
}

// Reader returns the ID of the current reader. If the ID has changed after a goroutine has handled
// a request, another goroutine has taken over reading. The previous reader must then finish the
// Line of that request and stop.
func (t *Turns) Reader() int64 { return t.reader.Load() }

// Busy reports whether l has a blocked request. If so, later requests for l must be queued with
// [Turns.Leave].
func (t *Turns) Busy(l *Line) bool { return l.busy.Load() }

// Leave appends a request to the queue of a busy Line, and blocks while the queue limits are
// reached. It returns false if the Line is no longer busy, and the caller must then handle the
// request itself. If the connection has closed, the request is dropped.
func (t *Turns) Leave(l *Line, size int, handle func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for l.busy.Load() && !t.closed.Load() {
		if j := (job{size: size + overhead, handle: handle}); t.admit(&j) {
			if size > Waiting && !j.shared && t.input != nil {
				j.memory, *t.input = *t.input, nil
			}
			l.waiting = append(l.waiting, j)
			t.queued++
			return true
		}
		timer := time.AfterFunc(recheckInterval, t.wakeWaiters)
		t.changed.Wait()
		timer.Stop()
	}
	return t.closed.Load()
}

// wakeWaiters makes goroutines that wait for queue space check again.
func (t *Turns) wakeWaiters() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed.Broadcast()
}

// admit reserves queue space for a job, and reports whether there was enough. The caller holds
// t.mu.
func (t *Turns) admit(j *job) bool {
	if t.bytes == 0 || t.bytes+j.size <= Waiting {
		t.bytes += j.size
		return true
	}
	if j.shared = takeShared(j.size, t.shared/usedPerFree, t.budget.Load()); j.shared {
		t.shared += j.size
	}
	return j.shared
}

// takeShared is take for sharedUsed.
func takeShared(n, spare int, b *budget.Budget) bool {
	return take(&sharedUsed, n, spare, b.Of(limits.BlockedMemory))
}

// take adds n bytes to used if that leaves at least spare bytes below the limit, and reports whether it did.
func take(used *atomic.Int64, n, spare int, limit int64) bool {
	fits := used.Add(int64(n))+int64(spare) <= limit
	if !fits {
		used.Add(-int64(n))
	}
	return fits
}

// release frees the space that admit reserved. The caller holds t.mu.
func (t *Turns) release(j job) {
	if j.shared {
		sharedUsed.Add(-int64(j.size))
		t.shared -= j.size
	} else {
		t.bytes -= j.size
	}
}

// Do handles a request that may block, or queues it if its Line is busy.
func (t *Turns) Do(l *Line, size int, handle func()) {
	switch {
	case t.closed.Load(), l.busy.Load() && t.Leave(l, size, handle):
	case t.Blocking(l, handle):
		t.Finish(l)
	}
}

// Blocking runs a call that may block. It reports whether another goroutine became the reader
// during the call. In that case the caller must call Finish after it has handled the request.
func (t *Turns) Blocking(l *Line, call func()) bool {
	if l.busy.Load() { // the caller is not the reader
		call()
		return false
	}
	t.calls.Add(1)
	t.current.Store(l)
	if !t.timerRunning.Load() {
		t.mu.Lock()
		t.startTimer()
		t.mu.Unlock()
	}
	call()
	if t.current.CompareAndSwap(l, nil) {
		return false
	}
	t.mu.Lock() // wait for takeOver to finish its update
	defer t.mu.Unlock()
	return l.busy.Load()
}

// startTimer schedules a check of whether the current call is still running after takeOverDelay.
// The caller holds t.mu.
func (t *Turns) startTimer() {
	t.timedCall = t.calls.Load()
	t.timerRunning.Store(true)
	if t.timer == nil {
		t.timer = time.AfterFunc(takeOverDelay, t.takeOver)
	} else {
		t.timer.Reset(takeOverDelay)
	}
}

// takeOver makes the calling goroutine the reader if the timed call is still blocked.
func (t *Turns) takeOver() {
	t.mu.Lock()
	t.timerRunning.Store(false) // before current is read, so that a call that starts now restarts the timer
	l := t.current.Load()
	if l != nil && t.timedCall != t.calls.Load() {
		t.startTimer()
		l = nil
	}
	if l == nil || t.closed.Load() || !t.current.CompareAndSwap(l, nil) {
		t.mu.Unlock()
		return
	}
	l.busy.Store(true)
	t.busy++
	t.reader.Add(1)
	t.work.Add(1)
	if t.watch != nil && !t.watching {
		t.watching = true
		t.work.Go(t.watch)
	}
	if t.input != nil {
		t.limitTurns(*t.input)
	}
	t.mu.Unlock()
	defer t.work.Done()
	if l.Held != nil {
		l.Held()
	}
	t.read()
}

// limitTurns ends the turn of a large request while several Lines are blocked. One connection could otherwise
// hold the whole budget. m may be nil. The caller holds t.mu.
func (t *Turns) limitTurns(m *requestMemory) {
	if m != nil && t.busy > 1 {
		m.yield()
	}
}

// Finish handles the queued requests of a Line until it is empty.
func (t *Turns) Finish(l *Line) {
	for {
		t.mu.Lock()
		t.changed.Broadcast()
		if len(l.waiting) == 0 || t.closed.Load() {
			break
		}
		j := l.waiting[0]
		l.waiting[0] = job{}
		l.waiting = l.waiting[1:]
		t.queued--
		if j.shared && j.size > Waiting { // it may block too, and so stays charged
			j.memory = &requestMemory{size: j.size, shared: true}
			t.shared -= j.size
		} else {
			t.release(j)
			t.limitTurns(j.memory)
		}
		t.mu.Unlock()
		j.handle()
		j.memory.release()
	}
	for _, j := range l.waiting {
		t.release(j)
		j.memory.release()
	}
	t.queued -= len(l.waiting)
	l.waiting = nil
	l.busy.Store(false)
	t.busy--
	t.mu.Unlock()
	if l.Held != nil {
		l.Held()
	}
}

// Blocked reports whether any Line has a blocked request.
func (t *Turns) Blocked() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.busy > 0 && !t.closed.Load()
}

// watched returns the number of blocked and queued requests. After 0, the caller must end watch.
func (t *Turns) watched() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watching = t.busy > 0
	return t.busy + t.queued
}

// Idle waits until no request is blocked or queued, or until the connection closes.
func (t *Turns) Idle() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.busy > 0 && !t.closed.Load() {
		t.changed.Wait()
	}
}

// Close stops the handling of requests. A request in progress ends when the broker's side of the
// connection closes.
func (t *Turns) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed.Store(true)
	t.changed.Broadcast()
}

// Closed reports whether Close has been called.
func (t *Turns) Closed() bool { return t.closed.Load() }
