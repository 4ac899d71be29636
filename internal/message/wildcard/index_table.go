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

// A table holds the entries of an Index, sorted by name. Names that begin with the same elements are therefore adjacent,
// and a search descends through such ranges as through a trie, without the memory for its nodes. A "*" can stand for very
// many branches, as in Consumer.*.VirtualTopic.A. The search then continues in a second list, which is sorted by the
// elements after the "*". The first search that needs such a list creates it.
//
// The table is not generic, because Go would compile it again for each type of value, in every package that can reach an Index.
type table struct {
	byName sorted
	loaded []entry // not nil during a Load

	creating sync.Mutex
	skipping [maxSkipped]atomic.Pointer[sorted] // list i ignores the first i+1 elements
}

// An entry is one name of an Index, with one of its values.
type entry struct {
	value any
	name  string
	id    uint64
	from  int // offset in name of the key by which the entry is sorted
}

func (e entry) key() string { return e.name[e.from:] }

func (e entry) Compare(o entry) int {
	if c := strings.Compare(e.key(), o.key()); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(e.id, o.id), strings.Compare(e.name, o.name))
}

type (
	sorted = ordered.List[entry]
	span   = ordered.Span[entry]
)

// maxSkipped limits the lists of an Index, and thereby the memory of an entry.
const maxSkipped = 8

func (x *table) add(e entry) {
	if x.loaded != nil {
		x.loaded = append(x.loaded, e)
	} else {
		x.update(e, (*sorted).Add)
	}
}

// Load speeds up the filling of a new index. Until the caller calls done, it may only add values, and replace none.
func (x *table) Load() (done func()) {
	x.loaded = []entry{}
	return func() { x.byName, x.loaded = *ordered.New(x.loaded), nil }
}

// Delete undoes Add. It ignores a value that is not stored.
func (x *table) Delete(name string, id uint64) {
	x.update(entry{name: name, id: id}, func(list *sorted, e entry) { list.Delete(e) })
}

// DeleteList undoes AddList.
func (x *table) DeleteList(names string, id uint64) {
	for name := range readings(names) {
		x.Delete(name, id)
	}
}

func (x *table) update(e entry, apply func(*sorted, entry)) {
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
func (e entry) skipping(n int) (entry, bool) {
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
func (x *table) Empty() bool { return x.byName.Len() == 0 }

// overlapping returns the entries that overlap a name, a pattern or a list, one for each id and in the order of the ids.
func (x *table) overlapping(names string) []*entry {
	var found []*entry
	for pattern := range readings(names) {
		found = x.search(found, pattern)
	}
	slices.SortFunc(found, func(a, b *entry) int { return cmp.Compare(a.id, b.id) })
	return slices.CompactFunc(found, func(a, b *entry) bool { return a.id == b.id })
}

// reached returns the entries whose names a pattern Reaches, sorted by name.
func (x *table) reached(pattern string) []*entry {
	found := slices.DeleteFunc(x.search(nil, pattern), func(e *entry) bool { return !Reaches(pattern, e.name) })
	slices.SortFunc(found, func(a, b *entry) int { return strings.Compare(a.name, b.name) })
	return found
}

// withPrefix returns the entries whose names begin with prefix.
func (x *table) withPrefix(prefix string) span {
	return x.byName.Span().Narrow(func(e *entry) int { return strings.Compare(e.name[:min(len(prefix), len(e.name))], prefix) })
}

// firstBudget is the number of steps after which a search first tries another list.
const firstBudget = 64

// search appends the entries that overlap a pattern to found.
func (x *table) search(found []*entry, pattern string) []*entry {
	found, _ = x.countedSearch(found, pattern)
	return found
}

// countedSearch is search, and also returns the number of steps. Only the stored names decide which part of a pattern
// excludes most of them. The lists therefore take turns with a growing budget, until one of them completes the search.
func (x *table) countedSearch(found []*entry, pattern string) (_ []*entry, steps int) {
	for budget := firstBudget; ; budget *= 4 {
		for skipped, rest := range starts(pattern) {
			d := descent{pattern: pattern, found: found, budget: budget}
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
func (x *table) list(skipped int) *sorted {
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
		var all []entry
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
type descent struct {
	pattern string
	found   []*entry

	steps     int  // visited branches and rejected entries
	budget    int  // limits steps, and grows with the result
	exhausted bool // the descent has stopped at its budget, so found is incomplete
}

// stepsPerResult is the number of steps that each found entry adds to the budget of a descent.
const stepsPerResult = 2

func (d *descent) step() {
	d.steps++
	d.exhausted = d.exhausted || d.steps > d.budget
}

// fewEntries is the size of a span for which comparing each entry is faster than dividing it.
const fewEntries = 8

// visit searches a span whose keys have the same elements in their first offset bytes, and at least one further element.
// rest has the remaining elements of the pattern, unless more is false.
func (d *descent) visit(in span, offset int, rest string, more bool) {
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
func (d *descent) branch(in span, offset int, own string, continues bool, rest string, more bool) span {
	if d.exhausted {
		return in
	}
	in = in.Narrow(func(e *entry) int {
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
func (d *descent) collect(in span) {
	for e := range in.All() {
		if overlaps(d.pattern, e.name) {
			d.found = append(d.found, e)
			d.budget += stepsPerResult
		} else if d.step(); d.exhausted {
			return
		}
	}
}
