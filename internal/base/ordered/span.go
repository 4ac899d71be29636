package ordered

import (
	"iter"
	"sort"
)

// A position is that of an element. The position after the last element is the start of the next block.
type position struct{ block, at int }

// A Span is a range of adjacent elements. It is valid until its List changes, and so are the pointers that it returns.
type Span[T Element[T]] struct {
	list   *List[T]
	lo, hi position // hi is the position after the last element
}

// Span returns the range of all elements.
func (l *List[T]) Span() Span[T] {
	if l.n == 0 {
		return Span[T]{list: l}
	}
	return Span[T]{list: l, hi: position{block: len(l.blocks)}}
}

func (l *List[T]) next(p position) position {
	if p.at++; p.at == len(l.blocks[p.block]) {
		return position{block: p.block + 1}
	}
	return p
}

// Empty reports whether the span has no elements.
func (s Span[T]) Empty() bool { return s.lo == s.hi }

// AtMost reports whether the span has at most n elements.
func (s Span[T]) AtMost(n int) bool {
	n += s.lo.at - s.hi.at
	for block := s.lo.block; block < s.hi.block && n >= 0; block++ {
		n -= len(s.list.blocks[block])
	}
	return n >= 0
}

// First returns the first element of a span that is not empty.
func (s Span[T]) First() *T { return &s.list.blocks[s.lo.block][s.lo.at] }

// All returns the elements in order.
func (s Span[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for rest := s; !rest.Empty(); rest.lo = s.list.next(rest.lo) {
			if !yield(rest.First()) {
				return
			}
		}
	}
}

// Narrow returns the part of the span for which order is 0. order is negative before that part, and positive after it.
func (s Span[T]) Narrow(order func(*T) int) Span[T] {
	s.lo = s.search(func(v *T) bool { return order(v) >= 0 })
	s.hi = s.search(func(v *T) bool { return order(v) > 0 })
	return s
}

// After returns the elements of the span that follow one of its parts.
func (s Span[T]) After(part Span[T]) Span[T] {
	s.lo = part.hi
	return s
}

// search returns the first position at which reached is true, or else the end of the span.
// reached must stay true from there on.
func (s Span[T]) search(reached func(*T) bool) position {
	if s.Empty() || reached(s.First()) {
		return s.lo
	}
	blocks, lastBlock := s.list.blocks, s.hi.block
	if s.hi.at == 0 {
		lastBlock--
	}
	block := s.lo.block + sort.Search(lastBlock-s.lo.block, func(i int) bool { return reached(&blocks[s.lo.block+i+1][0]) })
	elements, from := blocks[block], 0
	if block == s.hi.block {
		elements = elements[:s.hi.at]
	}
	if block == s.lo.block {
		from = s.lo.at
	}
	at := from + sort.Search(len(elements)-from, func(i int) bool { return reached(&elements[from+i]) })
	return s.list.next(position{block, at - 1}) // at is above 0, because the first element of this part is not reached
}
