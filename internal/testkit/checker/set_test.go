package checker

import (
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestSet compares a set with a map under random additions and removals.
func TestSet(t *testing.T) {
	rnd := rand.New(rand.NewPCG(seed.Of(t), 1))
	var s set
	model := map[int]bool{}
	for range 20_000 {
		n := rnd.IntN(200)
		if model[n] = rnd.IntN(3) > 0; model[n] {
			s.add(n)
		} else {
			s.remove(n)
		}
		if n = rnd.IntN(200); s.has(n) != model[n] {
			t.Fatalf("has(%d) is %v", n, !model[n])
		}
		for i := 1; i < len(s.ranges); i++ {
			if s.ranges[i].lo <= s.ranges[i-1].hi+1 {
				t.Fatalf("ranges overlap or are adjacent: %v", s.ranges)
			}
		}
	}
}
