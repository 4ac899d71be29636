package selector

import "slices"

// A truth is the three-valued result of a condition. AND is the minimum, OR the maximum, and NOT
// the negation [JMS 1.1 §3.8.1.2].
type truth int8

const (
	no      truth = -1
	unknown truth = 0
	yes     truth = 1
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

// value converts t to an operand.
func (t truth) value() value {
	if t == unknown {
		return value{}
	}
	return boolValue(t == yes)
}

// truth evaluates n as a condition.
func (n *node) truth(e *evaluation) truth {
	switch n.op {
	case opNot:
		return -n.args[0].truth(e)
	case opAnd:
		t := yes
		for _, a := range n.args {
			if t = min(t, a.truth(e)); t == no {
				break
			}
		}
		return t
	case opOr:
		t := no
		for _, a := range n.args {
			if t = max(t, a.truth(e)); t == yes {
				break
			}
		}
		return t
	case opEqual:
		return n.equal(e)
	case opNotEqual:
		return -n.equal(e)
	case opLess, opLessEqual, opGreater, opGreaterEqual:
		return order(n.op, n.args[0].value(e), n.args[1].value(e), n.convert)
	case opBetween:
		v := n.args[0].value(e)
		low := order(opGreaterEqual, v, n.args[1].value(e), n.convert)
		if low == no {
			return no
		}
		return min(low, order(opLessEqual, v, n.args[2].value(e), n.convert))
	case opNotBetween:
		v := n.args[0].value(e)
		below := order(opLess, v, n.args[1].value(e), n.convert)
		if below == yes {
			return yes
		}
		return max(below, order(opGreater, v, n.args[2].value(e), n.convert))
	case opIsNull:
		if arg := n.args[0]; arg.op == opProperty { // see brokerPath
			return truthOf(valueOf(e.get(arg.name())).kind == unset)
		}
		return truthOf(n.args[0].value(e).kind == unset)
	case opIn:
		return n.in(n.args[0].value(e))
	case opOneOf:
		return n.oneOf(n.args[0].value(e), e)
	case opLike:
		return n.like.truth(n.args[0].value(e), e)
	case opRegex:
		return n.regex.find(n.args[0].value(e), e)
	case opInList:
		return n.args[0].contains(n.args[1].value(e), e)
	}
	return asTruth(n.value(e))
}

// equal compares the operands of n.
func (n *node) equal(e *evaluation) truth {
	l, r := n.args[0].value(e), n.args[1].value(e)
	if e.asActiveMQ && r.kind == unset {
		return truthOf(l.kind == unset)
	}
	return equal(l, r, n.convert)
}

// asTruth converts a value that is used as a condition.
func asTruth(v value) truth {
	if v.kind == unset {
		return unknown
	}
	return truthOf(v.kind == boolean && v.n != 0)
}

// in evaluates IN for v. The result is unknown if v is not a string.
func (n *node) in(v value) truth {
	if v.kind != text {
		return unknown
	}
	_, found := slices.BinarySearch(n.set, v.s)
	return truthOf(found)
}
