package wire

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"
)

// A decoder reads the fields of one packet. After its first error it returns zero values only.
type decoder struct {
	b         []byte
	version   Version
	lastTopic *string // the topic of the last PUBLISH: most clients have the same again
	shared    bool    // b is used again: what stays has to be copied
	err       error
}

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
		d.b = nil
	}
}

// more reports whether another element follows a list of n. It fails if the list would exceed its limit.
func (d *decoder) more(n, limit int, elements string) bool {
	if d.err == nil && len(d.b) > 0 && n >= limit {
		d.err, d.b = fmt.Errorf("%w: more than %d %s", ErrTooLarge, limit, elements), nil
	}
	return d.err == nil && len(d.b) > 0
}

func (d *decoder) take(n int) []byte {
	if n > len(d.b) {
		d.fail("%d bytes wanted, %d left", n, len(d.b))
	}
	if d.err != nil {
		return nil
	}
	v := d.b[:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) byte() byte {
	if v := d.take(1); v != nil {
		return v[0]
	}
	return 0
}

func (d *decoder) uint16() uint16 {
	if v := d.take(2); v != nil {
		return uint16(v[0])<<8 | uint16(v[1])
	}
	return 0
}

func (d *decoder) uint32() uint32 {
	return uint32(d.uint16())<<16 | uint32(d.uint16())
}

// length reads a number of up to four bytes.
func (d *decoder) length() int {
	n := 0
	for shift := 0; shift < 28; shift += 7 {
		c := d.byte()
		n |= int(c&0x7f) << shift
		if c < 0x80 {
			return n
		}
	}
	d.fail("a number of more than four bytes")
	return 0
}

func (d *decoder) binary() []byte { return d.own(d.take(int(d.uint16()))) }

// keep returns bytes that stay what they are.
func (d *decoder) own(b []byte) []byte {
	if d.shared && b != nil {
		return append(make([]byte, 0, len(b)), b...)
	}
	return b
}

// text reads a string. MQTT 5 refuses what is no UTF-8; before that ActiveMQ takes it, with the mark for
// unknown characters in the place of each wrong one. There is never a zero [MQTT-1.5.3-2].
func (d *decoder) text() string { return d.string(d.take(int(d.uint16()))) }

func (d *decoder) string(b []byte) string {
	if bytes.IndexByte(b, 0) >= 0 {
		d.fail("a string with a zero in it [MQTT-1.5.3-2]")
		return ""
	}
	if utf8.Valid(b) {
		return string(b)
	}
	if d.version >= V5 {
		d.fail("a string is no UTF-8 [MQTT-1.5.4-1]")
		return ""
	}
	return strings.ToValidUTF8(string(b), "\uFFFD")
}

// topic reads a string that is likely to be the same as the last one.
func (d *decoder) topic() string {
	b := d.take(int(d.uint16()))
	if d.lastTopic == nil {
		return d.string(b)
	}
	if string(b) != *d.lastTopic {
		*d.lastTopic = d.string(b)
	}
	return *d.lastTopic
}

// id reads a packet identifier, which is never 0 [MQTT-2.3.1-1].
func (d *decoder) id() uint16 {
	n := d.uint16()
	if n == 0 {
		d.fail("packet identifier 0")
	}
	return n
}

// reserved checks flags that have one value.
func (d *decoder) reserved(t Type, flags, want byte) {
	if flags != want {
		d.fail("%s with the flags %#x, they are %#x [MQTT-2.1.3-1]", t, flags, want)
	}
}
