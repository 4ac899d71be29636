package selector

import "fmt"

const (
	// maxDepth limits the nesting of parentheses, negations and function calls. Some generators put parentheses
	// around the whole selector for each term that they add.
	maxDepth = 2000
	// maxNodes limits the operators and operands, and so the memory and the time for one message. The strings of a set do not count.
	maxNodes = 1 << 16
)

// A parser builds nodes from tokens. It has one method for each rule of the grammar in the package
// comment. After the first error, the current token is always the end token, so every rule returns.
type parser struct {
	lexer
	convert      bool
	token        token
	err          error
	depth        int
	names        []string
	nodes        int
	sets         []*node // see sortSets
	instructions int     // instructions of all regular expressions
	expressions  int     // bytes of all regular expressions
}

// parse parses the whole selector. It returns a nil node for a blank selector.
func (p *parser) parse() (*node, error) {
	p.advance()
	if p.token.kind == endToken {
		return nil, p.err
	}
	root := p.condition()
	p.asCondition(root)
	if p.err == nil && p.token.kind != endToken {
		p.unexpected("AND, OR, an operator or the end")
	}
	p.sortSets()
	return root, p.err
}

func (p *parser) advance() {
	if p.err != nil {
		return
	}
	if p.token, p.err = p.next(); p.err != nil {
		p.token = token{kind: endToken, offset: len(p.text)}
	}
}

// accept consumes the current token if it has the given kind, and reports whether it did.
func (p *parser) accept(kind tokenKind) bool {
	if p.token.kind != kind {
		return false
	}
	p.advance()
	return true
}

// expect consumes and returns the current token, which must have the given kind.
func (p *parser) expect(kind tokenKind) token {
	t := p.token
	if !p.accept(kind) {
		want := string(kind)
		if kind != stringToken {
			want = quote(want, 40)
		}
		p.unexpected(want)
	}
	return t
}

// unexpected reports a syntax error at the current token. want describes the valid alternatives.
func (p *parser) unexpected(want string) {
	p.reject(p.token.offset, "found "+p.token.describe()+", expected "+want)
}

// reject records an error and stops the parser. Only the first error is kept.
func (p *parser) reject(offset int, problem string) {
	if p.err == nil {
		p.err = p.fail(offset, problem)
		p.token = token{kind: endToken, offset: len(p.text)}
	}
}

// enter increments the nesting depth and enforces maxDepth. leave decrements the depth.
func (p *parser) enter() {
	if p.depth++; p.depth > maxDepth {
		p.reject(p.token.offset, fmt.Sprintf("the selector is nested more than %d levels deep", maxDepth))
	}
}

func (p *parser) leave() { p.depth-- }

func (p *parser) node(o op, offset int, args ...*node) *node {
	if p.nodes++; p.nodes > maxNodes {
		p.reject(offset, fmt.Sprintf("the selector has more than %d operators and operands: compare a property with many values by IN", maxNodes))
	}
	return &node{op: o, offset: offset, convert: p.convert, args: args}
}

// condition reads terms joined by OR.
func (p *parser) condition() *node { return p.joined("OR", opOr, p.term) }

// term reads factors joined by AND.
func (p *parser) term() *node { return p.joined("AND", opAnd, p.factor) }

// joined parses operands separated by the keyword word, and returns one node with all operands.
func (p *parser) joined(word tokenKind, o op, operand func() *node) *node {
	first := operand()
	if p.token.kind != word {
		return first
	}
	p.asCondition(first)
	args := []*node{first}
	for p.accept(word) {
		next := operand()
		p.asCondition(next)
		if o != opOr || !p.absorb(args[len(args)-1], next) {
			args = append(args, next)
		}
	}
	return p.node(o, first.offset, args...)
}

// factor parses an equality preceded by any number of NOTs.
func (p *parser) factor() *node {
	if p.token.kind != "NOT" {
		return p.equality()
	}
	return p.negation(p.factor)
}

// negation parses NOT and the condition that follows.
func (p *parser) negation(operand func() *node) *node {
	p.enter()
	defer p.leave()
	offset := p.token.offset
	p.advance()
	arg := operand()
	p.asCondition(arg)
	return p.node(opNot, offset, arg)
}

func (p *parser) equality() *node {
	left := p.comparison()
	for {
		switch {
		case p.accept("="):
			left = p.equals(opEqual, left)
		case p.accept("<>"):
			left = p.equals(opNotEqual, left)
		case p.accept("IS"):
			not := p.accept("NOT")
			p.expect("NULL")
			p.notList(left)
			left = p.negatedIf(not, p.node(opIsNull, left.offset, left))
		default:
			return left
		}
	}
}

func (p *parser) equals(o op, left *node) *node {
	right := p.comparison()
	for _, n := range [...]*node{left, right} {
		p.notList(n)
		if n.op == opLiteral && n.literal.kind == unset {
			p.reject(n.offset, `cannot compare with NULL: use "IS NULL" or "IS NOT NULL"`)
		}
	}
	return p.node(o, left.offset, left, right)
}

func (p *parser) negatedIf(not bool, n *node) *node {
	if not {
		return p.node(opNot, n.offset, n)
	}
	return n
}
