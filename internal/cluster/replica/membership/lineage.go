package membership

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"time"
)

// A cluster that an operator recovers from one store gets a new cluster ID, so that nodes with a
// different history cannot join it. The ID encodes its ancestry and its creation time, so that
// nodes of earlier clusters can recognize their successor:
//
//	family 5 | seconds since 1970 4 | random 4 | first bytes of the CRC-32C of the rest 3
//
// A bootstrapped cluster has a random ID. Its checksum does not match, and it counts as the oldest
// of its family. If an operator recovers from one store and later from another, the later recovery
// wins. Otherwise both clusters would serve.
//
// A restored backup may be only a test. Its random part therefore begins with offshoot, unless the
// operator has asked to replace the original cluster.
const (
	family   = 5
	offshoot = "\xc0\x91"
)

// Successor returns the ID for a cluster that is recovered from a store of the cluster of.
func Successor(of [16]byte, now time.Time) [16]byte {
	next := NewCluster()
	for isOffshoot(next) {
		next = NewCluster()
	}
	return descendant(next, of, now)
}

// Offshoot is like Successor, but the new cluster fences no other.
func Offshoot(of [16]byte, now time.Time) [16]byte {
	next := NewCluster()
	copy(next[family+4:], offshoot)
	return descendant(next, of, now)
}

func isOffshoot(c [16]byte) bool { return bytes.HasPrefix(c[family+4:], []byte(offshoot)) }

// descendant writes the family of a cluster and the time into a random ID.
func descendant(next, of [16]byte, now time.Time) [16]byte {
	if of == ([16]byte{}) {
		return next
	}
	copy(next[:family], of[:family])
	binary.BigEndian.PutUint32(next[family:], max(uint32(now.Unix()), recoveredAt(of)+1)) // clocks may differ between nodes
	copy(next[13:], checksum(next))
	return next
}

// Succeeds reports whether cluster a replaced cluster b: a was recovered later, from a store of b
// or of one of b's ancestors.
func Succeeds(a, b [16]byte) bool {
	return Related(a, b) && recoveredAt(a) > 0 && cmp.Or(cmp.Compare(recoveredAt(a), recoveredAt(b)), bytes.Compare(a[:], b[:])) > 0
}

// Fences reports whether the members of cluster b must stop for good when they meet cluster a.
func Fences(a, b [16]byte) bool { return Succeeds(a, b) && !isOffshoot(a) }

// Related reports whether two different clusters descend from the same cluster.
func Related(a, b [16]byte) bool {
	return a != b && a != [16]byte{} && [family]byte(a[:family]) == [family]byte(b[:family])
}

// Family returns the 40-bit number that a cluster shares with all related clusters.
func Family(c [16]byte) uint64 { return binary.BigEndian.Uint64(c[:]) >> (64 - 8*family) }

// Chosen reports whether an operator recovered cluster c from a store of another cluster.
func Chosen(c [16]byte) bool { return recoveredAt(c) > 0 }

// recoveredAt returns the Unix time at which a cluster was recovered, or 0 if it was bootstrapped.
func recoveredAt(c [16]byte) uint32 {
	if !bytes.Equal(c[13:], checksum(c)) {
		return 0
	}
	return binary.BigEndian.Uint32(c[family:])
}

func checksum(c [16]byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(c[:13], castagnoli))[:3]
}
