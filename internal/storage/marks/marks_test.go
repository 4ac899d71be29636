package marks

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/base/varint"
)

func TestOfJoinsOnlyTouchingRanges(t *testing.T) {
	got := Of([]Range{{1, 5, 6}, {0, 9, 9}, {0, 1, 4}, {0, 2, 3}, {0, 5, 7}})
	if want := (Set{{0, 1, 7}, {0, 9, 9}, {1, 5, 6}}); !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
	if got.Covers(0, 8) || got.Covers(1, 4) || got.Covers(2, 5) {
		t.Errorf("%v covers a message outside its ranges", got)
	}
	if n, ok := got.Ahead(0, 2); n != 5 || !ok {
		t.Errorf("Ahead returns %d and %v, want 5 and true", n, ok)
	}
}

func TestOfClosesTheSmallestGaps(t *testing.T) {
	const far = 1 << 40
	ranges := []Range{{0, far, far}}
	for i := range uint64(4 * MaxRanges) {
		ranges = append(ranges, Range{0, 10 * i, 10 * i})
	}
	s := Of(slices.Clone(ranges))
	if len(s) > MaxRanges || s.Covers(0, far-1) {
		t.Errorf("the set has %d ranges, and ends with %v", len(s), s[len(s)-1])
	}
	for _, r := range ranges {
		if !s.Covers(0, r.First) {
			t.Fatalf("the set lacks %v", r)
		}
	}
}

func TestUnionCutsTheOtherSet(t *testing.T) {
	got := Set{{0, 1, 2}}.Union(Set{{0, 4, 100}, {1, 11, 100}}, 10)
	if want := (Set{{0, 1, 2}, {0, 4, 10}}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(Set{{0, 1, 7}, {0, 9, 9}, {3, 2, 1 << 40}}.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		s := Read(&varint.Reader{B: b})
		for _, r := range s {
			if !s.Covers(r.Lane, r.First) || !s.Covers(r.Lane, r.Last) {
				t.Fatalf("%v does not cover its range %v", s, r)
			}
		}
		if again := Read(&varint.Reader{B: s.Append(nil)}); !slices.Equal(again, s) {
			t.Fatalf("%v is read back as %v", s, again)
		}
	})
}
