// Package ordered has a sorted list for collections that clients can make large. Adding, finding or removing an
// element costs about the same at any size and at any position.
package ordered

import (
	"iter"
	"slices"
)

// An Element can be ordered. Its position must not change while it is in a List.
type Element[T any] interface {
	// Compare returns a negative number, 0 or a positive number if the element is before, equal to or after the other.
	Compare(other T) int
}

const (
	maxBlock   = 128 // elements that a change moves at most
	spareBlock = 16  // the largest capacity that an empty list keeps for its next elements
)

// A List is a sorted set. The zero value is empty. It may be read concurrently, but must not change
// during a read or an iteration.
type List[T Element[T]] struct {
	blocks [][]T // no block is empty, except the only block of an empty list
	n      int
}

// New returns a list of the elements, with one of those that are equal. That is several times faster than adding each.
// It reorders the slice, and does not keep it.
func New[T Element[T]](elements []T) *List[T] {
	slices.SortFunc(elements, T.Compare)
	elements = slices.CompactFunc(elements, func(a, b T) bool { return a.Compare(b) == 0 })
	l := &List[T]{n: len(elements)}
	for part := range slices.Chunk(elements, maxBlock/2) {
		l.blocks = append(l.blocks, slices.Clone(part))
	}
	return l
}

// Len returns the number of elements.
func (l *List[T]) Len() int { return l.n }

// locate returns the position of the first element at or after v. If there is none, block is len(l.blocks).
// Most lists grow at the end and shrink at the front, so those positions need no search.
func (l *List[T]) locate(v T) (block, at int, found bool) {
	if l.n == 0 {
		return len(l.blocks), 0, false
	}
	if c := l.blocks[0][0].Compare(v); c >= 0 {
		return 0, 0, c == 0
	}
	if last(last(l.blocks)).Compare(v) < 0 {
		return len(l.blocks), 0, false
	}
	block, _ = slices.BinarySearchFunc(l.blocks, v, func(b []T, v T) int { return last(b).Compare(v) })
	at, found = slices.BinarySearchFunc(l.blocks[block], v, T.Compare)
	return block, at, found
}

func last[T any](list []T) T { return list[len(list)-1] }

// Add adds v, or replaces the element that is equal to it.
func (l *List[T]) Add(v T) {
	block, at, found := l.locate(v)
	if found {
		l.blocks[block][at] = v
		return
	}
	l.n++
	switch {
	case len(l.blocks) == 0:
		l.blocks = [][]T{{v}}
	case block == len(l.blocks) && len(last(l.blocks)) == maxBlock:
		l.blocks = append(l.blocks, append(make([]T, 0, maxBlock), v))
	case block == len(l.blocks):
		l.blocks[block-1] = append(l.blocks[block-1], v)
	default:
		if len(l.blocks[block]) == maxBlock {
			if l.split(block); at > maxBlock/2 {
				block, at = block+1, at-maxBlock/2
			}
		}
		l.blocks[block] = slices.Insert(l.blocks[block], at, v)
	}
}

// split moves the second half of a full block into a new block.
func (l *List[T]) split(block int) {
	b := l.blocks[block]
	l.blocks = slices.Insert(l.blocks, block+1, append(make([]T, 0, maxBlock), b[maxBlock/2:]...))
	l.blocks[block] = slices.Delete(b, maxBlock/2, maxBlock)
}

// Delete removes the element that is equal to v, and reports whether there was one.
func (l *List[T]) Delete(v T) bool {
	block, at, found := l.locate(v)
	if !found {
		return false
	}
	l.n--
	b := slices.Delete(l.blocks[block], at, at+1)
	l.blocks[block] = b
	switch {
	case l.n == 0:
		if cap(b) > spareBlock {
			l.blocks = nil
		}
	case len(b) == 0:
		l.dropBlock(block)
	case block > 0 && len(l.blocks[block-1])+len(b) <= maxBlock/2:
		l.merge(block - 1)
	case block+1 < len(l.blocks) && len(b)+len(l.blocks[block+1]) <= maxBlock/2:
		l.merge(block)
	}
	return true
}

// merge joins a block and the next one, so that a list that has shrunk does not keep its memory.
func (l *List[T]) merge(block int) {
	l.blocks[block] = append(l.blocks[block], l.blocks[block+1]...)
	l.dropBlock(block + 1)
}

func (l *List[T]) dropBlock(block int) { l.blocks = slices.Delete(l.blocks, block, block+1) }

// Find returns the element that is equal to v.
func (l *List[T]) Find(v T) (element T, ok bool) {
	if block, at, found := l.locate(v); found {
		return l.blocks[block][at], true
	}
	return element, false
}

// First returns the first element.
func (l *List[T]) First() (element T, ok bool) {
	if l.n == 0 {
		return element, false
	}
	return l.blocks[0][0], true
}

// Seek returns the first element at or after v.
func (l *List[T]) Seek(v T) (element T, ok bool) {
	if block, at, _ := l.locate(v); block < len(l.blocks) {
		return l.blocks[block][at], true
	}
	return element, false
}

// All returns the elements in order.
func (l *List[T]) All() iter.Seq[T] { return l.Skip(0) }

// From returns the elements at or after v, in order.
func (l *List[T]) From(v T) iter.Seq[T] {
	return func(yield func(T) bool) {
		block, at, _ := l.locate(v)
		l.walk(block, at, yield)
	}
}

// Skip returns the elements after the first n, in order. It skips whole blocks.
func (l *List[T]) Skip(n int) iter.Seq[T] {
	return func(yield func(T) bool) {
		block, at := 0, n
		for ; block < len(l.blocks) && at >= len(l.blocks[block]); block++ {
			at -= len(l.blocks[block])
		}
		l.walk(block, at, yield)
	}
}

func (l *List[T]) walk(block, at int, yield func(T) bool) {
	for _, b := range l.blocks[block:] {
		for _, v := range b[at:] {
			if !yield(v) {
				return
			}
		}
		at = 0
	}
}

// Slice returns a copy of the elements, in order.
func (l *List[T]) Slice() []T { return slices.Concat(l.blocks...) }
