package duplex

import (
	"sync"
	"sync/atomic"
	"time"
)

// Waiting is how many bytes of a connection may always wait behind requests that are held back.
const Waiting = 1 << 20

const (
	takeOverDelay   = 20 * time.Millisecond // with a request, before somebody else reads on; up to twice that
	sharedLimit     = 128 << 20             // bytes that all connections together may have beyond Waiting
	overhead        = 512                   // bytes of a request besides its message
	recheckInterval = time.Second           // between two looks whether other connections have given back what they had of lendable
)

// lent is how much of lendable is in use.
var sharedUsed atomic.Int64

// A Line has the requests of a client that must keep their order: those of a session, for example. Other lines do not
// wait for it. Its fields are changed under Turns.mu.
type Line struct {
	// Held is called when a request of the line is held back, and when none is any more. It asks Turns.Busy
	// for the state of now, since the two calls may overtake each other. It may be nil.
	Held func()

	busy    atomic.Bool // a goroutine of its own does what waits, since a request was held back
	waiting []job
}

// A job is a request that waits in a line.
type job struct {
	size   int
	shared bool // size is part of lent, and not of Turns.bytes
	handle func()
}

// Turns sees to it that a client whose request is held back is still heard.
//
// Normally the reading goroutine handles each request itself. When one takes longer than patience, a second
// goroutine becomes the reader, and the first one belongs to the line of that request: it handles in order what the
// reader leaves there, and goes when nothing is left.
type Turns struct {
	work   *sync.WaitGroup
	read   func()
	closed atomic.Bool
	reader atomic.Int64 // counts the goroutines that became the reader

	current      atomic.Pointer[Line] // whose request the reader is inside of, if that may block
	calls        atomic.Uint64        // how often it was
	timerRunning atomic.Bool          // the timer runs: to stop it after each call would cost more than all the rest

	mu        sync.Mutex
	changed   sync.Cond // less waits, a line is not busy any more, or closed; on mu
	busy      int       // lines
	bytes     int       // that wait
	timer     *time.Timer
	timedCall uint64 // the call that the timer looks at
}

func (t *Turns) init(work *sync.WaitGroup, read func()) {
	t.work, t.read, t.changed.L = work, read, &t.mu
}

// Reader names the reader of now. A reader that finds another name than at its begin has handled a request for so long
// that somebody else reads: it finishes the line of that request, and goes.
func (t *Turns) Reader() int64 { return t.reader.Load() }

// Busy reports whether a request of a line is held back. What belongs behind it is left to the line.
func (t *Turns) Busy(l *Line) bool { return l.busy.Load() }

// Leave leaves a request to a busy line, and waits while there is no room for it. It reports false if the line is not
// busy any more: then the caller handles the request itself. At the end of the connection it is dropped.
func (t *Turns) Leave(l *Line, size int, handle func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for l.busy.Load() && !t.closed.Load() {
		if j := (job{size: size + overhead, handle: handle}); t.admit(&j) {
			l.waiting = append(l.waiting, j)
			return true
		}
		timer := time.AfterFunc(recheckInterval, t.wakeWaiters)
		t.changed.Wait()
		timer.Stop()
	}
	return t.closed.Load()
}

// look has whoever waits for room look again.
func (t *Turns) wakeWaiters() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed.Broadcast()
}

// admit counts a job that is to wait, if there is room. mu is held.
func (t *Turns) admit(j *job) bool {
	if t.bytes == 0 || t.bytes+j.size <= Waiting {
		t.bytes += j.size
		return true
	}
	j.shared = sharedUsed.Add(int64(j.size)) <= sharedLimit
	if !j.shared {
		sharedUsed.Add(-int64(j.size))
	}
	return j.shared
}

// release is the opposite of admit. mu is held.
func (t *Turns) release(j job) {
	if j.shared {
		sharedUsed.Add(-int64(j.size))
	} else {
		t.bytes -= j.size
	}
}

// Do handles a request that may block, or leaves it to its line.
func (t *Turns) Do(l *Line, size int, handle func()) {
	switch {
	case t.closed.Load(), l.busy.Load() && t.Leave(l, size, handle):
	case t.Blocking(l, handle):
		t.Finish(l)
	}
}

// Blocking makes a call that may block. It reports whether somebody else has become the reader because of it: then
// Finish follows, once the request is handled.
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
	t.mu.Lock() // takeOver may not be through
	defer t.mu.Unlock()
	return l.busy.Load()
}

// time looks after some patience whether the call of now still lasts. mu is held.
func (t *Turns) startTimer() {
	t.timedCall = t.calls.Load()
	t.timerRunning.Store(true)
	if t.timer == nil {
		t.timer = time.AfterFunc(takeOverDelay, t.takeOver)
	} else {
		t.timer.Reset(takeOverDelay)
	}
}

// takeOver becomes the reader if the request is still held back.
func (t *Turns) takeOver() {
	t.mu.Lock()
	t.timerRunning.Store(false) // before inside is read: a call that begins now sees to the timer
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
	t.mu.Unlock()
	defer t.work.Done()
	if l.Held != nil {
		l.Held()
	}
	t.read()
}

// Finish handles what waits in a line, until nothing does.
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
		t.release(j)
		t.mu.Unlock()
		j.handle()
	}
	for _, j := range l.waiting {
		t.release(j)
	}
	l.waiting = nil
	l.busy.Store(false)
	t.busy--
	t.mu.Unlock()
	if l.Held != nil {
		l.Held()
	}
}

// Blocked reports whether a request is held back, and others may wait behind it.
func (t *Turns) Blocked() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.busy > 0 && !t.closed.Load()
}

// Idle waits until no request is held back and none waits behind one, or the connection is over.
func (t *Turns) Idle() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.busy > 0 && !t.closed.Load() {
		t.changed.Wait()
	}
}

// Close has nothing more handled. A request that is under way ends with the client's connection at the broker.
func (t *Turns) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed.Store(true)
	t.changed.Broadcast()
}

// Closed reports whether nothing more is to be handled.
func (t *Turns) Closed() bool { return t.closed.Load() }
