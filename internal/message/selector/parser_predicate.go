package selector

import (
	"fmt"
	"unicode/utf8"
)

// comparison parses a sum followed by any number of comparisons or predicates.
func (p *parser) comparison() *node {
	left := p.sum()
	for {
		switch {
		case p.accept("<"):
			left = p.ordered(opLess, left)
		case p.accept("<="):
			left = p.ordered(opLessEqual, left)
		case p.accept(">"):
			left = p.ordered(opGreater, left)
		case p.accept(">="):
			left = p.ordered(opGreaterEqual, left)
		case p.token.kind == "NOT":
			p.advance()
			n := p.predicate(left)
			if n == nil {
				p.unexpected(`"BETWEEN", "IN" or "LIKE"`)
				return left
			}
			left = p.negatePredicate(n)
		default:
			n := p.predicate(left)
			if n == nil {
				return left
			}
			left = n
		}
	}
}

// predicate parses a BETWEEN, IN or LIKE clause. It returns nil if the current token starts none of
// them.
func (p *parser) predicate(left *node) *node {
	switch {
	case p.accept("BETWEEN"):
		return p.between(left)
	case p.accept("IN"):
		return p.in(left)
	case p.accept("LIKE"):
		return p.like(left)
	}
	return nil
}

// negatePredicate negates a predicate. NOT BETWEEN means "less or greater", which differs from the
// negation of BETWEEN for values that are not comparable.
func (p *parser) negatePredicate(n *node) *node {
	if n.op == opBetween {
		n.op = opNotBetween
		return n
	}
	return p.node(opNot, n.offset, n)
}

func (p *parser) ordered(o op, left *node) *node {
	right := p.sum()
	p.orderable(left)
	p.orderable(right)
	return p.node(o, left.offset, left, right)
}

func (p *parser) between(left *node) *node {
	low := p.sum()
	p.expect("AND")
	high := p.sum()
	for _, n := range [...]*node{left, low, high} {
		p.orderable(n)
	}
	return p.node(opBetween, left.offset, left, low, high)
}

// in parses the list of string literals after IN. SQL-92 allows other operands, but JMS and
// ActiveMQ do not.
func (p *parser) in(left *node) *node {
	if left.op != opProperty {
		p.reject(left.offset, "the left operand of IN must be a property name")
	}
	n := p.node(opIn, left.offset, left)
	p.expect("(")
	n.detail = &detail{set: []string{p.expect(stringToken).text}}
	for p.accept(",") {
		n.set = append(n.set, p.expect(stringToken).text)
	}
	p.expect(")")
	p.sets = append(p.sets, n)
	return n
}

func (p *parser) like(left *node) *node {
	p.notList(left)
	pattern := p.expect(stringToken)
	n := p.node(opLike, left.offset, left)
	n.detail = &detail{like: compileLike(pattern.text, p.escape())}
	if most := n.like.underscores(); most > maxUnderscores {
		p.reject(pattern.offset, fmt.Sprintf(`the pattern has %d "_" wildcards between two "%%" wildcards, the limit is %d`, most, maxUnderscores))
	}
	return n
}

// escape parses the optional ESCAPE clause of LIKE. It returns 0 if there is none.
func (p *parser) escape() rune {
	if !p.accept("ESCAPE") {
		return 0
	}
	t := p.expect(stringToken)
	r, n := utf8.DecodeRuneInString(t.text)
	if r == 0 || n == 0 || n < len(t.text) {
		p.reject(t.offset, "invalid ESCAPE "+quote(t.text, 40)+": expected a string of one character")
	}
	return r
}
