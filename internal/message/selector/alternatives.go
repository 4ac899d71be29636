package selector

import "slices"

// A requester selects its replies with id = 'a' OR id = 'b' OR …, with one term for each open request. The parser joins
// such terms into one sorted set, so that thousands of them take little memory, and a message needs one search.

// alternative returns the string with which n compares a property. ok is false if n has another form.
func (n *node) alternative() (s string, ok bool) {
	if n.op != opEqual || n.args[0].op != opProperty || n.args[1].op != opLiteral {
		return "", false
	}
	return n.args[1].literal.s, n.args[1].literal.kind == text
}

// absorb adds next to the term before it if both compare the same property with strings, and reports whether it did.
func (p *parser) absorb(last, next *node) bool {
	s, ok := next.alternative()
	first, single := last.alternative()
	if joinable := ok && (single || last.op == opOneOf); !joinable || last.args[0].name() != next.args[0].name() {
		return false
	}
	if single {
		last.op, last.args, last.detail = opOneOf, last.args[:1], &detail{set: []string{first}}
	}
	if len(last.set) == 1 {
		p.sets = append(p.sets, last)
	}
	last.set = append(last.set, s)
	p.nodes -= 1 + len(next.args)
	return true
}

// sortSets prepares the sets of IN and of joined terms for the search.
func (p *parser) sortSets() {
	for _, n := range p.sets {
		slices.Sort(n.set)
		n.set = slices.Clone(slices.Compact(n.set))
	}
}

// convertWork is the cost of converting a string to a number, in units of the work budget.
const convertWork = 16

// oneOf evaluates an opOneOf for v.
func (n *node) oneOf(v value, e *evaluation) truth {
	switch {
	case v.kind == text || v.kind == unset:
		return n.in(v)
	case !n.convert:
		return no
	case !e.spend(len(n.set) * convertWork):
		return unknown
	}
	return truthOf(slices.ContainsFunc(n.set, func(s string) bool { return equal(v, str(s), true) == yes }))
}
