package checker

import "sort"

// A set stores integers as ranges. Finished messages have mostly consecutive numbers, so hours of
// traffic need only a few ranges.
type set struct{ ranges []span }

// A span is the range from lo to hi, inclusive.
type span struct{ lo, hi int }

// at returns the index of the first range that ends at or after n.
func (s *set) at(n int) int {
	if last := len(s.ranges) - 1; last < 0 || s.ranges[last].hi < n {
		return last + 1 // the common case
	}
	return sort.Search(len(s.ranges), func(i int) bool { return s.ranges[i].hi >= n })
}

func (s *set) has(n int) bool {
	i := s.at(n)
	return i < len(s.ranges) && s.ranges[i].lo <= n
}

func (s *set) add(n int) {
	i := s.at(n)
	if i < len(s.ranges) && s.ranges[i].lo <= n {
		return
	}
	before := i > 0 && s.ranges[i-1].hi == n-1
	after := i < len(s.ranges) && s.ranges[i].lo == n+1
	switch {
	case before && after:
		s.ranges[i-1].hi = s.ranges[i].hi
		s.ranges = append(s.ranges[:i], s.ranges[i+1:]...)
	case before:
		s.ranges[i-1].hi = n
	case after:
		s.ranges[i].lo = n
	default:
		s.ranges = append(s.ranges, span{})
		copy(s.ranges[i+1:], s.ranges[i:])
		s.ranges[i] = span{n, n}
	}
}

func (s *set) remove(n int) {
	i := s.at(n)
	if i == len(s.ranges) || s.ranges[i].lo > n {
		return
	}
	old := s.ranges[i]
	var rest []span
	if old.lo < n {
		rest = append(rest, span{old.lo, n - 1})
	}
	if n < old.hi {
		rest = append(rest, span{n + 1, old.hi})
	}
	s.ranges = append(s.ranges[:i], append(rest, s.ranges[i+1:]...)...)
}
