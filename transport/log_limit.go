package transport

import (
	"log/slog"
	"sync"
	"time"
)

// tallyEvery is how often a tally logs what goes on happening.
const summaryInterval = time.Minute

// A tally logs what may happen thousands of times: the first time at once, then
// one line a minute with the number of times since the last line.
type limitedLog struct {
	log   *slog.Logger
	burst int // so many times are logged one by one, until it has not happened for a minute

	mu     sync.Mutex
	last   string
	attrs  []any
	n      int
	all    uint64 // since it was made
	logged int
	timer  *time.Timer // while a minute runs
	closed bool
}

// add counts one more. The line that is logged has the text and the attributes of
// the last one.
func (t *limitedLog) add(text string, attrs ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last, t.attrs = text, attrs
	t.n++
	t.all++
	if t.closed || t.timer != nil && t.logged >= t.burst {
		return
	}
	t.logLocked()
	t.logged++
	if t.timer == nil {
		t.timer = time.AfterFunc(summaryInterval, t.summarize)
	}
}

// total returns how often it has happened.
func (t *limitedLog) total() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all
}

func (t *limitedLog) summarize() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
	case t.n == 0:
		t.timer, t.logged = nil, 0
	default:
		t.logLocked()
		t.timer.Reset(summaryInterval)
	}
}

func (t *limitedLog) logLocked() {
	t.log.Warn(t.last, append([]any{"times", t.n}, t.attrs...)...)
	t.n = 0
}

// close logs what was counted and not told yet.
func (t *limitedLog) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed = true; t.timer != nil {
		t.timer.Stop()
	}
	if t.n > 0 {
		t.logLocked()
	}
}
