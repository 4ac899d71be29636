package openwire

import "github.com/quorate/quorate/openwire/wire"

// Begins reports whether a client that sends these bytes first speaks OpenWire. sure is
// false while they are too few to tell. The first command is a WireFormatInfo: its size in
// four bytes, its type, and the word ActiveMQ.
func Begins(first []byte) (matches, certain bool) {
	const size = 4
	const begin = string(rune(wire.TypeWireFormatInfo)) + "ActiveMQ"
	if len(first) <= size {
		return false, false
	}
	b := string(first[size:min(len(first), size+len(begin))])
	return b == begin, len(b) == len(begin) || b != begin[:len(b)]
}
