package wildcard

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strings"
)

// An entry is one name of an Index, with one of its values.
type entry[V any] struct {
	value V
	name  string
	id    uint64
	from  int // offset in name of the key by which the entry is sorted
}

func (e *entry[V]) key() string { return e.name[e.from:] }

func (e *entry[V]) compare(o *entry[V]) int {
	if c := strings.Compare(e.key(), o.key()); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(e.id, o.id), strings.Compare(e.name, o.name))
}

// maxBlock is the size at which a block of a sorted list is split.
const maxBlock = 128

// A sorted list holds entries in the order of their keys. It is divided into blocks, so that an insertion moves few entries.
type sorted[V any] struct {
	blocks [][]entry[V] // none is empty
}

// newSorted returns a list of entries. That is several times faster than inserting each.
func newSorted[V any](entries []entry[V]) *sorted[V] {
	order := make([]*entry[V], len(entries))
	for i := range entries {
		order[i] = &entries[i]
	}
	slices.SortFunc(order, (*entry[V]).compare)
	order = slices.CompactFunc(order, func(a, b *entry[V]) bool { return a.id == b.id && a.name == b.name })
	s := new(sorted[V])
	for part := range slices.Chunk(order, maxBlock/2) {
		block := make([]entry[V], len(part))
		for i, e := range part {
			block[i] = *e
		}
		s.blocks = append(s.blocks, block)
	}
	return s
}

// A position is that of an entry. The position after the last entry is the start of the next block.
type position struct{ block, at int }

// A span is the range of entries from lo up to, but not including, hi.
type span struct{ lo, hi position }

func (s *sorted[V]) all() span { return span{hi: position{block: len(s.blocks)}} }

func (s *sorted[V]) at(p position) *entry[V] { return &s.blocks[p.block][p.at] }

func (s *sorted[V]) next(p position) position {
	if p.at++; p.at == len(s.blocks[p.block]) {
		return position{block: p.block + 1}
	}
	return p
}

func (s *sorted[V]) entries(in span) iter.Seq[*entry[V]] {
	return func(yield func(*entry[V]) bool) {
		for p := in.lo; p != in.hi; p = s.next(p) {
			if !yield(s.at(p)) {
				return
			}
		}
	}
}

// search returns the first position in a span at which reached is true, or else the end of the span.
// reached must stay true from there on.
func (s *sorted[V]) search(in span, reached func(*entry[V]) bool) position {
	if in.lo == in.hi || reached(s.at(in.lo)) {
		return in.lo
	}
	last := in.hi.block
	if in.hi.at == 0 {
		last--
	}
	block := in.lo.block + sort.Search(last-in.lo.block, func(i int) bool { return reached(&s.blocks[in.lo.block+i+1][0]) })
	entries, from := s.blocks[block], 0
	if block == in.hi.block {
		entries = entries[:in.hi.at]
	}
	if block == in.lo.block {
		from = in.lo.at
	}
	at := from + sort.Search(len(entries)-from, func(i int) bool { return reached(&entries[from+i]) })
	return s.next(position{block, at - 1}) // at is above 0, because the first entry of this part is not reached
}

// narrow returns the part of a span for which order is 0. order is negative before that part, and positive after it.
func (s *sorted[V]) narrow(in span, order func(*entry[V]) int) span {
	in.lo = s.search(in, func(e *entry[V]) bool { return order(e) >= 0 })
	in.hi = s.search(in, func(e *entry[V]) bool { return order(e) > 0 })
	return in
}

// locate returns the position of e, or the position before which it belongs.
func (s *sorted[V]) locate(e *entry[V]) (p position, found bool) {
	p = s.search(s.all(), func(o *entry[V]) bool { return o.compare(e) >= 0 })
	return p, p.block < len(s.blocks) && s.at(p).compare(e) == 0
}

func (s *sorted[V]) put(e entry[V]) {
	p, found := s.locate(&e)
	switch {
	case found:
		*s.at(p) = e
		return
	case len(s.blocks) == 0:
		s.blocks = [][]entry[V]{{e}}
		return
	case p.block == len(s.blocks):
		p = position{p.block - 1, len(s.blocks[p.block-1])}
	}
	b := slices.Insert(s.blocks[p.block], p.at, e)
	if s.blocks[p.block] = b; len(b) >= maxBlock {
		s.blocks = slices.Replace(s.blocks, p.block, p.block+1, slices.Clone(b[:len(b)/2]), slices.Clone(b[len(b)/2:]))
	}
}

func (s *sorted[V]) remove(e entry[V]) {
	p, found := s.locate(&e)
	if !found {
		return
	}
	switch b := slices.Delete(s.blocks[p.block], p.at, p.at+1); {
	case len(b) == 0:
		s.blocks = slices.Delete(s.blocks, p.block, p.block+1)
	case len(b) < cap(b)/4:
		s.blocks[p.block] = slices.Clone(b)
	default:
		s.blocks[p.block] = b
	}
}
