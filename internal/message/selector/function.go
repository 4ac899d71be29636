package selector

import (
	"fmt"
	"strings"
)

// A function describes one of ActiveMQ's selector functions: the number of arguments, and the index
// of the regular expression argument if there is one.
type function struct {
	op       op
	min, max int
	regex    int
	usage    string
}

// functions maps upper-case names to functions. Names in a selector are case-insensitive.
var functions = map[string]function{
	"INLIST":   {opInList, 2, 2, 0, "INLIST(list, value)"},
	"MAKELIST": {opMakeList, 1, maxNodes, 0, "MAKELIST(value, ...)"},
	"REGEX":    {opRegex, 2, 2, 0, "REGEX('expression', value)"},
	"REPLACE":  {opReplace, 3, 3, 1, "REPLACE(value, 'expression', 'replacement')"},
	"SPLIT":    {opSplit, 2, 3, 1, "SPLIT(value, 'expression', limit)"},
}

// call parses the arguments of a call to the named function.
func (p *parser) call(name token) *node {
	p.enter()
	defer p.leave()
	f, ok := functions[strings.ToUpper(name.text)]
	if !ok {
		p.reject(name.offset, quote(name.text, 40)+" is not a function: expected INLIST, MAKELIST, REGEX, REPLACE or SPLIT")
	}
	p.advance()
	args := []*node{p.condition()}
	for p.accept(",") {
		args = append(args, p.condition())
	}
	p.expect(")")
	n := p.node(f.op, name.offset)
	if p.err != nil {
		return n
	}
	if len(args) < f.min || len(args) > f.max {
		p.reject(name.offset, fmt.Sprintf("wrong number of arguments (%d): expected %s", len(args), f.usage))
		return n
	}
	for i, a := range args {
		if f.op != opInList || i > 0 {
			p.notList(a)
		}
	}
	p.complete(n, f, args)
	return n
}

// complete validates and compiles the arguments that must be literals, and stores the other
// arguments in n.
func (p *parser) complete(n *node, f function, args []*node) {
	if f.op == opInList && !args[0].isList() {
		p.reject(args[0].offset, "the first argument of INLIST must be MAKELIST(...) or SPLIT(...)")
	}
	switch f.op {
	case opInList, opMakeList:
		n.args = args
		return
	case opRegex:
		n.args = args[1:]
	default:
		n.args = args[:1]
	}
	n.detail = &detail{regex: p.expression(args[f.regex], f)}
	if p.err != nil || len(args) < 3 {
		return
	}
	switch last := args[2]; {
	case f.op == opReplace && last.op == opLiteral && last.literal.kind == text:
		p.replacement(n.regex, last)
	case f.op == opSplit && last.op == opLiteral && last.literal.kind == integer:
		n.regex.limit = int(last.literal.n)
	default:
		p.reject(last.offset, "the last argument must be a literal: expected "+f.usage)
	}
}

// contains reports whether v is in the list n. An unset value is never in a list.
func (n *node) contains(v value, e *evaluation) truth {
	if n.op == opMakeList {
		for _, a := range n.args {
			if equal(a.value(e), v, false) == yes {
				return yes
			}
		}
		return no
	}
	return n.regex.splitContains(n.args[0].value(e), v, e)
}
