package membership

import (
	"testing"
	"time"
)

// Former members recognize the successors of their cluster across several recoveries, even with
// clock skew. Of two recoveries from the same cluster, the later wins.
func TestLineage(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	first := NewCluster()
	second, later, twin := Successor(first, now), Successor(first, now.Add(time.Minute)), Successor(first, now)
	third := Successor(second, now.Add(-time.Hour))
	for _, c := range []struct {
		name              string
		a, b              [16]byte
		succeeds, related bool
	}{
		{"successor", second, first, true, true},
		{"successor of the successor", third, second, true, true},
		{"second successor and the original", third, first, true, true},
		{"backwards", first, second, false, true},
		{"two recoveries from one cluster", later, second, true, true},
		{"two recoveries from one cluster, backwards", second, later, false, true},
		{"another cluster", Successor(NewCluster(), now), first, false, false},
		{"itself", second, second, false, false},
		{"former cluster unknown", Successor([16]byte{}, now), [16]byte{}, false, false},
	} {
		if got := Succeeds(c.a, c.b); got != c.succeeds {
			t.Errorf("%s: succeeds is %t", c.name, got)
		}
		if got := Related(c.a, c.b); got != c.related {
			t.Errorf("%s: related is %t", c.name, got)
		}
	}
	if Succeeds(second, twin) == Succeeds(twin, second) {
		t.Error("two recoveries in the same second have no winner")
	}
}
