// Package wire reads and writes the packets of MQTT 3.1, 3.1.1 and 5. It knows bytes and structs and
// nothing else.
//
//	byte    type<<4 | flags
//	varint  length of what follows: at most four bytes, seven bits in each, the lowest first
//	…       the fields of the type; in MQTT 5 most have properties among them
//	…       payload
//
// A string is its length in two bytes, the high one first, and UTF-8. Lengths are checked against the limit and against
// the bytes that are there before anything is allocated for them.
package wire

import (
	"errors"
	"fmt"
)

// A Version is the protocol level that a client names in its CONNECT.
type Version byte

// The versions.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

// String returns "3.1", "3.1.1" or "5".
func (v Version) String() string {
	switch v {
	case V31:
		return "3.1"
	case V311:
		return "3.1.1"
	case V5:
		return "5"
	}
	return fmt.Sprintf("level %d", byte(v))
}

// A Type is the kind of a packet.
type Type byte

// The types [MQTT-2.1.2].
const (
	TypeConnect Type = iota + 1
	TypeConnack
	TypePublish
	TypePuback
	TypePubrec
	TypePubrel
	TypePubcomp
	TypeSubscribe
	TypeSuback
	TypeUnsubscribe
	TypeUnsuback
	TypePingreq
	TypePingresp
	TypeDisconnect
	TypeAuth
)

var typeNames = [...]string{"packet of type 0", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP", "SUBSCRIBE", "SUBACK",
	"UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH"}

// String returns the name that the specification has.
func (t Type) String() string { return typeNames[t&0xf] }

// A Packet is one of the structs of this package, by pointer.
type Packet interface {
	Type() Type
	// Append appends the packet as a version has it.
	Append(b []byte, v Version) []byte

	decode(d *decoder, flags byte)
}

var (
	// ErrMalformed is returned for bytes that are no packet. Nothing behind them can be read.
	ErrMalformed = errors.New("malformed packet")
	// ErrTooLarge is returned for a packet beyond the limit.
	ErrTooLarge = errors.New("packet too large")
	// ErrVersion is returned for a CONNECT of a version that is not known.
	ErrVersion = errors.New("unacceptable protocol version")
)

// newPacket returns an empty packet of a type, nil if there is no such type.
func newPacket(t Type) Packet {
	switch t {
	case TypeConnect:
		return new(Connect)
	case TypeConnack:
		return new(Connack)
	case TypePublish:
		return new(Publish)
	case TypePuback, TypePubrec, TypePubrel, TypePubcomp:
		return &Ack{Kind: t}
	case TypeSubscribe:
		return new(Subscribe)
	case TypeSuback, TypeUnsuback:
		return &Suback{Kind: t}
	case TypeUnsubscribe:
		return new(Unsubscribe)
	case TypePingreq, TypePingresp:
		return &Ping{Kind: t}
	case TypeDisconnect, TypeAuth:
		return &Disconnect{Kind: t}
	}
	return nil
}

// open begins a packet, and closing ends it.
func beginPacket(b []byte, t Type, flags byte) ([]byte, int) {
	b = append(b, byte(t)<<4|flags, 0)
	return b, len(b)
}

// closing sets the length of the packet whose fields begin at from.
func endPacket(b []byte, from int) []byte {
	n := len(b) - from
	if n < 0x80 {
		b[from-1] = byte(n)
		return b
	}
	var length [4]byte
	enc := appendLength(length[:0], n)
	b = append(b, enc[1:]...)
	copy(b[from-1+len(enc):], b[from:from+n])
	copy(b[from-1:], enc)
	return b
}

// mostLength is the longest rest of a packet that four bytes can tell, in bytes.
const maxRemainingLength = 1<<28 - 1

func appendLength(b []byte, n int) []byte {
	for n >= 0x80 {
		b = append(b, byte(n)|0x80)
		n >>= 7
	}
	return append(b, byte(n))
}

func appendUint16(b []byte, n uint16) []byte { return append(b, byte(n>>8), byte(n)) }

func appendUint32(b []byte, n uint32) []byte {
	return append(b, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
}

// appendString appends what is at most 65,535 bytes long, and cuts what is longer.
func appendString[T string | []byte](b []byte, s T) []byte {
	s = s[:min(len(s), 1<<16-1)]
	return append(appendUint16(b, uint16(len(s))), s...)
}
