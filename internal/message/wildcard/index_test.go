package wildcard

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The index must return what a comparison with every stored name returns, while it grows and shrinks.
func TestIndexAgreesWithOverlap(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	name := func() string {
		parts := make([]string, 1+rnd.IntN(5))
		for i := range parts {
			if parts[i] = []string{"a", "a", "a-", "ab", "", "*", "*", ">", "*a"}[rnd.IntN(9)]; rnd.IntN(3) == 0 {
				parts[i] = fmt.Sprint(rnd.IntN(200)) // wide branches make searches change their list
			}
		}
		return strings.Join(parts, ".")
	}
	const steps = 3000
	var x Index[uint64]
	var stored []string // by id; "gone" after the removal
	for step := range steps {
		if rnd.IntN(steps) > step {
			stored = append(stored, name())
			x.Add(stored[len(stored)-1], uint64(len(stored)-1), uint64(len(stored)-1))
		} else {
			id := rnd.IntN(len(stored))
			x.Delete(stored[id], uint64(id))
			stored[id] = "gone"
		}
		if step%10 != 0 {
			continue
		}
		pattern := name()
		var ids []uint64
		var reached, prefixed []string
		for id, n := range stored {
			if n == "gone" {
				continue
			}
			if Overlap(pattern, n) {
				ids = append(ids, uint64(id))
			}
			if Reaches(pattern, n) {
				reached = append(reached, n)
			}
			if strings.HasPrefix(n, pattern) {
				prefixed = append(prefixed, n)
			}
		}
		if got := x.Overlapping(pattern); !slices.Equal(got, ids) {
			t.Fatalf("%q overlaps %v, want %v", pattern, got, ids)
		}
		wantNames(t, pattern, x.Reached(pattern), reached)
		wantNames(t, pattern, x.WithPrefix(pattern), prefixed)
	}
	if x.skipping[0].Load() == nil {
		t.Error("no search has needed a second list")
	}
}

func wantNames(t *testing.T, query string, found func(func(string, uint64) bool), want []string) {
	t.Helper()
	var got []string
	for name := range found {
		got = append(got, name)
	}
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Fatalf("%q finds %q, want %q", query, got, want)
	}
}

func TestIndexReadsLists(t *testing.T) {
	var x Index[string]
	done := x.Load()
	x.AddList("b.>,a.x,b.y,a.x", 2, "list")
	x.Add("a.*", 1, "pattern")
	done()
	for names, want := range map[string][]string{"a.x": {"pattern", "list"}, "b.y": {"list"}, "c,a.y": {"pattern"}, "a.x,b": {"pattern", "list"}, "c": nil} {
		if got := x.Overlapping(names); !slices.Equal(got, want) {
			t.Errorf("%s overlaps %v, want %v", names, got, want)
		}
	}
	x.DeleteList("b.>,a.x,b.y,a.x", 2)
	if x.Delete("a.*", 1); !x.Empty() {
		t.Errorf("%v remain", x.Overlapping(">"))
	}
}

// A search with one result takes few steps among many names, wherever the wildcards are.
func TestSearchCostsWhatItFinds(t *testing.T) {
	for _, c := range []struct{ stored, pattern string }{
		{"dev.#.config", "dev.7.>"},
		{"dev.#.config", "*.7.*"},
		{"dev.#.>", "dev.7.config"},
		{"*.#.>", "dev.7.config"},
		{"Consumer.#.VirtualTopic.#", "Consumer.*.VirtualTopic.7"},
		{"Consumer.#.VirtualTopic.dev.#.>", "Consumer.*.VirtualTopic.dev.7.config"},
		{"#.#.#.state", "*.*.7.>"},
		{"site.#.dev.#.#", "site.*.dev.*.7"},
		{"dev.#.#.config", "dev.7.*.config"},
	} {
		var x Index[int]
		for i := range 5000 {
			x.Add(strings.ReplaceAll(c.stored, "#", fmt.Sprint(i)), 0, i)
		}
		if found, steps := x.countedSearch(nil, c.pattern); len(found) != 1 || steps > 3*firstBudget {
			t.Errorf("%s among %s: %d results in %d steps", c.pattern, c.stored, len(found), steps)
		}
	}
}

func TestDeepSearchIsLinear(t *testing.T) {
	const depth = 4000
	var x Index[int]
	deep := strings.Repeat("a.", depth)
	for i := range 50 {
		x.Add(fmt.Sprint(deep, i), 0, i)
	}
	pattern := deep + "7.>"
	if found, steps := x.countedSearch(nil, pattern); len(found) != 1 || steps > 3*depth {
		t.Errorf("%d results in %d steps", len(found), steps)
	}
	if n := testing.AllocsPerRun(1, func() { x.Overlapping(pattern) }); n > 20 {
		t.Errorf("%v allocations", n)
	}
}
