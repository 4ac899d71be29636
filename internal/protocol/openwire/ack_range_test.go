package openwire

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker"
)

// A modelClient has a prefetch buffer, and acknowledges ranges as ActiveMQ's Java client does.
type modelClient struct {
	byPriority bool
	buffer     []broker.Unacked
	seen       []broker.Unacked // messages that the application has seen since the last acknowledgement
}

func (c *modelClient) receive() {
	next := 0
	for i, u := range c.buffer {
		if c.byPriority && u.Priority > c.buffer[next].Priority {
			next = i
		}
	}
	c.seen = append(c.seen, c.buffer[next])
	c.buffer = slices.Delete(c.buffer, next, next+1)
}

// TestRangesAgainstModel interleaves deliveries, receives and acknowledgements at random. No range
// may cover a message that the application has not seen. No delivery may remain after the
// application has acknowledged all of them.
func TestRangesAgainstModel(t *testing.T) {
	for seed := range uint64(20_000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		c := modelClient{byPriority: seed%2 == 0}
		var held []broker.Unacked
		var passed uint64
		acked, ambiguous, missing := map[uint64]bool{}, map[uint64]struct{}{}, 0
		acknowledge := func() {
			for _, u := range c.seen {
				acked[u.ID] = true
			}
			r := ackRange{first: c.seen[0], last: c.seen[len(c.seen)-1], count: len(c.seen) + missing, ambiguous: ambiguous,
				missing: missing, passed: passed, settles: true}
			res := r.resolve(held, c.byPriority)
			passed = r.passed
			if res.reordered && !c.byPriority {
				t.Fatalf("seed %d: an in-order client was classified as sorting by priority", seed)
			}
			for _, u := range res.covered {
				if !acked[u.ID] {
					t.Fatalf("seed %d: %+v of %v covers %d, the application saw %v", seed, r, held, u.ID, c.seen)
				}
			}
			held = slices.DeleteFunc(held, func(u broker.Unacked) bool { _, covered := find(res.covered, u.ID); return covered })
			c.seen, ambiguous, missing = nil, map[uint64]struct{}{}, res.missing
			for _, u := range res.ambiguous {
				ambiguous[u.ID] = struct{}{}
			}
		}
		for id, priorities := uint64(1), 1+rng.IntN(4); id <= 20 || len(c.buffer) > 0; {
			switch n := rng.IntN(10); {
			case n < 5 && id <= 20:
				u := broker.Unacked{ID: id, Priority: uint8(rng.IntN(priorities))}
				held, c.buffer = append(held, u), append(c.buffer, u)
				id++
			case n < 9 && len(c.buffer) > 0:
				c.receive()
			case n == 9 && len(c.seen) > 0:
				acknowledge()
			}
		}
		if len(c.seen) > 0 {
			acknowledge()
		}
		if len(held) > 0 {
			t.Fatalf("seed %d: deliveries %v remain unacknowledged", seed, held)
		}
	}
}

// runNonBlocking models a client with nonBlockingRedelivery that reports no redelivery. It returns
// false if a range covers an unacknowledged message, or if a delivery remains at the end.
func runNonBlocking(seed uint64, priorities, recovers int) bool {
	rng := rand.New(rand.NewPCG(seed, 0))
	var c modelClient
	var held []broker.Unacked
	var waiting [][]broker.Unacked
	r, acked := ackRange{settles: true}, map[uint64]bool{}
	for id := uint64(1); id <= 12 || len(c.buffer)+len(c.seen)+len(waiting) > 0; {
		switch n := rng.IntN(30); {
		case n < 13 && id <= 12:
			u := broker.Unacked{ID: id, Priority: uint8(rng.IntN(priorities))}
			held, c.buffer = append(held, u), append(c.buffer, u)
			id++
		case 13 <= n && n < 23 && len(c.buffer) > 0:
			c.receive()
		case n == 23 && len(waiting) > 0:
			c.buffer, waiting = append(c.buffer, waiting[0]...), waiting[1:]
		case n < 24 || len(c.seen) == 0:
		case n < 26 && recovers > 0:
			waiting, c.seen = append(waiting, c.seen), nil
			recovers--
		default:
			for _, u := range c.seen {
				acked[u.ID] = true
			}
			r.first, r.last, r.count = c.seen[0], c.seen[len(c.seen)-1], len(c.seen)+r.missing
			res := r.resolve(held, false)
			for _, u := range res.covered {
				if !acked[u.ID] {
					return false
				}
				held = slices.DeleteFunc(held, func(h broker.Unacked) bool { return h.ID == u.ID })
			}
			c.seen, r.ambiguous, r.missing = nil, map[uint64]struct{}{}, res.missing
			for _, u := range res.ambiguous {
				r.ambiguous[u.ID] = struct{}{}
			}
		}
	}
	return len(held) == 0
}

// One recover among equal priorities is always safe. Other histories can produce the ranges of a
// different client (see DESIGN.md), so the test limits how many of them go wrong.
func TestNonBlockingRedeliveryAgainstModel(t *testing.T) {
	for _, c := range []struct{ priorities, recovers, limit int }{{1, 1, 0}, {1, 5, 2}, {3, 1, 1}, {3, 5, 16}} {
		var failed []uint64
		for seed := range uint64(1000) {
			if !runNonBlocking(seed, c.priorities, c.recovers) {
				failed = append(failed, seed)
			}
		}
		if len(failed) > c.limit {
			t.Errorf("%+v: %d seeds fail: %v", c, len(failed), failed)
		}
	}
}
