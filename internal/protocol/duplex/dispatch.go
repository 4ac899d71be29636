package duplex

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
)

// Waiting is the number of bytes that a client should have in flight, so that the node can queue them behind a blocked request.
const Waiting = 1 << 20

const (
	takeOverDelay   = 20 * time.Millisecond // another goroutine takes over reading when a request has blocked for one to two times this duration
	overhead        = 512                   // bytes charged for each request in addition to its message
	lineBytes       = 8 << 10               // bytes charged for the goroutine of a blocked request
	recheckInterval = time.Second           // interval between checks for free memory, and of an unread socket
)

// A Line is a request queue. It holds requests that must be handled in order, such as those of one
// session. A blocked Line does not delay other Lines. Turns.mu guards changes to its fields.
type Line struct {
	// Held, if not nil, is called when the Line becomes blocked and when it becomes unblocked. The
	// two calls may overtake each other, so Held must get the current state from Turns.Busy.
	Held func()

	busy    atomic.Bool // a request has blocked, and a dedicated goroutine handles the queued requests
	waiting []job
	charged int64 // for the request that has blocked first
}

// A job is a request that is queued in a Line.
type job struct {
	charged int64
	handle  func()
}

// Turns dispatches requests, and keeps a connection reading while a request is blocked.
//
// Normally the reading goroutine handles each request itself. If a request takes longer than
// takeOverDelay, a second goroutine becomes the reader. The first goroutine stays with the Line of
// that request. It handles, in order, the requests that the new reader queues there, and stops when
// the Line is empty.
type Turns struct {
	work    *sync.WaitGroup
	read    func()
	watch   func()                         // if not nil, runs on its own goroutine from the first blocked request until watched returns 0
	input   *requestMemory                 // of the reader's current request, if that is above smallInput; see Conn.Handle
	account atomic.Pointer[budget.Account] // nil before the login, when all frames are small
	closed  atomic.Bool
	reader  atomic.Int64 // incremented each time another goroutine becomes the reader

	current      atomic.Pointer[Line] // Line of the reader's current call, if that call may block
	calls        atomic.Uint64        // number of such calls so far
	timerRunning atomic.Bool          // the timer is left running, because stopping it after each call would dominate the cost

	mu        sync.Mutex
	changed   sync.Cond // uses mu; signalled when a job leaves a Line, a Line is no longer busy, or on Close
	busy      int       // number of busy Lines
	queued    int       // number of jobs in all Lines
	watching  bool      // watch is running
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
		if charged, ok := t.admit(int64(size+overhead), t.queued == 0); ok {
			l.waiting = append(l.waiting, job{charged, handle})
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

// admit charges the memory of a request that waits, and reports whether there was enough. The first small one always fits,
// because the acknowledgements that free the memory may be right behind it.
func (t *Turns) admit(n int64, first bool) (charged int64, ok bool) {
	switch a := t.account.Load(); {
	case a == nil:
		return 0, true
	case first && n <= smallInput:
		a.Force(n)
		return n, true
	default:
		return n, a.TakeSpare(n)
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
	if l == nil || t.closed.Load() || !t.adopt(l) {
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
	if m := t.input; m != nil && (t.busy > 1 || m.size <= budget.FreeInput) { // one connection could otherwise hold all turns
		m.yield()
	}
	t.mu.Unlock()
	defer t.work.Done()
	if l.Held != nil {
		l.Held()
	}
	t.read()
}

// adopt charges the reader's blocked call, and reports whether another goroutine may become the reader. Without memory,
// reading stays paused until a later check. The caller holds t.mu.
func (t *Turns) adopt(l *Line) bool {
	n, ok := t.admit(lineBytes+smallInput/2, t.busy == 0) // a larger request has a requestMemory
	if !ok {
		t.timerRunning.Store(true)
		t.timer.Reset(recheckInterval)
		return false
	}
	if !t.current.CompareAndSwap(l, nil) {
		t.account.Load().Give(n)
		return false
	}
	l.charged = n
	return true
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
		t.mu.Unlock()
		j.handle()
		t.account.Load().Give(j.charged)
	}
	for _, j := range l.waiting {
		l.charged += j.charged
	}
	t.account.Load().Give(l.charged)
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
