package selector

import (
	"regexp/syntax"
	"unsafe"
)

const (
	pointerSize = int(unsafe.Sizeof(uintptr(0)))
	stringSize  = int(unsafe.Sizeof(""))
	sliceSize   = int(unsafe.Sizeof([]string{}))

	regexpSize      = 512 // a regexp.Regexp without its program
	instructionSize = 128 // one instruction in the program and in its one-pass copy
)

// Size returns an estimate of the memory that the selector and its text take, in bytes. It is 0 for nil.
// The size does not follow from the length of the text: `\pL` in a regular expression takes 5 KiB.
func (s *Selector) Size() int {
	if s == nil {
		return 0
	}
	return s.size
}

// size returns the bytes of the node and its operands. Names and literals are part of the selector's text.
func (n *node) size() int {
	size := int(unsafe.Sizeof(*n)) + cap(n.args)*pointerSize
	for _, a := range n.args {
		size += a.size()
	}
	if n.detail == nil {
		return size
	}
	size += int(unsafe.Sizeof(*n.detail)) + cap(n.set)*stringSize
	if p := n.like; p != nil {
		size += int(unsafe.Sizeof(*p)) + cap(p.segments)*sliceSize
		for _, seg := range p.segments {
			size += cap(seg) * stringSize
			for _, part := range seg {
				size += len(part)
			}
		}
	}
	if x := n.regex; x != nil {
		size += int(unsafe.Sizeof(*x)) + x.bytes + cap(x.parts)*int(unsafe.Sizeof(replacementPart{}))
		for _, part := range x.parts {
			size += len(part.literal)
		}
	}
	return size
}

// programSize returns an upper estimate of the bytes of a compiled regular expression.
func programSize(prog *syntax.Prog) int {
	runes, others := 0, 0
	for i := range prog.Inst {
		if n := cap(prog.Inst[i].Rune); n > 0 {
			runes += n
		} else {
			others++
		}
	}
	size := regexpSize + len(prog.Inst)*instructionSize + 4*runes
	if prog.StartCond()&syntax.EmptyBeginText != 0 {
		// An anchored expression may get a one-pass copy. In that copy, each instruction has the ranges of
		// the characters that can follow it, and a successor for each range.
		size += (1 + others) * 8 * runes
	}
	return size
}
