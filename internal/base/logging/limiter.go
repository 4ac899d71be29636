package logging

import (
	"sync"
	"time"
)

// A Limiter limits the rate of log lines, with a token bucket for each kind of line. It counts the
// events that it suppresses, and reports them in a summary, which takes a token like any other line.
// Its fields must not change after the first call.
type Limiter[Kind comparable] struct {
	Burst int           // lines of one kind that may be written at once
	Every time.Duration // interval between the lines of one kind after the burst
	Delay time.Duration // shortest time from a suppressed event to its summary

	// If MaxKinds kinds are being limited, each further kind counts as Other(kind), or as the zero
	// Kind if Other is nil. A MaxKinds of 0 means that there is no bound.
	MaxKinds int
	Other    func(Kind) Kind

	mu struct {
		sync.Mutex
		buckets map[Kind]*bucket
		closed  bool
	}
}

type bucket struct {
	full       time.Time // when the bucket has all its tokens again
	suppressed uint64
	summarize  func(events uint64) // nil unless a summary is pending
	timer      *time.Timer
}

// Allow reports whether the caller may write a line about some events. Otherwise it adds them to the
// next summary of their kind. That summary is written by the function summarize of its first event,
// which must not call the Limiter.
func (l *Limiter[Kind]) Allow(kind Kind, events uint64, summarize func(kind Kind, events uint64)) bool {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.closed {
		return false
	}
	kind, b := l.bucketOf(kind, now)
	if b.full.Before(now) {
		b.full = now
	}
	untilToken := b.full.Sub(now) - time.Duration(l.Burst-1)*l.Every
	if untilToken <= 0 {
		b.full = b.full.Add(l.Every)
		return true
	}
	b.suppressed += events
	if b.summarize == nil {
		b.full = b.full.Add(l.Every)
		b.summarize = func(events uint64) { summarize(kind, events) }
		b.timer = time.AfterFunc(max(untilToken, l.Delay), func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			b.flush()
		})
	}
	return false
}

// bucketOf returns the kind under which a line is counted, and its bucket.
func (l *Limiter[Kind]) bucketOf(kind Kind, now time.Time) (Kind, *bucket) {
	if l.mu.buckets[kind] == nil && !l.makeRoom(now) {
		var other Kind
		if l.Other != nil {
			other = l.Other(kind)
		}
		kind = other
	}
	if l.mu.buckets == nil {
		l.mu.buckets = map[Kind]*bucket{}
	}
	if l.mu.buckets[kind] == nil {
		l.mu.buckets[kind] = new(bucket)
	}
	return kind, l.mu.buckets[kind]
}

// makeRoom reports whether another kind can have a bucket. If necessary, it deletes the idle buckets.
func (l *Limiter[Kind]) makeRoom(now time.Time) bool {
	if l.MaxKinds == 0 || len(l.mu.buckets) < l.MaxKinds {
		return true
	}
	for kind, b := range l.mu.buckets {
		if b.summarize == nil && !b.full.After(now) {
			delete(l.mu.buckets, kind)
		}
	}
	return len(l.mu.buckets) < l.MaxKinds
}

// Close writes the pending summaries. After Close, the Limiter allows no line and writes no summary.
func (l *Limiter[Kind]) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.closed = true
	for _, b := range l.mu.buckets {
		b.flush()
	}
}

// flush writes the pending summary, if there is one.
func (b *bucket) flush() {
	if b.summarize != nil {
		b.timer.Stop()
		b.summarize(b.suppressed)
		b.suppressed, b.summarize = 0, nil
	}
}
