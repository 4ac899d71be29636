package amqp

import "math"

// compound reads a list, map, array or described value.
func (d *decoder) compound(code byte) any {
	if d.depth++; d.depth > maxDepth {
		d.fail("values are nested more than %d levels deep", maxDepth)
		return nil
	}
	defer func() { d.depth-- }()
	switch code {
	case codeDescribed:
		return d.described()
	case codeList8, codeList32:
		return d.list(code)
	case codeMap8, codeMap32:
		return d.mapping(code)
	case codeArray8, codeArray32:
		return d.array(code)
	}
	d.unknown(code)
	return nil
}

// begin reads the size and count of a list, map or array, and narrows d.in to its content. It
// returns the count and the remaining input, which the caller passes to end. Each element takes at
// least one byte, except in an array.
func (d *decoder) begin(code byte) (count int, rest []byte) {
	wide := code&0x10 != 0
	content := d.take(d.length(wide))
	rest, d.in = d.in, content
	count = d.length(wide)
	if code < codeArray8 && count > len(d.in) || count > d.values {
		d.fail("element count %d is too large for the remaining %d bytes", count, len(d.in))
		return 0, nil
	}
	d.values -= count
	return count, rest
}

func (d *decoder) end(rest []byte) {
	if len(d.in) > 0 {
		d.fail("%d unexpected bytes after the last element", len(d.in))
		return
	}
	if d.problem == "" {
		d.in = rest
	}
}

func (d *decoder) list(code byte) []any {
	count, rest := d.begin(code)
	l := make([]any, 0, count)
	for len(l) < count && d.problem == "" {
		l = append(l, d.value())
	}
	d.end(rest)
	return l
}

func (d *decoder) mapping(code byte) Map {
	count, rest := d.begin(code)
	if count%2 != 0 {
		d.fail("a map has a key without a value")
	}
	m := make(Map, 0, count/2)
	for len(m) < count/2 && d.problem == "" {
		key := d.element()
		m = append(m, Pair{key, d.element()})
	}
	d.end(rest)
	return m
}

// array reads elements that share one constructor.
func (d *decoder) array(code byte) Array {
	count, rest := d.begin(code)
	elementCode := d.u8()
	var descriptor any
	if elementCode == codeDescribed {
		descriptor = d.value()
		if elementCode = d.u8(); elementCode == codeDescribed { // AppendValue could not encode such elements
			d.fail("an array with more than one descriptor is not supported")
		}
	}
	a := make(Array, 0, count)
	for len(a) < count && d.problem == "" {
		v := d.coded(elementCode)
		if descriptor != nil {
			v = Described{descriptor, v}
		}
		a = append(a, v)
	}
	d.end(rest)
	return a
}

// described reads a descriptor and its value. It returns a Composite if the specification defines
// one for the descriptor.
func (d *decoder) described() any {
	descriptor := d.value()
	if t, ok := typeOf(descriptor); ok && kinds[t].empty != nil {
		return d.composite(t)
	}
	return Described{descriptor, d.value()}
}

// typeOf returns the type that a descriptor names.
func typeOf(descriptor any) (Type, bool) {
	switch x := descriptor.(type) {
	case uint64:
		if x <= math.MaxUint8 {
			return Type(x), kinds[x].symbol != ""
		}
	case Symbol:
		t, ok := symbols[x]
		return t, ok
	}
	return 0, false
}

// composite reads the field list of a composite. Extra fields, which a later revision of the
// specification may add, are skipped.
func (d *decoder) composite(t Type) Composite {
	code := d.u8()
	count, rest := 0, d.in
	switch code {
	case codeList0:
		d.in = nil
	case codeList8, codeList32:
		count, rest = d.begin(code)
	default:
		d.fail("%v: got type code %#02x, expected a list", t, code)
	}
	x := kinds[t].empty()
	c := newCoder(coder{in: d, typ: t, left: count})
	defer c.free()
	x.fields(c)
	for ; c.left > 0 && d.problem == ""; c.left-- {
		d.value()
	}
	d.end(rest)
	return x
}
