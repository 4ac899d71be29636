package ordered

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/testkit/seed"
)

type number int

func (n number) Compare(o number) int { return cmp.Compare(n, o) }

// The list grows, and then shrinks until it is empty. A sorted slice is the model.
func TestListAgreesWithASortedSlice(t *testing.T) {
	seed.Each(t, 1, func(t *testing.T, n uint64) {
		const steps = 6000
		r := rand.New(rand.NewPCG(n, 0))
		var l List[number]
		var want []number
		for step := 0; step < steps || len(want) > 0; step++ {
			v := number(r.IntN(2000 + step))
			if removes := r.IntN(steps) < step; removes && len(want) > 0 {
				v = want[r.IntN(len(want))]
			}
			at, has := slices.BinarySearch(want, v)
			if next, ok := l.Seek(v); ok != (at < len(want)) || ok && next != want[at] {
				t.Fatalf("Seek(%d) returns %d, %v", v, next, ok)
			}
			if _, found := l.Find(v); found != has || l.Delete(v) != has {
				t.Fatalf("Find(%d) reports %v, want %v from it and from Delete", v, found, has)
			}
			if has {
				want = slices.Delete(want, at, at+1)
			} else {
				l.Add(v)
				l.Add(v)
				want = slices.Insert(want, at, v)
			}
			if step%50 == 0 || len(want) == 0 {
				checkList(t, &l, want, v, at)
			}
		}
	})
}

// checkList compares a list with its model, in which v belongs at the given index.
func checkList(t *testing.T, l *List[number], want []number, v number, at int) {
	t.Helper()
	if l.Len() != len(want) || !slices.Equal(l.Slice(), want) {
		t.Fatalf("the list has %d elements, %v, want %v", l.Len(), l.Slice(), want)
	}
	if from, skip := slices.Collect(l.From(v)), slices.Collect(l.Skip(at)); !slices.Equal(from, want[at:]) || !slices.Equal(skip, from) {
		t.Fatalf("From(%d) yields %v and Skip(%d) %v, want %v", v, from, at, skip, want[at:])
	}
	if limit := 2 + 4*len(want)/maxBlock; len(l.blocks) > limit {
		t.Fatalf("%d elements take %d blocks, want at most %d", len(want), len(l.blocks), limit)
	}
}

func TestSmallListReusesItsMemory(t *testing.T) {
	var l List[number]
	if n := testing.AllocsPerRun(100, func() { l.Add(1); l.Delete(1) }); n != 0 {
		t.Errorf("%v allocations for each element, want none", n)
	}
}
