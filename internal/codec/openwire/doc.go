// Package openwire encodes and decodes versions 1 to 12 of OpenWire, the protocol of ActiveMQ's own
// clients. It deals only with bytes and structs, and imports no other Quorate package.
//
// # Frames
//
//	int32   size of the rest of the frame; absent with SizePrefixDisabled
//	byte    type
//	…       fields
//
// All numbers are big-endian. Every connection starts in the loose encoding, in which the fields
// are written in sequence:
//
//	bool            one byte
//	byte, int, long 1, 4 and 8 bytes
//	string          bool "present", uint16 length, text
//	bytes           bool "present", int32 length, bytes
//	structure       bool "present", byte type, fields
//	list            bool "present", uint16 length, structures
//	exception       bool "present", string class, string message; with
//	                StackTrace also uint16 length, stack frames, cause
//
// In the tight encoding, all booleans of a frame, including those of nested structures, are packed
// between the type and the fields, lowest bit first:
//
//	byte n < 64 | 0xc0 byte n | 0x80 uint16 n    n bytes of booleans follow
//
// A string has a second boolean, "ASCII only". A long has two booleans that give its size, first
// boolean on the left: 00 is zero, 10 an unsigned short, 01 an unsigned int and 11 a long. A
// message nested in a command has one extra boolean, which is false.
//
// With the cache, IDs and destinations are preceded by a bool "new" and a uint16 slot. See
// cache.go.
//
// # Field descriptions
//
// Each structure has a method, fields, that lists its fields in protocol order with the version
// that introduced them. This one method drives reading and writing in both encodings and all
// versions. A new field is added only there. A new structure also needs an entry in the table in
// type.go.
//
// # Untrusted peers
//
// Memory is allocated for the bytes that have arrived, never for an announced length. Limits
// restrict the size of a frame and the number of structures in it, and are low before the login.
// The class of an exception is treated as plain text.
package openwire
