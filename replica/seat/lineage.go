package seat

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"time"
)

// A cluster that a person makes out of one store of another one has an identity of
// its own, so that nobody with another history can join it. The identity tells the
// line that it comes from, and when it was made, so that nodes of the clusters before
// it know what became of theirs:
//
//	family 5 | seconds since 1970 4 | random 4 | first bytes of the CRC-32C of all before 3
//
// The identity of a founded cluster is random. Its checksum is wrong, and it counts as
// the oldest of its family. A person may take the store of one node, and later that of
// another one: then the later decision holds, or both would serve.
const family = 5

// Successor returns the identity of a cluster that is made out of a store of another.
func Successor(of [16]byte, now time.Time) [16]byte {
	next := NewCluster()
	if of == ([16]byte{}) {
		return next
	}
	copy(next[:family], of[:family])
	binary.BigEndian.PutUint32(next[family:], max(uint32(now.Unix()), recoveredAt(of)+1)) // clocks differ
	copy(next[13:], checksum(next))
	return next
}

// Succeeds reports whether cluster a took the place of cluster b: it was made later, out
// of a store of b or of one that b was made out of.
func Succeeds(a, b [16]byte) bool {
	return Related(a, b) && recoveredAt(a) > 0 && cmp.Or(cmp.Compare(recoveredAt(a), recoveredAt(b)), bytes.Compare(a[:], b[:])) > 0
}

// Related reports whether two different clusters go back to the same one.
func Related(a, b [16]byte) bool {
	return a != b && a != [16]byte{} && [family]byte(a[:family]) == [family]byte(b[:family])
}

// Chosen reports whether a person made a cluster out of a store of another one.
func Chosen(c [16]byte) bool { return recoveredAt(c) > 0 }

// made returns when a cluster was made out of another one, 0 if it was founded.
func recoveredAt(c [16]byte) uint32 {
	if !bytes.Equal(c[13:], checksum(c)) {
		return 0
	}
	return binary.BigEndian.Uint32(c[family:])
}

func checksum(c [16]byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(c[:13], castagnoli))[:3]
}
