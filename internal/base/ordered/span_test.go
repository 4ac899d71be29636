package ordered

import (
	"cmp"
	"slices"
	"testing"
)

func elementsOf(s Span[number]) (all []number) {
	for v := range s.All() {
		all = append(all, *v)
	}
	return all
}

func TestSpansAgreeWithASlice(t *testing.T) {
	const n = 3 * maxBlock
	var twice, want []number
	for i := range number(n) {
		twice, want = append(twice, n-1-i, i), append(want, i)
	}
	all := New(twice).Span()
	for _, width := range []number{1, 7, maxBlock / 2, maxBlock + 1} {
		for part := range n/width + 2 {
			from, to := min(part*width, n), min((part+1)*width, n)
			s := all.Narrow(func(v *number) int { return cmp.Compare(*v/width, part) })
			if got := elementsOf(s); !slices.Equal(got, want[from:to]) {
				t.Fatalf("the span from %d to %d has %v", from, to, got)
			}
			if size := int(to - from); !s.AtMost(size) || s.AtMost(size-1) {
				t.Fatalf("AtMost does not find %d elements in the span from %d", size, from)
			}
			if got := elementsOf(all.After(s)); !slices.Equal(got, want[to:]) {
				t.Fatalf("the elements from %d on are %v", to, got)
			}
		}
	}
}

func TestSpanOfAnEmptiedListIsEmpty(t *testing.T) {
	l := New([]number{1})
	if l.Delete(1); !l.Span().Empty() {
		t.Error("the span has elements")
	}
}
