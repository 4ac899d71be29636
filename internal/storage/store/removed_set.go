package store

import (
	"maps"
	"math/bits"
	"slices"
)

// A removedSet is a set of sequence numbers, stored as a paged bitmap. It is compact when messages
// are consumed in order: a million consecutive numbers take 1/8 MB.
type removedSet struct {
	pages map[uint64]*removedPage
	last  uint64 // number of the cached page, which speeds up consecutive access
	page  *removedPage
	n     int
}

const removedPageBits = 512

type removedPage [removedPageBits / 64]uint64

// removedPageMemory is the memory that a page uses, including its map slot.
const removedPageMemory = removedPageBits/8 + 48

func (g *removedSet) find(seq Seq) *removedPage {
	no := uint64(seq) / removedPageBits
	if g.page != nil && g.last == no {
		return g.page
	}
	return g.pages[no]
}

func (g *removedSet) has(seq Seq) bool {
	p := g.find(seq)
	bit := uint64(seq) % removedPageBits
	return p != nil && p[bit/64]&(1<<(bit%64)) != 0
}

// add adds seq to the set and returns the number of bytes that it allocated.
func (g *removedSet) add(seq Seq) (memory int) {
	p := g.find(seq)
	no := uint64(seq) / removedPageBits
	if p == nil {
		if g.pages == nil {
			g.pages = make(map[uint64]*removedPage)
		}
		p = new(removedPage)
		g.pages[no] = p
		memory = removedPageMemory
	}
	g.last, g.page = no, p
	bit := uint64(seq) % removedPageBits
	if p[bit/64]&(1<<(bit%64)) == 0 {
		p[bit/64] |= 1 << (bit % 64)
		g.n++
	}
	return memory
}

// next returns the first sequence number at or after seq that is not in the set.
func (g *removedSet) next(seq Seq) Seq {
	for {
		p := g.pages[uint64(seq)/removedPageBits]
		if p == nil {
			return seq
		}
		bit := uint64(seq) % removedPageBits
		for w := bit / 64; w < uint64(len(p)); w++ {
			free := ^p[w]
			if w == bit/64 {
				free &= ^uint64(0) << (bit % 64)
			}
			if free != 0 {
				return seq - Seq(bit) + Seq(w*64) + Seq(bits.TrailingZeros64(free))
			}
		}
		seq += Seq(removedPageBits - bit)
	}
}

// runs calls f in order for each run of consecutive numbers in the set. lo and hi are inclusive.
func (g *removedSet) runs(f func(lo, hi Seq) error) error {
	var lo, hi Seq
	for _, no := range slices.Sorted(maps.Keys(g.pages)) {
		for w, v := range g.pages[no] {
			for v != 0 {
				b := bits.TrailingZeros64(v)
				n := bits.TrailingZeros64(^(v >> b))
				from := Seq(no*removedPageBits) + Seq(w*64+b)
				to := from + Seq(n) - 1
				if b+n >= 64 {
					v = 0
				} else {
					v &= ^uint64(0) << (b + n)
				}
				if lo != 0 && from == hi+1 {
					hi = to
					continue
				}
				if lo != 0 {
					if err := f(lo, hi); err != nil {
						return err
					}
				}
				lo, hi = from, to
			}
		}
	}
	if lo == 0 {
		return nil
	}
	return f(lo, hi)
}
