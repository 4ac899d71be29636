package openwire

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/broker"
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
		acked, ambiguous, missing := map[uint64]bool{}, map[uint64]struct{}{}, 0
		acknowledge := func() {
			for _, u := range c.seen {
				acked[u.ID] = true
			}
			r := ackRange{first: c.seen[0], last: c.seen[len(c.seen)-1], count: len(c.seen) + missing, ambiguous: ambiguous}
			res := r.resolve(held, c.byPriority)
			if res.reordered && !c.byPriority {
				t.Fatalf("seed %d: an in-order client was classified as sorting by priority", seed)
			}
			for _, u := range res.covered {
				if !acked[u.ID] {
					t.Fatalf("seed %d: %+v of %v covers %d, the application saw %v", seed, r, held, u.ID, c.seen)
				}
			}
			held = slices.DeleteFunc(held, func(u broker.Unacked) bool { return slices.Contains(res.covered, u) })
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
