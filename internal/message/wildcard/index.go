package wildcard

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/ordered"
)

// An Index stores values under names and patterns, and finds those that overlap a name or pattern. The cost of a
// search depends on its result and on the length of the pattern, but only logarithmically on the size of the index.
//
// The entries are sorted by name. Names that begin with the same elements are therefore adjacent, and a search descends
// through such ranges as through a trie, without the memory for its nodes. A "*" can stand for very many branches, as in
// Consumer.*.VirtualTopic.A. The search then continues in a second list, which is sorted by the elements after the "*".
// The first search that needs such a list creates it.
//
// The zero value is an empty index. Searches may run concurrently, but not while the index changes.
type Index[V any] struct {
	byName sorted[V]
	loaded []entry[V] // not nil during a Load

	creating sync.Mutex
	skipping [maxSkipped]atomic.Pointer[sorted[V]] // list i ignores the first i+1 elements
}

// An entry is one name of an Index, with one of its values.
type entry[V any] struct {
	value V
	name  string
	id    uint64
	from  int // offset in name of the key by which the entry is sorted
}

func (e entry[V]) key() string { return e.name[e.from:] }

func (e entry[V]) Compare(o entry[V]) int {
	if c := strings.Compare(e.key(), o.key()); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(e.id, o.id), strings.Compare(e.name, o.name))
}

type (
	sorted[V any] = ordered.List[entry[V]]
	span[V any]   = ordered.Span[entry[V]]
)

// maxSkipped limits the lists of an Index, and thereby the memory of an entry.
const maxSkipped = 8

// Add stores a value under a name or pattern. id distinguishes the values of one name, and orders the results. Add
// replaces a value with the same name and id.
func (x *Index[V]) Add(name string, id uint64, value V) {
	if e := (entry[V]{name: name, id: id, value: value}); x.loaded != nil {
		x.loaded = append(x.loaded, e)
	} else {
		x.update(e, (*sorted[V]).Add)
	}
}

// Load speeds up the filling of a new index. Until the caller calls done, it may only add values, and replace none.
func (x *Index[V]) Load() (done func()) {
	x.loaded = []entry[V]{}
	return func() { x.byName, x.loaded = *ordered.New(x.loaded), nil }
}

// Delete undoes Add. It ignores a value that is not stored.
func (x *Index[V]) Delete(name string, id uint64) {
	x.update(entry[V]{name: name, id: id}, func(list *sorted[V], e entry[V]) { list.Delete(e) })
}

// AddList is Add for a comma-separated list.
func (x *Index[V]) AddList(names string, id uint64, value V) {
	for name := range readings(names) {
		x.Add(name, id, value)
	}
}

// DeleteList undoes AddList.
func (x *Index[V]) DeleteList(names string, id uint64) {
	for name := range readings(names) {
		x.Delete(name, id)
	}
}

func (x *Index[V]) update(e entry[V], apply func(*sorted[V], entry[V])) {
	apply(&x.byName, e)
	for i := range x.skipping {
		if list := x.skipping[i].Load(); list != nil {
			if shifted, ok := e.skipping(i + 1); ok {
				apply(list, shifted)
			}
		}
	}
}

// readings returns a text as one name, and then the parts of a list. Match reads commas in the first way, and Overlap in the second.
func readings(names string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if yield(names) && strings.Contains(names, ",") {
			strings.SplitSeq(names, ",")(yield)
		}
	}
}

// skipping returns e with a key that begins after n elements, or at an earlier ">". It reports false if the name is too short.
func (e entry[V]) skipping(n int) (entry[V], bool) {
	for range n {
		element, _, more := strings.Cut(e.key(), ".")
		if element == ">" {
			break
		}
		if !more {
			return e, false
		}
		e.from += len(element) + 1
	}
	return e, true
}

// Empty reports whether the index has no values.
func (x *Index[V]) Empty() bool { return x.byName.Len() == 0 }

// Overlapping returns the values whose names overlap a name, a pattern or a list, one for each id and in the order of the ids.
// Every comparison of this package implies an overlap, so the caller can apply any of them to the result.
func (x *Index[V]) Overlapping(names string) []V {
	var found []*entry[V]
	for pattern := range readings(names) {
		found = x.search(found, pattern)
	}
	slices.SortFunc(found, func(a, b *entry[V]) int { return cmp.Compare(a.id, b.id) })
	found = slices.CompactFunc(found, func(a, b *entry[V]) bool { return a.id == b.id })
	if len(found) == 0 {
		return nil
	}
	values := make([]V, len(found))
	for i, e := range found {
		values[i] = e.value
	}
	return values
}

// Reached returns the entries whose names one pattern Reaches, sorted by name. The index must not change during the iteration.
func (x *Index[V]) Reached(pattern string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		found := x.search(nil, pattern)
		slices.SortFunc(found, func(a, b *entry[V]) int { return strings.Compare(a.name, b.name) })
		for _, e := range found {
			if Reaches(pattern, e.name) && !yield(e.name, e.value) {
				return
			}
		}
	}
}

