// Package wallclock provides the time of day that a node uses for schedules, expiry and the history.
//
// That is the time of the node's own clock, unless the clock is far from the majority's. The node then uses the majority's
// time, so a wrong clock does no harm even before its node has given up leadership, or if no other node can lead.
//
// Nodes exchange a [Reading] several times a second. A Clock carries each reading forward with the monotonic clock, and
// keeps it when the peer goes down. It therefore detects a jump of its own clock at the first call of Now.
package wallclock

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Tolerance is the difference up to which two clocks agree. A wrong clock must come within half of it, so that
	// a clock near the limit does not change sides all the time.
	Tolerance = 30 * time.Second
	// MaxDelay is the longest time that a Reading may have needed to arrive.
	MaxDelay = 5 * time.Second
	// grace is how long a clock that was right must be wrong before it is reported. A correction of all clocks does not
	// reach them at the same moment.
	grace = 5 * time.Second
	// jitter is the change of a peer's time that is put down to the network.
	jitter = time.Second
)

// A Reading is what a node tells the others about its own clock.
type Reading struct {
	Millis int64 // since 1970; 0 if the node tells nothing
	Agreed bool  // a majority agrees with the clock
}

// An origin describes a clock by the time that it would have shown when the Clock was created, in milliseconds since
// 1970. It stays the same until that clock jumps.
type origin int64

func (o origin) near(other origin, limit time.Duration) bool {
	return max(o-other, other-o) <= origin(limit.Milliseconds())
}

type peer struct {
	origin origin
	agreed bool
	heard  time.Duration
}

// A basis is the clock that Now follows.
type basis struct {
	origin origin
	own    bool
}

// A Clock is safe for concurrent use.
type Clock struct {
	own     func() time.Time
	created time.Time
	basis   atomic.Pointer[basis] // nil while no other clock is known

	mu         sync.Mutex
	peers      map[uint64]peer
	notBefore  int64 // milliseconds since 1970
	agreed     bool
	rightUntil time.Duration // the end of grace; 0 if no majority has ever agreed with the clock
}

// New returns the Clock of a node whose own clock is own.
func New(own func() time.Time) *Clock {
	return &Clock{own: own, created: time.Now(), peers: map[uint64]peer{}}
}

// Now returns the time that the node uses.
func (c *Clock) Now() time.Time {
	now, b := c.own(), c.basis.Load()
	if b == nil {
		return now
	}
	age := time.Since(c.created)
	if b.own && b.origin.near(originOf(now.UnixMilli(), age), Tolerance) {
		return now
	}
	return time.UnixMilli(int64(b.origin)).Add(age).In(now.Location())
}

// Ahead returns how far the node's own clock is ahead of Now.
func (c *Clock) Ahead() time.Duration { return c.own().Round(0).Sub(c.Now()) }

func originOf(millis int64, age time.Duration) origin { return origin(millis - age.Milliseconds()) }

// NotBefore names a time that has certainly passed. It helps to choose between clocks without a majority.
func (c *Clock) NotBefore(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notBefore = t.UnixMilli()
}

// Read returns the Reading for the other nodes.
func (c *Clock) Read() Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Reading{c.own().UnixMilli(), c.agreed}
}

// Observe records a peer's Reading, which must not be older than MaxDelay.
func (c *Clock) Observe(id uint64, r Reading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if age := time.Since(c.created); r.Millis == 0 {
		delete(c.peers, id)
	} else {
		c.peers[id] = peer{originOf(r.Millis, age), r.Agreed, age}
	}
}

// Compare compares the node's clock with those of the other voters, and selects the time of Now. It must be called after
// Observe, and regularly. The result is how far the clock is ahead of the majority's, or 0 unless it is known to be wrong.
func (c *Clock) Compare(others []uint64) (ahead time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	age, old := time.Since(c.created), c.basis.Load()
	own, limit := originOf(c.own().UnixMilli(), age), Tolerance
	if old != nil && !old.own {
		limit /= 2
	}
	maps.DeleteFunc(c.peers, func(id uint64, _ peer) bool { return !slices.Contains(others, id) })
	var far []peer
	for _, id := range others {
		if p, known := c.peers[id]; known && !p.origin.near(own, limit) {
			far = append(far, p)
		}
	}
	agreeing := 1 + len(c.peers) - len(far)
	chosen, wrong := own, false
	if c.agreed = 2*agreeing > 1+len(others); c.agreed {
		c.rightUntil = age + grace
	} else {
		chosen, wrong = choose(own, far, originOf(c.notBefore, age))
	}
	switch {
	case len(c.peers) == 0:
		c.basis.Store(nil)
	case chosen != own && old != nil && old.origin.near(chosen, jitter):
		c.basis.Store(&basis{old.origin, false})
	default:
		c.basis.Store(&basis{chosen, chosen == own})
	}
	if !wrong || age < c.rightUntil {
		return 0
	}
	return time.UnixMilli(int64(own)).Sub(time.UnixMilli(int64(chosen)))
}

// choose selects the time of a node with whose clock no majority is known to agree. It reports whether a majority agrees with
// one of the far clocks. If nobody knows which clock is right, it takes the earliest possible time, because a late delivery
// can be made up for, and an early expiry cannot.
func choose(own origin, far []peer, floor origin) (chosen origin, wrong bool) {
	var latest *peer
	for i := range far {
		if p := &far[i]; p.agreed && (latest == nil || p.heard > latest.heard) {
			latest = p
		}
	}
	if latest != nil {
		return latest.origin, true
	}
	chosen = own
	for _, p := range far {
		if p.origin >= floor && (chosen < floor || p.origin < chosen) {
			chosen = p.origin
		}
	}
	return chosen, false
}
