package selector

import (
	"cmp"
	"hash/maphash"
	"slices"
)

// An Index finds those of many selectors that may match a message, without evaluating the others. It can exclude a selector
// that needs a property to have one of a few values, as "id = 7 AND price > 3" does. It is immutable.
type Index struct {
	names  []string  // the properties that the postings concern
	keyed  []posting // sorted by key
	others []int32   // the positions of the selectors that are always candidates
}

// A posting records that the selector at a position may match a message with a key.
type posting struct {
	key      key
	position int32
}

// A key is the hash of a property's name and value. Values that a selector can find equal have the same key.
type key uint32

var keySeed = maphash.MakeSeed()

func keyOf(name string, v value) key {
	if v = coerce(coerce(v, long), boolean); v.isNumber() {
		v = double(v.float() + 0) // the sum turns -0 into 0
	}
	type property struct {
		name string
		value
	}
	return key(maphash.Comparable(keySeed, property{name, v}))
}

// maxKeys limits the postings of one selector, and thereby the memory of an Index.
const maxKeys = 16

// An equality is a comparison of a property with a literal.
type equality struct {
	name string
	key  key
}

// NewIndex returns the index of a list of selectors, which may be nil selectors.
func NewIndex(all []*Selector) *Index {
	shared := map[key]int{} // how many selectors name each key
	for _, s := range all {
		if s != nil {
			s.root.required(func(e equality) int { shared[e.key]++; return 0 })
		}
	}
	x, names := new(Index), map[string]bool{}
	for i, s := range all {
		var oneOf []equality
		if s != nil {
			oneOf, _ = s.root.required(func(e equality) int { return shared[e.key] })
		}
		if oneOf == nil {
			x.others = append(x.others, int32(i))
		}
		for _, e := range oneOf {
			if x.keyed = append(x.keyed, posting{e.key, int32(i)}); !names[e.name] {
				x.names, names[e.name] = append(x.names, e.name), true
			}
		}
	}
	slices.SortFunc(x.keyed, func(a, b posting) int { return cmp.Compare(a.key, b.key) })
	return x
}

// required returns equalities of which one must hold if n is true, or nil if it knows none. Where it has a choice, it
// takes those with the lowest sum of cost, and returns that sum.
func (n *node) required(cost func(equality) int) (oneOf []equality, sum int) {
	switch n.op {
	case opAnd:
		for _, a := range n.args {
			if some, c := a.required(cost); some != nil && (oneOf == nil || c < sum) {
				oneOf, sum = some, c
			}
		}
	case opOr:
		for _, a := range n.args {
			some, c := a.required(cost)
			if oneOf, sum = append(oneOf, some...), sum+c; some == nil || len(oneOf) > maxKeys {
				return nil, 0
			}
		}
	default:
		oneOf = n.equalities()
		for _, e := range oneOf {
			sum += cost(e)
		}
	}
	return oneOf, sum
}

// equalities returns the alternatives of n if it compares a property with literals by = or IN.
func (n *node) equalities() (all []equality) {
	isSet := n.op == opIn || n.op == opOneOf
	if n.op != opEqual && !isSet {
		return nil
	}
	property, other := n.args[0], n.args[len(n.args)-1]
	if property.op == opLiteral {
		property, other = other, property
	}
	switch name := property.name(); {
	case property.op != opProperty || name == brokerPath:
	case isSet && len(n.set) <= maxKeys:
		for _, s := range n.set {
			all = append(all, equality{name, keyOf(name, str(s))})
		}
	case other.op == opLiteral:
		all = append(all, equality{name, keyOf(name, other.literal)})
	}
	return all
}

// Excludes reports whether Candidates can omit any selector.
func (x *Index) Excludes() bool { return len(x.keyed) > 0 }

// Candidates returns the positions of the selectors that may match a message, in ascending order. get is that of
// [Selector.Match]. The caller must not change the result.
func (x *Index) Candidates(get func(name string) any) []int32 {
	var found []int32
	for _, name := range x.names {
		v := valueOf(get(name))
		if v.kind == unset {
			continue
		}
		k := keyOf(name, v)
		i, _ := slices.BinarySearchFunc(x.keyed, k, func(p posting, k key) int { return cmp.Compare(p.key, k) })
		for ; i < len(x.keyed) && x.keyed[i].key == k; i++ {
			found = append(found, x.keyed[i].position)
		}
	}
	if found == nil {
		return x.others
	}
	found = append(found, x.others...)
	slices.Sort(found)
	return slices.Compact(found)
}