// WithPrefix returns the entries whose names begin with prefix, sorted by name. The prefix may end within an element.
func (x *Index[V]) WithPrefix(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		in := x.byName.Span().Narrow(func(e *entry[V]) int { return strings.Compare(e.name[:min(len(prefix), len(e.name))], prefix) })
		for e := range in.All() {
			if !yield(e.name, e.value) {
				return
			}
		}
	}
}

// firstBudget is the number of steps after which a search first tries another list.
const firstBudget = 64

// search appends the entries that overlap a pattern to found.
func (x *Index[V]) search(found []*entry[V], pattern string) []*entry[V] {
	found, _ = x.countedSearch(found, pattern)
	return found
}

// countedSearch is search, and also returns the number of steps. Only the stored names decide which part of a pattern
// excludes most of them. The lists therefore take turns with a growing budget, until one of them completes the search.
func (x *Index[V]) countedSearch(found []*entry[V], pattern string) (_ []*entry[V], steps int) {
	for budget := firstBudget; ; budget *= 4 {
		for skipped, rest := range starts(pattern) {
			d := descent[V]{pattern: pattern, found: found, budget: budget}
			d.visit(x.list(skipped).Span(), 0, rest, true)
			if steps += d.steps; !d.exhausted {
				return d.found, steps
			}
		}
	}
}

// starts returns the whole pattern, and then each rest that begins with a literal element after a "*", with the number
// of the elements before it.
func starts(pattern string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		if !yield(0, pattern) {
			return
		}
		for skipped := 1; skipped <= maxSkipped; skipped++ {
			element, rest, more := strings.Cut(pattern, ".")
			if !more || element == ">" {
				return
			}
			next, _, _ := strings.Cut(rest, ".")
			if element == "*" && !IsPattern(next) && !yield(skipped, rest) {
				return
			}
			pattern = rest
		}
	}
}

// list returns the list that ignores the first elements of each name.
func (x *Index[V]) list(skipped int) *sorted[V] {
	if skipped == 0 {
		return &x.byName
	}
	slot := &x.skipping[skipped-1]
	if list := slot.Load(); list != nil {
		return list
	}
	x.creating.Lock()
	defer x.creating.Unlock()
	if slot.Load() == nil {
		var all []entry[V]
		for e := range x.byName.All() {
			if shifted, ok := e.skipping(skipped); ok {
				all = append(all, shifted)
			}
		}
		slot.Store(ordered.New(all))
	}
	return slot.Load()
}

// A descent searches one list for the entries that overlap a pattern.
type descent[V any] struct {
	pattern string
	found   []*entry[V]

	steps     int  // visited branches and rejected entries
	budget    int  // limits steps, and grows with the result
	exhausted bool // the descent has stopped at its budget, so found is incomplete
}

// stepsPerResult is the number of steps that each found entry adds to the budget of a descent.
const stepsPerResult = 2

func (d *descent[V]) step() {
	d.steps++
	d.exhausted = d.exhausted || d.steps > d.budget
}

// fewEntries is the size of a span for which comparing each entry is faster than dividing it.
const fewEntries = 8

// visit searches a span whose keys have the same elements in their first offset bytes, and at least one further element.
// rest has the remaining elements of the pattern, unless more is false.
func (d *descent[V]) visit(in span[V], offset int, rest string, more bool) {
	if in.Empty() {
		return
	}
	d.step()
	element, rest, further := strings.Cut(rest, ".")
	switch {
	case in.AtMost(fewEntries) || element == ">":
		d.collect(in)
	case element == "*":
		for !in.Empty() && !d.exhausted {
			own, _, continues := strings.Cut(in.First().key()[offset:], ".")
			in = in.After(d.branch(in, offset, own, continues, rest, further))
		}
	default:
		elements := []string{">", "*", element}
		if !more {
			elements = elements[:1]
		}
		for _, own := range elements {
			d.branch(in, offset, own, false, rest, further)
			d.branch(in, offset, own, true, rest, further)
		}
	}
}

// branch searches and returns the part of a span whose next element is own. It takes either the keys that continue after
// that element, or those that end with it. Other keys can lie between the two, as "a-" does between "a" and "a.b".
func (d *descent[V]) branch(in span[V], offset int, own string, continues bool, rest string, more bool) span[V] {
	if d.exhausted {
		return in
	}
	in = in.Narrow(func(e *entry[V]) int {
		if continues {
			return compareBranch(e.key()[offset:], own)
		}
		return strings.Compare(e.key()[offset:], own)
	})
	mayEnd := !more || isTail(rest)
	switch {
	case own == ">" || !continues && mayEnd:
		d.collect(in)
	case continues:
		d.visit(in, offset+len(own)+1, rest, more)
	case !in.Empty():
		d.step()
	}
	return in
}

// compareBranch compares the beginning of a key with an element and its dot.
func compareBranch(key, element string) int {
	if c := strings.Compare(key[:min(len(key), len(element))], element); c != 0 {
		return c
	}
	if len(key) == len(element) {
		return -1
	}
	return cmp.Compare(key[len(element)], '.')
}

// collect adds the entries of a span that overlap the pattern to the result.
func (d *descent[V]) collect(in span[V]) {
	for e := range in.All() {
		if overlaps(d.pattern, e.name) {
			d.found = append(d.found, e)
			d.budget += stepsPerResult
		} else if d.step(); d.exhausted {
			return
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
