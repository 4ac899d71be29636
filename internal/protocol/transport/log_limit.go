package transport

import (
	"log/slog"
	"sync"
	"time"
)

// summaryInterval is how often a limitedLog logs a recurring event.
const summaryInterval = time.Minute

// A limitedLog logs an event that may occur thousands of times. It logs the first occurrence
// immediately, and then one line per minute with the number of occurrences since the previous line.
type limitedLog struct {
	log   *slog.Logger
	burst int // occurrences logged individually; the allowance resets after a quiet minute

	mu     sync.Mutex
	last   string
	attrs  []any
	n      int
	all    uint64 // total number of occurrences
	logged int
	timer  *time.Timer // schedules the next summary; nil when idle
	closed bool
}

// add counts one occurrence. A summary line has the text and attributes of the latest occurrence.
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

// total returns the total number of occurrences.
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

// close logs the occurrences that have not been logged yet.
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
