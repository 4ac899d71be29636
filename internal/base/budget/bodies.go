package budget

import (
	"bytes"
	"hash/crc32"
	"sync/atomic"
	"unsafe"
	"weak"
)

// bodies is a hash table of bodies that does not keep them in memory.
type bodies [1024]atomic.Pointer[weakBody]

type weakBody struct {
	start weak.Pointer[byte]
	size  int
}

// Intern returns a body with the same content that is already in memory, or else body itself, which
// must never change. Without it, each subscriber would keep its own copy of a body that is read from
// the disk or from the master.
func (b *Budget) Intern(body []byte) []byte {
	if len(body) <= FreeInput {
		return body
	}
	return b.InternSmall(body)
}

// InternSmall is Intern for a body that many subscribers probably read at about the same time. It skips only tiny ones.
func (b *Budget) InternSmall(body []byte) []byte {
	const tiny = 1 << 10
	if len(body) <= tiny {
		return body
	}
	slot := &b.bodies[crc32.ChecksumIEEE(body)%uint32(len(b.bodies))]
	if known := slot.Load(); known != nil {
		if start := known.start.Value(); start != nil && bytes.Equal(unsafe.Slice(start, known.size), body) {
			return unsafe.Slice(start, known.size)
		}
	}
	slot.Store(&weakBody{weak.Make(&body[0]), len(body)})
	return body
}
