// Package history records what clients did and saw, and judges it. The judge
// knows nothing of the broker: it compares what was confirmed with what came.
//
// It judges while it records, and keeps a message in full only while something
// may still be said about it. What is over for a minute is folded into ranges of
// numbers: so hours of traffic fit into memory, and a message that comes back to
// life after hours is still known.
package history

import (
	"fmt"
	"sync"
	"time"
)

// Key names one message to be sent. A producer counts from 1.
type Key struct {
	Producer string
	Seq      int
}

func (k Key) String() string { return fmt.Sprintf("%s:%d", k.Producer, k.Seq) }

// Rules say what is promised for the messages of a history.
type Rules struct {
	Kind    string // of traffic; complaints begin with it
	Lossy   bool   // what was confirmed need not come: non-persistent messages, say
	Steady  bool   // … but none is left out between two that come on one connection
	Delayed bool   // what is due may not come before; else it may not die before
	Pulse   *Pulse // is told of each confirmation; nil: one of its own

	// Jumped gives by how much clocks were set so far; nil: they never are.
	Jumped func() time.Duration
}

// A History is safe for concurrent use.
type History struct {
	rules Rules

	mu              sync.Mutex
	producers       map[string]*producer
	sent            int
	confirmed       int
	received        int
	dead            int
	outstanding     int // messages that exist and have not been taken yet
	uncertain       int // messages that may be there or not, since the last Verdict
	events          int // since the last folding
	inDoubt         [][]Key
	violations      violationList // whatever consumers there are
	orderViolations violationList // counts where there is one consumer
	changed         chan struct{}
}

// New returns an empty history of messages that may not be lost.
func New() *History { return Under(Rules{}) }

// Under returns an empty history that is judged by the rules.
func Under(r Rules) *History {
	if r.Pulse == nil {
		r.Pulse = new(Pulse)
	}
	return &History{rules: r, producers: map[string]*producer{}, changed: make(chan struct{})}
}

// signal ends an event. mu is held.
func (h *History) signal() {
	close(h.changed)
	h.changed = make(chan struct{})
	if h.events++; h.events > 1000 {
		open := 0
		for _, p := range h.producers {
			open += len(p.open)
		}
		if h.events > open {
			h.compact(time.Now().Add(-retention))
			h.events = 0
		}
	}
}

// Changed is closed at the next event.
func (h *History) Changed() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.changed
}

// Counts gives attempts, confirmed ones and deliveries so far.
func (h *History) Counts() (sent, confirmed, received int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sent, h.confirmed, h.received
}

// Dead gives how many dead letters came.
func (h *History) Dead() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.dead
}

// Drained reports whether every message that must be there was taken: it was
// received, and acknowledged at least in vain.
func (h *History) Drained() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.outstanding == 0
}

// Depth gives how many messages are there at least and at most, while nobody
// consumes.
func (h *History) Depth() (least, most int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.outstanding, h.outstanding + h.uncertain
}

// Missing gives the messages that nobody has taken yet.
func (h *History) Missing() []Key {
	h.mu.Lock()
	defer h.mu.Unlock()
	var missing []Key
	h.each(func(k Key, a *attempt) {
		if h.isOutstanding(a) {
			missing = append(missing, k)
		}
	})
	return missing
}

// Gap gives the longest time without a confirmation within [from, to].
func (h *History) Gap(from, to time.Time) time.Duration { return h.rules.Pulse.Gap(from, to) }
