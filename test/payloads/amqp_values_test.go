package payloads

import (
	"encoding/binary"
	"math"
	"slices"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// constructors lists every format code of AMQP [AMQP 1.6]. The upper four bits of a code determine
// the width of the value [AMQP 1.2].
var constructors = []byte{
	0x40, 0x41, 0x42, 0x43, 0x44, 0x45, 0x50, 0x51, 0x52, 0x53, 0x54, 0x55, 0x56, 0x60, 0x61, 0x70, 0x71, 0x72, 0x73, 0x74,
	0x80, 0x81, 0x82, 0x83, 0x84, 0x94, 0x98, 0xa0, 0xa1, 0xa3, 0xb0, 0xb1, 0xb3, 0xc0, 0xc1, 0xd0, 0xd1, 0xe0, 0xf0,
}

const (
	amqpString = 0xb1
	amqpSymbol = 0xb3
	amqpBinary = 0xb0
	amqpList   = 0xd0
	amqpMap    = 0xd1
)

// amqpValue encodes a value of any type, often in more bytes than necessary.
func (g *generator) amqpValue(depth int) []byte {
	switch n := g.IntN(40); {
	case n == 0: // deeper than the broker decodes
		b := []byte{0x40}
		for range 50 {
			b = compound(amqpList, b)
		}
		return b
	case n < 4 && depth < 3:
		descriptor := pick[any](g, wire.Symbol("example:type"), uint64(0x0000468C00000004), uint64(wire.TypeHeader))
		return slices.Concat([]byte{0}, wire.AppendValue(nil, descriptor), g.amqpValue(depth+1))
	}
	code := pick(g, constructors...)
	return append([]byte{code}, g.amqpBare(code, depth)...)
}

// amqpBare encodes a value without its constructor.
func (g *generator) amqpBare(code byte, depth int) []byte {
	wide := code&0x10 != 0
	length := func(n int) []byte {
		if wide {
			return binary.BigEndian.AppendUint32(nil, uint32(n))
		}
		return []byte{byte(n)}
	}
	switch {
	case code < 0x50:
		return nil
	case code < 0xa0:
		return g.bytes(1 << (code>>4 - 5))
	case code < 0xc0 && wide:
		return variable(code, g.anyText(g.valueSize(math.MaxInt)))[1:]
	case code < 0xc0:
		s := g.anyText(g.IntN(12))
		return append(length(len(s)), s...)
	}
	var within []byte
	count, element := 0, pick(g, constructors...)
	if code >= 0xe0 {
		within = []byte{element}
	}
	for range g.IntN(max(4-depth, 1)) {
		next, n := g.amqpValue(depth+1), 1
		switch {
		case code >= 0xe0:
			next = g.amqpBare(element, depth+1)
		case code&1 == 1:
			next, n = append(g.amqpKey(depth), next...), 2
		}
		if wide || len(within)+len(next) < math.MaxUint8 {
			within, count = append(within, next...), count+n
		}
	}
	within = append(length(count), within...)
	return append(length(len(within)), within...)
}

func (g *generator) amqpKey(depth int) []byte {
	if g.IntN(10) == 0 {
		return g.amqpValue(depth + 1)
	}
	return variable(pick[byte](g, amqpString, amqpString, amqpSymbol), g.name(math.MaxInt, g.anyText))
}

func (g *generator) amqpPairs(most int) (elements [][]byte) {
	for range g.IntN(most + 1) {
		elements = append(elements, g.amqpKey(0), g.amqpValue(0))
	}
	return elements
}

func variable(code byte, s string) []byte {
	return append([]byte{code}, counted32(len(s), []byte(s))...)
}

func compound(code byte, elements ...[]byte) []byte {
	return variable(code, string(counted32(len(elements), slices.Concat(elements...))))
}

func section(t wire.Type, value []byte) []byte { return append([]byte{0, 0x53, byte(t)}, value...) }

// amqpBody encodes the sections of a random body. portable is the body that consumers of every
// protocol must receive, or nil if the body differs between protocols.
func (g *generator) amqpBody() (sections, portable []byte) {
	switch g.IntN(7) {
	case 0, 1:
		portable = []byte{}
		for range 1 + g.IntN(3) {
			b := g.bytes(g.bodySize())
			sections, portable = append(sections, section(wire.TypeData, variable(amqpBinary, string(b)))...), append(portable, b...)
		}
	case 2:
		text := g.text(g.bodySize(), control, nul)
		return section(wire.TypeValue, variable(amqpString, text)), []byte(text)
	case 3:
		sections = section(wire.TypeValue, variable(amqpString, g.anyText(g.bodySize())))
	case 4:
		for range g.IntN(3) {
			sections = append(sections, section(wire.TypeSequence, compound(amqpList, g.amqpValue(1), variable(amqpString, g.anyText(g.bodySize()))))...)
		}
	case 5:
		sections = section(wire.TypeValue, compound(amqpMap, append(g.amqpPairs(2), variable(amqpString, "k"), variable(amqpString, g.anyText(g.bodySize())))...))
	default:
		sections = section(wire.TypeValue, g.amqpValue(0))
	}
	return sections, portable
}
