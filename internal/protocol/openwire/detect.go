package openwire

import wire "github.com/quorate/quorate/internal/codec/openwire"

// Begins detects the protocol: it reports whether the first bytes from a client are OpenWire.
// certain is false if there are too few bytes to decide. The first command is a WireFormatInfo,
// which starts with a four-byte size, its type and the word ActiveMQ.
func Begins(first []byte) (matches, certain bool) {
	const size = 4
	const begin = string(rune(wire.TypeWireFormatInfo)) + "ActiveMQ"
	if len(first) <= size {
		return false, false
	}
	b := string(first[size:min(len(first), size+len(begin))])
	return b == begin, len(b) == len(begin) || b != begin[:len(b)]
}
