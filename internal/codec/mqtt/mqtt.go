// Package mqtt encodes and decodes the packets of MQTT 3.1, 3.1.1 and 5. It has no broker logic. A
// packet has this layout:
//
//	byte    type<<4 | flags
//	varint  remaining length: at most four bytes of seven bits each, least significant first
//	…       the fields of the type; in MQTT 5 most types include properties
//	…       payload
//
// A string is a big-endian two-byte length followed by UTF-8. Every length is checked against the
// limit and against the available bytes before memory is allocated.
package mqtt

import (
	"errors"
	"fmt"
)

// A Version is the protocol level that a client names in its CONNECT.
type Version byte

// Protocol versions.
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

// Packet types [MQTT-2.1.2].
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

// String returns the name of the packet type in the specification.
func (t Type) String() string { return typeNames[t&0xf] }

// A Packet is a pointer to one of this package's packet structs.
type Packet interface {
	Type() Type
	// Append appends the packet, encoded for version v.
	Append(b []byte, v Version) []byte

	decode(d *decoder, flags byte)
}

var (
	// ErrMalformed is returned for an invalid packet. The rest of the stream cannot be read.
	ErrMalformed = errors.New("malformed packet")
	// ErrTooLarge is returned for a packet that exceeds a limit.
	ErrTooLarge = errors.New("packet too large")
	// ErrVersion is returned for a CONNECT with an unsupported protocol version.
	ErrVersion = errors.New("unacceptable protocol version")
)

// newPacket returns an empty packet of type t, or nil if the type is unknown.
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

// beginPacket appends a fixed header and returns the offset of the packet's fields. endPacket
// completes the packet.
func beginPacket(b []byte, t Type, flags byte) ([]byte, int) {
	b = append(b, byte(t)<<4|flags, 0)
	return b, len(b)
}

// endPacket fills in the length of the packet whose fields begin at from.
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

// maxRemainingLength is the largest Remaining Length that four bytes can encode.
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

// appendString appends a length-prefixed string. It truncates s to 65,535 bytes.
func appendString[T string | []byte](b []byte, s T) []byte {
	s = s[:min(len(s), 1<<16-1)]
	return append(appendUint16(b, uint16(len(s))), s...)
}
