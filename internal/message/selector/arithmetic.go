package selector

import "math"

// arithmetic applies a binary operator with Java's numeric promotion: the result has the wider
// operand type of int, long and double [JMS 1.1 §3.8.1.1]. Quotients and remainders are always
// doubles, as in ActiveMQ. The result is unset if the operation is undefined for the operands.
func arithmetic(o op, l, r value, convert bool, e *evaluation) value {
	if r.kind == unset {
		return value{}
	}
	if o == opAdd && l.kind == text {
		return concatenate(l.s, r, e)
	}
	if convert {
		l, r = coerce(l, long), coerce(r, long)
	}
	if !l.isNumber() || !r.isNumber() {
		return value{}
	}
	if l.kind == real || r.kind == real || o == opDivide || o == opRemainder {
		return inDouble(o, l.float(), r.float())
	}
	n := inLong(o, l.n, r.n)
	if l.kind == integer && r.kind == integer {
		return value{kind: integer, n: int64(int32(n))}
	}
	return value{kind: long, n: n}
}

func inDouble(o op, a, b float64) value {
	switch o {
	case opAdd:
		return double(a + b)
	case opSubtract:
		return double(a - b)
	case opMultiply:
		return double(a * b)
	}
	if b == 0 {
		return value{}
	}
	if o == opDivide {
		return double(a / b)
	}
	return double(math.Mod(a, b))
}

func inLong(o op, a, b int64) int64 {
	switch o {
	case opAdd:
		return a + b
	case opSubtract:
		return a - b
	}
	return a * b
}

func negate(v value, convert bool) value {
	if convert {
		v = coerce(v, long)
	}
	switch v.kind {
	case integer:
		return value{kind: integer, n: int64(int32(-v.n))}
	case long:
		return value{kind: long, n: -v.n}
	case real:
		return double(-v.float())
	}
	return value{}
}

// concatenate implements + with a string on the left, as ActiveMQ does.
func concatenate(s string, r value, e *evaluation) value {
	t, ok := r.string()
	if !ok || !e.fits(len(s)+len(t)) {
		return value{}
	}
	return str(s + t)
}
