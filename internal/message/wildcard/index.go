package wildcard

import "iter"

// An Index stores values under names and patterns, and finds those that overlap a name or pattern. The cost of a
// search depends on its result and on the length of the pattern, but only logarithmically on the size of the index.
// A value that is neither a pointer nor empty costs an allocation.
//
// The zero value is an empty index. Searches may run concurrently, but not while the index changes.
type Index[V any] struct{ table }

// Add stores a value under a name or pattern. id distinguishes the values of one name, and orders the results. Add
// replaces a value with the same name and id.
func (x *Index[V]) Add(name string, id uint64, value V) {
	x.add(entry{name: name, id: id, value: value})
}

// AddList is Add for a comma-separated list.
func (x *Index[V]) AddList(names string, id uint64, value V) {
	for name := range readings(names) {
		x.Add(name, id, value)
	}
}

// Overlapping returns the values whose names overlap a name, a pattern or a list, one for each id and in the order of the ids.
// Every comparison of this package implies an overlap, so the caller can apply any of them to the result.
func (x *Index[V]) Overlapping(names string) []V {
	found := x.overlapping(names)
	if len(found) == 0 {
		return nil
	}
	values := make([]V, len(found))
	for i, e := range found {
		values[i] = e.value.(V)
	}
	return values
}

// Reached returns the entries whose names one pattern Reaches, sorted by name. The index must not change during the iteration.
func (x *Index[V]) Reached(pattern string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, e := range x.reached(pattern) {
			if !yield(e.name, e.value.(V)) {
				return
			}
		}
	}
}

// WithPrefix returns the entries whose names begin with prefix, sorted by name. The prefix may end within an element.
func (x *Index[V]) WithPrefix(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for e := range x.withPrefix(prefix).All() {
			if !yield(e.name, e.value.(V)) {
				return
			}
		}
	}
}

// maxUnindexed is the number of rules up to which comparing each is faster than a search.
const maxUnindexed = 16

// IndexRules returns the index of a fixed list of rules for Candidates, or nil if the list is too short to need one.
func IndexRules[R any](rules []R, patterns func(*R) string) *Index[*R] {
	if len(rules) <= maxUnindexed {
		return nil
	}
	x := new(Index[*R])
	defer x.Load()()
	for i := range rules {
		x.AddList(patterns(&rules[i]), uint64(i), &rules[i])
	}
	return x
}

// Candidates returns the rules that may overlap a name, a pattern or a list, in their order. x is the result of IndexRules.
// If x is nil, every rule is a candidate.
func Candidates[R any](rules []R, x *Index[*R], names string) iter.Seq[*R] {
	return func(yield func(*R) bool) {
		if x != nil {
			for _, r := range x.Overlapping(names) {
				if !yield(r) {
					return
				}
			}
			return
		}
		for i := range rules {
			if !yield(&rules[i]) {
				return
			}
		}
	}
}
