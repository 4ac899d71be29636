package mqtt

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
	lastTopic *string // topic of the previous PUBLISH, which most clients repeat
	size      int     // of the packet
	shared    bool    // b will be reused, so bytes that outlive the packet must be copied
	err       error
}

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
		d.b = nil
	}
}

// more reports whether a list that already has n elements has another one. It records an error if
// that element would exceed limit.
func (d *decoder) more(n, limit int, elements string) bool {
	if d.err == nil && len(d.b) > 0 && n >= limit {
		d.err, d.b = fmt.Errorf("%w: more than %d %s", ErrTooLarge, limit, elements), nil
	}
	return d.err == nil && len(d.b) > 0
}

func (d *decoder) take(n int) []byte {
	if n > len(d.b) {
		d.fail("a field needs %d bytes, but only %d remain", n, len(d.b))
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

// length reads a variable byte integer.
func (d *decoder) length() int {
	n := 0
	for shift := 0; shift < 28; shift += 7 {
		c := d.byte()
		n |= int(c&0x7f) << shift
		if c < 0x80 {
			return n
		}
	}
	d.fail("a variable byte integer is longer than four bytes")
	return 0
}

func (d *decoder) binary() []byte { return d.own(d.take(int(d.uint16()))) }

// own returns b, or a copy of b if the buffer will be reused. It also copies a small part, which would keep the whole packet in memory.
func (d *decoder) own(b []byte) []byte {
	if (d.shared || len(b) < d.size/2) && b != nil {
		return append(make([]byte, 0, len(b)), b...)
	}
	return b
}

// text reads a string. Invalid UTF-8 is an error in MQTT 5. In earlier versions it is replaced with
// U+FFFD, as in ActiveMQ. A null character is always an error [MQTT-1.5.3-2].
func (d *decoder) text() string { return d.string(d.take(int(d.uint16()))) }

func (d *decoder) string(b []byte) string {
	if bytes.IndexByte(b, 0) >= 0 {
		d.fail("a string contains a null character [MQTT-1.5.3-2]")
		return ""
	}
	if utf8.Valid(b) {
		return string(b)
	}
	if d.version >= V5 {
		d.fail("a string is not valid UTF-8 [MQTT-1.5.4-1]")
		return ""
	}
	return strings.ToValidUTF8(string(b), "\uFFFD")
}

// topic reads a topic name. It does not allocate if the name equals the previous topic.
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
		d.fail("the packet identifier is 0")
	}
	return n
}

// reserved checks that the reserved flags of the fixed header have their required value.
func (d *decoder) reserved(t Type, flags, want byte) {
	if flags != want {
		d.fail("%s has flags %#x, want %#x [MQTT-2.1.3-1]", t, flags, want)
	}
}
