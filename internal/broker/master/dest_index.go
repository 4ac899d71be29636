package master

import (
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/quorate/quorate/internal/message/wildcard"
)

// maxNameBlock is the size at which a block of a nameIndex is split.
const maxNameBlock = 256

// A nameIndex is a sorted set of names. A subscription with wildcards uses it to visit only the
// destinations that start with its prefix.
type nameIndex struct {
	blocks [][]string // sorted, and never empty
}

// locate returns the position of the first name that is not less than name. The index must not be empty.
func (x *nameIndex) locate(name string) (block, at int, found bool) {
	block = sort.Search(len(x.blocks)-1, func(i int) bool { return x.blocks[i+1][0] > name })
	at, found = slices.BinarySearch(x.blocks[block], name)
	return block, at, found
}

func (x *nameIndex) add(name string) {
	if len(x.blocks) == 0 {
		x.blocks = [][]string{{name}}
		return
	}
	i, at, found := x.locate(name)
	if found {
		return
	}
	b := slices.Insert(x.blocks[i], at, name)
	if x.blocks[i] = b; len(b) >= maxNameBlock {
		x.blocks = slices.Replace(x.blocks, i, i+1, slices.Clone(b[:len(b)/2]), slices.Clone(b[len(b)/2:]))
	}
}

func (x *nameIndex) remove(name string) {
	if len(x.blocks) == 0 {
		return
	}
	i, at, found := x.locate(name)
	if !found {
		return
	}
	switch b := slices.Delete(x.blocks[i], at, at+1); {
	case len(b) == 0:
		x.blocks = slices.Delete(x.blocks, i, i+1)
	case len(b) < cap(b)/4:
		x.blocks[i] = slices.Clone(b)
	default:
		x.blocks[i] = b
	}
}

// withPrefix returns the names that start with prefix, in order.
func (x *nameIndex) withPrefix(prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if len(x.blocks) == 0 {
			return
		}
		i, at, _ := x.locate(prefix)
		for ; i < len(x.blocks); i, at = i+1, 0 {
			for _, name := range x.blocks[i][at:] {
				if !strings.HasPrefix(name, prefix) || !yield(name) {
					return
				}
			}
		}
	}
}

// matching returns the names that match a pattern, in order.
func (x *nameIndex) matching(pattern string) iter.Seq[string] {
	return func(yield func(string) bool) {
		prefix := wildcard.Prefix(pattern)
		if prefix != "" {
			for name := range x.withPrefix(prefix) { // "a.>" matches "a"
				if name == prefix && wildcard.Match(pattern, name) && !yield(name) {
					return
				}
				break
			}
			prefix += "."
		}
		for name := range x.withPrefix(prefix) {
			if wildcard.Match(pattern, name) && !yield(name) {
				return
			}
		}
	}
}

// overlapping returns the names that a pattern reaches, including names with wildcards of their own.
func (x *nameIndex) overlapping(pattern string) iter.Seq[string] {
	return func(yield func(string) bool) {
		// Such a name begins with the literal elements of the pattern, or has a wildcard in place of one.
		literal, starts := wildcard.Prefix(pattern), []string{""}
		if literal != "" {
			starts = []string{literal + "."}
			if literal == pattern {
				starts[0] += ">"
			}
			for i := range len(literal) {
				beginsElement := i == 0 || literal[i-1] == '.'
				if beginsElement && literal[i] != '*' && literal[i] != '>' {
					starts = append(starts, literal[:i]+"*", literal[:i]+">")
				}
			}
			for name := range x.withPrefix(literal) {
				if name == literal && wildcard.Match(pattern, name) && !yield(name) {
					return
				}
				break
			}
		}
		for _, start := range starts {
			for name := range x.withPrefix(start) {
				if reaches(pattern, name) && !yield(name) {
					return
				}
			}
		}
	}
}
