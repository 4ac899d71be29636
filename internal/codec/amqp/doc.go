// Package amqp encodes and decodes AMQP 1.0 (ISO/IEC 19464). It deals only with bytes and structs,
// and imports no other package of this project. References such as [AMQP 2.7.1] give the part and
// section of the specification.
//
// # Frames
//
// A connection starts with a protocol header: "AMQP", a protocol id (0 for AMQP, 3 for SASL), and
// the bytes 1, 0, 0. Frames follow. Their integers are big-endian:
//
//	uint32  size, including these four bytes
//	byte    offset of the body in 4-byte words: 2, unless there is an extended header
//	byte    type: 0 AMQP, 1 SASL
//	uint16  channel
//	…       a performative; a transfer is followed by part of a message
//
// # Values
//
// A value is a constructor followed by data. The high nibble of the constructor determines the
// length of the data:
//
//	4x                 no data          40 null, 41 true, 42 false, 43 uint 0, 44 ulong 0, 45 an empty list
//	5x 6x 7x 8x 9x     1, 2, 4, 8, 16   numbers, UUIDs
//	ax bx              a length of 1 or 4 bytes, then that many bytes: binary, string, symbol
//	cx dx              size and count of 1 or 4 bytes each, then the elements: list, map
//	ex fx              size, count, one constructor, then the data of each element: array
//	00                 a descriptor, which is a value, then the described value
//
// Performatives, termini, outcomes and two of the message sections are described lists. An absent
// field is encoded as null, or omitted at the end of the list. For example, this flow grants link 0
// a credit of 10:
//
//	00 53 13           described by the small ulong 0x13, flow
//	c0 11 07           a list of 17 bytes with 7 fields
//	   43              next-incoming-id    uint 0
//	   70 7f ff ff ff  incoming-window     uint
//	   43              next-outgoing-id    uint 0
//	   70 7f ff ff ff  outgoing-window     uint
//	   43              handle              uint 0
//	   40              delivery-count      null
//	   52 0a           link-credit         small uint 10
//
// # Field lists
//
// Each composite has a method, fields, that lists its fields in the order of the specification.
// Decoding, encoding and the field names in errors all derive from that method.
//
// # Untrusted input
//
// Allocations are proportional to the bytes received, never to a declared length or count. The
// elements of an array of nulls take no bytes, so the total number of values is limited too. The
// nesting depth is also limited.
package amqp
