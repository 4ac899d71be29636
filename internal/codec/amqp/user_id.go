package amqp

import "bytes"

// MayHaveUserID reports whether a decoder could find a user-id in an encoded message [AMQP 3.2.4]. It does
// not allocate for a valid message. Decoders disagree about the sections of a malformed message, so it examines every
// descriptor of a properties section, even inside a value.
func MayHaveUserID(b []byte) bool {
	if bytes.Contains(b, []byte("amqp:properties:list")) {
		return true
	}
	return hasUserIDAfter(b, codeSmallUlong, 1) || hasUserIDAfter(b, codeUlong, 8)
}

// maxExamined limits the descriptors that hasUserIDAfter examines, because each can need a pass over the message.
const maxExamined = 16

// hasUserIDAfter is MayHaveUserID for the numeric descriptors with one type code and width in bytes.
func hasUserIDAfter(b []byte, code byte, width int) bool {
	for examined := 0; examined < maxExamined; {
		_, rest, found := bytes.Cut(b, []byte{codeDescribed, code})
		if !found || len(rest) <= width {
			return false
		}
		if b = rest; Type(rest[width-1]) != TypeProperties {
			continue
		}
		if examined++; hasSecondField(rest[width:]) {
			return true
		}
	}
	return true
}

// hasSecondField reports whether b begins with a list whose second element may be neither null nor an
// empty binary. b is not empty.
func hasSecondField(b []byte) bool {
	if b[0] != codeList8 && b[0] != codeList32 {
		return false
	}
	d, wide := newDecoder(b[1:], true), b[0] == codeList32
	d.length(wide)
	if count := d.length(wide); count < 2 {
		return d.problem != ""
	}
	if !hasCertainEnd(d.in) {
		return true
	}
	d.skip()
	absent := bytes.HasPrefix(d.in, []byte{codeNull}) || bytes.HasPrefix(d.in, []byte{codeBinary8, 0})
	return d.problem != "" || !absent
}

// hasCertainEnd reports whether all decoders agree where the first value of b ends. The size and the count
// of a compound value can contradict each other. No valid message-id is such a value.
func hasCertainEnd(b []byte) bool {
	if len(b) == 0 || b[0] != codeDescribed && b[0] < codeList8 {
		return true
	}
	d := newDecoder(b, true)
	d.repair = true
	d.value()
	return d.problem == ""
}
