package main

import (
	"sync/atomic"
	"time"
)

// A quota decides when a group of producers sends, and records the sent messages. It has a deadline,
// an optional message limit and an optional rate.
type quota struct {
	until     time.Time
	limit     int64 // maximum number of messages; 0 means no limit
	unstamped bool  // the messages have no send time

	// If turns is not nil, it replaces the deadline: each element permits one message with that
	// stamp, and closing the channel ends the quota.
	turns <-chan stamp

	interval time.Duration
	next     atomic.Int64 // scheduled time of the latest send in Unix nanoseconds; used if interval is set
	sent     atomic.Int64
	sum      atomic.Int64
}

// newQuota returns a quota that lasts for d. If n is not 0, it also ends after n messages.
func newQuota(d time.Duration, n int) *quota {
	return &quota{until: time.Now().Add(d), limit: int64(n)}
}

// paced schedules n messages per second until the deadline. Each message is stamped with its
// scheduled time, and a late message is still sent. The latency therefore includes the time for
// which a stalled broker held up the producers (no coordinated omission).
func (q *quota) paced(n int) *quota {
	q.interval = time.Second / time.Duration(n)
	q.next.Store(time.Now().UnixNano())
	return q
}

// take waits until another message is due and returns the send time for its body. It returns false
// if the quota is used up.
func (q *quota) take() (time.Time, bool) {
	at, ok := q.due()
	if !ok {
		return at, false
	}
	if n := q.sent.Add(1); q.limit > 0 && n > q.limit {
		q.sent.Add(-1)
		return at, false
	}
	if q.unstamped {
		at = stamp(0).time()
	}
	q.sum.Add(at.UnixNano())
	return at, true
}

func (q *quota) due() (time.Time, bool) {
	switch {
	case q.turns != nil:
		s, ok := <-q.turns
		return s.time(), ok
	case q.interval > 0:
		at := stamp(q.next.Add(int64(q.interval))).time()
		if at.After(q.until) {
			return at, false
		}
		if wait := time.Until(at); wait > 0 {
			<-time.After(wait)
		}
		return at, true
	}
	now := time.Now()
	return now, now.Before(q.until)
}

// ahead reports whether the next message of a paced quota is not due yet. A producer must then flush
// its buffer before it calls take.
func (q *quota) ahead() bool {
	return q.interval > 0 && q.next.Load()+int64(q.interval) > time.Now().UnixNano()
}

// total returns the messages that were taken so far.
func (q *quota) total() total { return total{q.sent.Load(), q.sum.Load()} }
