package transport

import (
	"log/slog"
	"sync"
	"time"
)

// tallyEvery is how often a tally logs what goes on happening.
const tallyEvery = time.Minute

// A tally logs what may happen thousands of times: the first time at once, then
// one line a minute with the number of times since the last line.
type tally struct {
	log   *slog.Logger
	burst int // so many times are logged one by one, until it has not happened for a minute

	mu     sync.Mutex
	last   string
	attrs  []any
	n      int
	all    uint64 // since it was made
	told   int
	timer  *time.Timer // while a minute runs
	closed bool
}

// add counts one more. The line that is logged has the text and the attributes of
// the last one.
func (t *tally) add(text string, attrs ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last, t.attrs = text, attrs
	t.n++
	t.all++
	if t.closed || t.timer != nil && t.told >= t.burst {
		return
	}
	t.tellLocked()
	t.told++
	if t.timer == nil {
		t.timer = time.AfterFunc(tallyEvery, t.minute)
	}
}

// total returns how often it has happened.
func (t *tally) total() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all
}

func (t *tally) minute() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
	case t.n == 0:
		t.timer, t.told = nil, 0
	default:
		t.tellLocked()
		t.timer.Reset(tallyEvery)
	}
}

func (t *tally) tellLocked() {
	t.log.Warn(t.last, append([]any{"times", t.n}, t.attrs...)...)
	t.n = 0
}

// close logs what was counted and not told yet.
func (t *tally) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed = true; t.timer != nil {
		t.timer.Stop()
	}
	if t.n > 0 {
		t.tellLocked()
	}
}
