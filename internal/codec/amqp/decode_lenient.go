package amqp

// Unreadable replaces a value that DecodeLeniently has skipped. It cannot be encoded.
type Unreadable struct{}

// maxCopiedText is the size of the largest body whose strings DecodeLeniently copies.
const maxCopiedText = 4 << 20

// DecodeLeniently is like DecodeMessage, for a caller that keeps the original bytes and needs as
// much of the message as can be decoded. Invalid UTF-8 in a string becomes U+FFFD. An undecodable
// body, map key or map value becomes Unreadable. An undecodable field of the header or properties
// section is treated as absent. The sections themselves must be well-formed. In a message above 4 MiB,
// the strings of the body may share memory with b, as byte slices do.
func DecodeLeniently(b []byte) (*Message, error) {
	d := newDecoder(b, true)
	d.lenient, d.repair = true, true
	return d.message()
}

// DecodeAnyText is like DecodeMessage, except that invalid UTF-8 in a string becomes U+FFFD.
func DecodeAnyText(b []byte) (*Message, error) {
	d := newDecoder(b, true)
	d.repair = true
	return d.message()
}

// tolerate calls read, which reads one value. If read fails, a lenient decoder skips the value and
// returns false.
func (d *decoder) tolerate(read func()) bool {
	if !d.lenient || d.problem != "" {
		read()
		return true
	}
	in, depth := d.in, d.depth
	d.lenient = false // an error in a nested value invalidates the whole value
	read()
	d.lenient = true
	if d.problem == "" {
		return true
	}
	d.in, d.depth, d.problem = in, depth, ""
	if d.values < spareValues && d.refills < maxRefills {
		d.values, d.refills = spareValues, d.refills+1
	}
	d.skip()
	return false
}

// element reads a value, which may be Unreadable for a lenient decoder.
func (d *decoder) element() (v any) {
	if !d.tolerate(func() { v = d.value() }) {
		return Unreadable{}
	}
	return v
}

// skip skips a value without decoding it. The high nibble of the constructor gives the width [AMQP
// 1.2].
func (d *decoder) skip() {
	for left := 1; left > 0 && d.problem == ""; left-- {
		switch code := d.u8(); {
		case code == codeDescribed:
			left += 2
		case code < 0x40:
			d.unknown(code)
		case code < 0x50:
		case code < 0xa0:
			d.take(1 << (code>>4 - 5))
		default:
			d.take(d.length(code&0x10 != 0))
		}
	}
}
