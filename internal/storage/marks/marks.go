// Package marks describes the messages of one queue that a master may have delivered.
//
// A set is encoded as unsigned varints. The distance of a range is the number of sequence numbers
// between it and the previous range of its lane, or its first number if there is no such range.
//
//	set   = count range*
//	range = lane distance length-1
package marks

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/quorate/quorate/internal/base/varint"
)

// MaxRanges limits the ranges of a Set. It exceeds the number of possible lanes.
const MaxRanges = 512

// A Range is the messages of one lane with the sequence numbers from First to Last.
type Range struct {
	Lane        uint8
	First, Last uint64
}

// A Set is a sorted list of at most MaxRanges disjoint ranges. It is never modified.
type Set []Range

// Of returns a set that covers the ranges, and reuses their memory. If there are too many ranges,
// the set also covers the smallest gaps between them.
func Of(ranges []Range) Set {
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Or(cmp.Compare(a.Lane, b.Lane), cmp.Compare(a.First, b.First)) })
	ranges = join(ranges, 1)
	for distance := uint64(3); len(ranges) > MaxRanges; distance = 2*distance + 1 {
		ranges = join(ranges, distance)
	}
	return ranges
}

// join merges each sorted range into its predecessor if it begins at most distance after that range's end.
func join(ranges []Range, distance uint64) []Range {
	joined := ranges[:0]
	for _, r := range ranges {
		if n := len(joined); n > 0 && joined[n-1].Lane == r.Lane {
			if last := &joined[n-1].Last; r.First <= *last || r.First-*last <= distance {
				*last = max(*last, r.Last)
				continue
			}
		}
		joined = append(joined, r)
	}
	return joined
}

// Covers reports whether s contains a message.
func (s Set) Covers(lane uint8, seq uint64) bool {
	_, ok := s.Ahead(lane, seq)
	return ok
}

// Ahead returns how many consecutive sequence numbers s contains after seq. ok reports whether s contains seq.
func (s Set) Ahead(lane uint8, seq uint64) (n uint64, ok bool) {
	i := sort.Search(len(s), func(i int) bool { return s[i].Lane > lane || s[i].Lane == lane && s[i].Last >= seq })
	if i == len(s) || s[i].Lane != lane || s[i].First > seq {
		return 0, false
	}
	return s[i].Last - seq, true
}

// Union returns a set that covers s, and the sequence numbers of other up to last.
func (s Set) Union(other Set, last uint64) Set {
	all := slices.Clone(s)
	for _, r := range other {
		if r.Last = min(r.Last, last); r.First <= r.Last {
			all = append(all, r)
		}
	}
	return Of(all)
}

// Append appends the encoding of s.
func (s Set) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	for i, r := range s {
		for _, n := range [...]uint64{uint64(r.Lane), r.First - s.base(i, r.Lane), r.Last - r.First} {
			b = binary.AppendUvarint(b, n)
		}
	}
	return b
}

// base returns the number from which the distance of the range at index i counts.
func (s Set) base(i int, lane uint8) uint64 {
	if i == 0 || s[i-1].Lane != lane {
		return 0
	}
	return s[i-1].Last + 1
}

// Read decodes a set. It sets r.Bad if the data is invalid.
func Read(r *varint.Reader) (s Set) {
	n := r.Uvarint()
	r.Bad = r.Bad || n > MaxRanges
	for i := 0; !r.Bad && uint64(i) < n; i++ {
		lane, distance, length := r.Uvarint(), r.Uvarint(), r.Uvarint()
		base := s.base(i, uint8(lane))
		ascends := lane <= math.MaxUint8 && (i == 0 || uint8(lane) >= s[i-1].Lane)
		fits := max(base, distance, length) < 1<<62
		r.Bad = r.Bad || !ascends || !fits
		s = append(s, Range{Lane: uint8(lane), First: base + distance, Last: base + distance + length})
	}
	if r.Bad {
		return nil
	}
	return s
}
