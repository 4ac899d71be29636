package amqp

import (
	"encoding/binary"
	"slices"
)

// Splice returns a copy of the encoded message b in which the function edit has changed the section
// of type t. All other sections keep their bytes. t is TypeProperties or a section with a map,
// and the section is added if it is missing.
//
// edit receives the encoded fields of the list, or the encoded keys and values of the map. sections
// gives the positions of the sections in b, and must be accurate up to the end of section t. An
// edit shifts the sections that follow, so a caller that edits both sections must edit the later
// one first.
func Splice(b []byte, sections []Section, t Type, edit func(elements [][]byte) [][]byte) []byte {
	begin, end := 0, 0
	for _, s := range sections {
		if s.Type < t {
			begin, end = s.End, s.End
		} else if s.Type == t {
			begin, end = s.Begin, s.End
		}
	}
	elements := edit(elementsOf(b[begin:end]))
	content := slices.Concat(elements...)
	head := []byte{codeDescribed, codeSmallUlong, byte(t), codeMap32}
	if t == TypeProperties {
		head[3] = codeList32
	}
	head = binary.BigEndian.AppendUint32(head, uint32(4+len(content)))
	head = binary.BigEndian.AppendUint32(head, uint32(len(elements)))
	return slices.Concat(b[:begin], head, content, b[end:])
}

// elementsOf splits the list or map of a section into its encoded elements. The section must have
// been decoded successfully before.
func elementsOf(section []byte) (elements [][]byte) {
	d := newDecoder(section, true)
	d.section()
	code := d.u8()
	if code < codeList8 {
		return nil // the section is missing, null or an empty list
	}
	count, _ := d.begin(code)
	for len(elements) < count && d.problem == "" {
		in := d.in
		d.skip()
		elements = append(elements, in[:len(in)-len(d.in)])
	}
	return elements
}

// HasSections reports whether b is a sequence of message sections. It does not validate their
// contents.
func HasSections(b []byte) bool {
	d := newDecoder(b, true)
	for len(d.in) > 0 {
		d.section()
		d.skip()
	}
	return d.problem == ""
}

// WithoutHeader returns the message b without its header and delivery annotations. It decodes nothing else.
func WithoutHeader(b []byte) []byte {
	for d := newDecoder(b, true); d.section() <= TypeDeliveryAnnotations; b = d.in {
		if d.skip(); d.problem != "" {
			break
		}
	}
	return b
}
