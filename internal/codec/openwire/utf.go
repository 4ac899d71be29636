package openwire

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

// Java encodes strings in "modified UTF-8": NUL takes two bytes, and a character above U+FFFF is
// written as two surrogates of three bytes each.

// Maximum length of a string field, in bytes. In the tight encoding, ActiveMQ reads the length as a
// signed number.
const (
	maxLooseString = 0xffff
	maxTightString = 0x7ffe
)

// string encodes or decodes a nullable string. The empty string is written as null.
func (c *coder) string(p *string) {
	if c.flag(*p != "") {
		c.utf(p)
	}
}

// text encodes or decodes a string that is never written as null.
func (c *coder) text(p *string) {
	if c.flag(true) {
		c.utf(p)
	}
}

func (c *coder) utf(p *string) {
	if !c.writing {
		if c.Tight {
			c.flag(false) // skip the "ASCII only" flag, which the bytes make redundant
		}
		*p = c.readUTF(int(c.short(0)))
		return
	}
	plain, limit := isPlain(*p), maxLooseString
	if c.Tight {
		c.flag(plain)
		limit = maxTightString
	}
	n, _ := utfLen(*p)
	if n > limit {
		c.fail(tooBig("bytes of text in one field", n, limit))
		return
	}
	c.short(uint16(n))
	c.out = appendUTF(c.out, *p)
}

func (c *coder) readUTF(n int) string {
	b := c.take(n)
	if c.inString != "" {
		if s := c.inString[c.pos-len(b) : c.pos]; isPlain(s) {
			return s
		}
	}
	if c.verbatim && !isPlainBytes(b) {
		c.nonCanonical = true
	}
	text, err := decodeUTF(b, c.lenient)
	if err != nil {
		c.fail(err)
	}
	return string(text)
}

const lows, highs = 0x0101010101010101, 0x8080808080808080

// nonPlainBits returns a nonzero value if any byte of x is zero or above 0x7f.
func nonPlainBits(x uint64) uint64 { return (x | (x - lows)) & highs }

// isPlain reports whether s is ASCII without NUL. Such a string is identical in standard and
// modified UTF-8.
func isPlain(s string) bool {
	i := 0
	for ; i+8 <= len(s); i += 8 {
		x := uint64(s[i]) | uint64(s[i+1])<<8 | uint64(s[i+2])<<16 | uint64(s[i+3])<<24 |
			uint64(s[i+4])<<32 | uint64(s[i+5])<<40 | uint64(s[i+6])<<48 | uint64(s[i+7])<<56
		if nonPlainBits(x) != 0 {
			return false
		}
	}
	for ; i < len(s); i++ {
		if s[i]-1 >= 0x7f {
			return false
		}
	}
	return true
}

// isPlainBytes is like isPlain, but faster for long bodies. It searches for NUL separately, with
// the optimized bytes.IndexByte.
func isPlainBytes(b []byte) bool { return bytes.IndexByte(b, 0) < 0 && isASCII(b) }

// isASCII reports whether b is ASCII, and so decodes to the same text in standard and modified
// UTF-8. Modified UTF-8 never writes NUL as one byte, but such a byte is read as NUL.
func isASCII(b []byte) bool {
	le := binary.LittleEndian // a method value for Uint64 would not be inlined and is seven times slower
	for ; len(b) >= 64; b = b[64:] {
		p := b[:64]
		if (le.Uint64(p)|le.Uint64(p[8:])|le.Uint64(p[16:])|le.Uint64(p[24:])|le.Uint64(p[32:])|le.Uint64(p[40:])|le.Uint64(p[48:])|le.Uint64(p[56:]))&highs != 0 {
			return false
		}
	}
	for ; len(b) >= 8; b = b[8:] {
		if le.Uint64(b)&highs != 0 {
			return false
		}
	}
	for _, c := range b {
		if c > 0x7f {
			return false
		}
	}
	return true
}

// utfLen returns the length of s in modified UTF-8 bytes and in UTF-16 code units.
func utfLen(s string) (n, units int) {
	if isPlain(s) {
		return len(s), len(s)
	}
	for _, r := range s {
		units++
		switch {
		case r > 0 && r <= 0x7f:
			n++
		case r <= 0x7ff:
			n += 2
		case r <= 0xffff:
			n += 3
		default:
			n += 6
			units++
		}
	}
	return n, units
}

// FitsField reports whether s fits into a string field in the tight or the loose encoding.
func FitsField(s string, tight bool) bool {
	n, _ := utfLen(s)
	return n <= maxTightString || !tight && n <= maxLooseString
}

// appendUTF appends s in modified UTF-8. Invalid UTF-8 becomes U+FFFD.
func appendUTF(b []byte, s string) []byte {
	if isPlain(s) {
		return append(b, s...)
	}
	for _, r := range s {
		switch {
		case r == 0:
			b = append(b, 0xc0, 0x80)
		case r <= 0xffff:
			b = utf8.AppendRune(b, r)
		default:
			high, low := utf16.EncodeRune(r)
			b = appendUnit(appendUnit(b, high), low)
		}
	}
	return b
}

func appendUnit(b []byte, r rune) []byte {
	return append(b, 0xe0|byte(r>>12), 0x80|byte(r>>6&0x3f), 0x80|byte(r&0x3f))
}

// decodeUTF converts modified UTF-8 to UTF-8. It returns b itself if b is ASCII. An unpaired
// surrogate becomes U+FFFD. If lenient is set, a four-byte sequence is read as standard UTF-8, and
// any other invalid byte becomes U+FFFD.
func decodeUTF(b []byte, lenient bool) ([]byte, error) {
	if isASCII(b) {
		return b, nil
	}
	out, rest := make([]byte, 0, len(b)), b
	high := rune(0) // pending high surrogate
	for len(rest) > 0 {
		r, n := decodeUnit(rest)
		if n == 0 && lenient {
			r, n = utf8.DecodeRune(rest)
		}
		if n == 0 {
			return nil, malformed("byte %#x in a string is not valid modified UTF-8", rest[0])
		}
		rest = rest[n:]
		if high != 0 {
			full := utf16.DecodeRune(high, r)
			out, high = utf8.AppendRune(out, full), 0
			if full != utf8.RuneError {
				continue
			}
		}
		if r >= 0xd800 && r < 0xdc00 {
			high = r
			continue
		}
		out = utf8.AppendRune(out, r) // an unpaired low surrogate becomes U+FFFD
	}
	if high != 0 {
		out = utf8.AppendRune(out, utf8.RuneError)
	}
	return out, nil
}

// decodeUnit decodes one UTF-16 code unit. n is 0 if b does not start with a valid encoding.
func decodeUnit(b []byte) (r rune, n int) {
	switch {
	case b[0] < 0x80:
		return rune(b[0]), 1
	case b[0]&0xe0 == 0xc0 && len(b) >= 2 && b[1]&0xc0 == 0x80:
		return rune(b[0]&0x1f)<<6 | rune(b[1]&0x3f), 2
	case b[0]&0xf0 == 0xe0 && len(b) >= 3 && b[1]&0xc0 == 0x80 && b[2]&0xc0 == 0x80:
		return rune(b[0]&0x0f)<<12 | rune(b[1]&0x3f)<<6 | rune(b[2]&0x3f), 3
	}
	return 0, 0
}
