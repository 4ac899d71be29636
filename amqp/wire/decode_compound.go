package wire

import "math"

// compound reads a value that has others within.
func (d *decoder) compound(code byte) any {
	if d.depth++; d.depth > maxDepth {
		d.fail("values nest deeper than %d", maxDepth)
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

// begin reads the size and the count of a list, map or array, narrows in to what is within, and returns
// what stands behind it, for end. Each element takes a byte at least, unless it is one of an array.
func (d *decoder) begin(code byte) (count int, behind []byte) {
	wide := code&0x10 != 0
	within := d.take(d.length(wide))
	behind, d.in = d.in, within
	count = d.length(wide)
	if code < codeArray8 && count > len(d.in) || count > d.values {
		d.fail("%d elements announced, %d bytes are left", count, len(d.in))
		return 0, nil
	}
	d.values -= count
	return count, behind
}

func (d *decoder) end(behind []byte) {
	if len(d.in) > 0 {
		d.fail("%d bytes behind the last element", len(d.in))
		return
	}
	if d.problem == "" {
		d.in = behind
	}
}

func (d *decoder) list(code byte) []any {
	count, behind := d.begin(code)
	l := make([]any, 0, count)
	for len(l) < count && d.problem == "" {
		l = append(l, d.value())
	}
	d.end(behind)
	return l
}

func (d *decoder) mapping(code byte) Map {
	count, behind := d.begin(code)
	if count%2 != 0 {
		d.fail("a map with a key and no value")
	}
	m := make(Map, 0, count/2)
	for len(m) < count/2 && d.problem == "" {
		key := d.element()
		m = append(m, Pair{key, d.element()})
	}
	d.end(behind)
	return m
}

// array reads elements that share one constructor.
func (d *decoder) array(code byte) Array {
	count, behind := d.begin(code)
	of := d.u8()
	var descriptor any
	if of == codeDescribed {
		descriptor = d.value()
		of = d.u8()
	}
	a := make(Array, 0, count)
	for len(a) < count && d.problem == "" {
		v := d.coded(of)
		if descriptor != nil {
			v = Described{descriptor, v}
		}
		a = append(a, v)
	}
	d.end(behind)
	return a
}

// described reads a descriptor and what it describes, a Composite where the specification has one.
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

// composite reads the list of the fields of a composite. Fields that a later revision may have added are
// passed over.
func (d *decoder) composite(t Type) Composite {
	code := d.u8()
	count, behind := 0, d.in
	switch code {
	case codeList0:
		d.in = nil
	case codeList8, codeList32:
		count, behind = d.begin(code)
	default:
		d.fail("%v: type code %#02x, which is no list", t, code)
	}
	x := kinds[t].empty()
	c := newCoder(coder{in: d, of: t, left: count})
	defer c.free()
	x.fields(c)
	for ; c.left > 0 && d.problem == ""; c.left-- {
		d.value()
	}
	d.end(behind)
	return x
}
