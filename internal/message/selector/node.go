package selector

// An op identifies the operation of a node.
type op uint8

const (
	opLiteral op = iota
	opProperty
	opNegate
	opAdd
	opSubtract
	opMultiply
	opDivide
	opRemainder
	opReplace

	// Lists, which only opInList reads.
	opMakeList
	opSplit

	// All remaining operations are conditions.
	opNot
	opAnd
	opOr
	opEqual
	opNotEqual
	opLess
	opLessEqual
	opGreater
	opGreaterEqual
	opBetween
	opNotBetween
	opIsNull
	opIn
	opOneOf // name = 'a' OR name = 'b', which differs from IN for a value that is no string
	opLike
	opRegex
	opInList
)

// brokerPath names the header with the brokers that a message has passed. In ActiveMQ, that of a local message is the
// text "null", so NOT LIKE selects the message. Only IS NULL sees it as unset, which the hop filters of bridges need.
const brokerPath = "JMSActiveMQBrokerPath"

// A node is one operation of a compiled selector. All nodes have the same concrete type, so
// evaluation uses only static calls. That lets the compiler's escape analysis keep the get function
// passed to Match off the heap.
type node struct {
	op      op
	convert bool    // convert strings to numbers or booleans where needed
	offset  int     // start of the node in the selector text
	args    []*node // operands, in source order

	literal value // the value of an opLiteral, or the name of an opProperty
	*detail       // nil unless the operation uses one of its fields
}

// detail has the fields that few nodes need.
type detail struct {
	set   []string    // for opIn and opOneOf; sorted
	like  *pattern    // for opLike
	regex *expression // for opRegex, opReplace and opSplit
}

// name returns the name of an opProperty.
func (n *node) name() string { return n.literal.s }

// isCondition reports whether n always evaluates to true, false or unknown.
func (n *node) isCondition() bool {
	return n.op >= opNot || n.op == opLiteral && (n.literal.kind == boolean || n.literal.kind == unset)
}

func (n *node) isList() bool { return n.op == opMakeList || n.op == opSplit }

// value evaluates n as an operand.
func (n *node) value(e *evaluation) value {
	switch n.op {
	case opLiteral:
		return n.literal
	case opProperty:
		v := valueOf(e.get(n.name()))
		if v.kind == unset && n.name() == brokerPath {
			return str("null")
		}
		if !e.spend(len(v.s) / bytesPerRead) {
			return value{}
		}
		return v
	case opNegate:
		return negate(n.args[0].value(e), n.convert)
	case opAdd, opSubtract, opMultiply, opDivide, opRemainder:
		l := n.args[0].value(e)
		if l.kind == unset {
			return l
		}
		if l.kind == text && !e.spend(len(l.s)) {
			return value{}
		}
		return arithmetic(n.op, l, n.args[1].value(e), n.convert, e)
	case opReplace:
		return n.regex.replace(n.args[0].value(e), e)
	}
	return n.truth(e).value()
}
