package wal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strconv"
	"strings"
)

const (
	magic      = "QUORWAL\n"
	version    = 1
	headerLen  = 96
	segmentExt = ".wal"
	tempExt    = ".tmp"
	lockName   = "LOCK"

	maxIndex = 1 << 62 // low enough that index arithmetic cannot overflow
)

// header is the start of a segment file. The package comment shows its layout.
type header struct {
	seq       uint64
	salt      uint64
	first     Index
	prevTerm  uint64
	prevSeq   uint64
	prevEnd   int64
	oldestSeq uint64
	state     State
}

// newSalt returns a random salt. The lowest bit is set if the segment reuses the file of an older
// segment. In that case the bytes after the last record are meaningless.
func newSalt(reused bool) uint64 {
	if reused {
		return rand.Uint64() | 1
	}
	return rand.Uint64() &^ 1
}

func (h *header) reused() bool { return h.salt&1 != 0 }

func (h *header) encode() []byte {
	b := make([]byte, 0, headerLen)
	b = append(b, magic...)
	b = binary.LittleEndian.AppendUint32(b, version)
	b = append(b, 0, 0, 0, 0)
	for _, v := range []uint64{h.seq, h.salt, uint64(h.first), h.prevTerm, h.prevSeq, uint64(h.prevEnd), h.oldestSeq} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	b = appendStateFields(b, h.state)
	binary.LittleEndian.PutUint32(b[12:], headerChecksum(b))
	return b
}

func headerChecksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:12], castagnoli), castagnoli, b[16:headerLen])
}

// decodeHeader parses the header of the named segment. Its error is a CorruptError or wraps
// ErrVersion.
func decodeHeader(name string, b []byte) (header, error) {
	bad := func(offset int64, reason string) (header, error) {
		return header{}, &CorruptError{Segment: name, Offset: offset, Reason: reason}
	}
	if len(b) < headerLen {
		return bad(int64(len(b)), "file is shorter than a segment header")
	}
	if string(b[:8]) != magic {
		return bad(0, "not a log segment (magic number)")
	}
	if headerChecksum(b) != binary.LittleEndian.Uint32(b[12:]) { // first, so that damage is not mistaken for another format
		return bad(0, "checksum of the header does not match")
	}
	if v := binary.LittleEndian.Uint32(b[8:]); v != version {
		return header{}, fmt.Errorf("%w: segment %s has version %d, but this program supports version %d", ErrVersion, name, v, version)
	}
	u := func(at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }
	h := header{
		seq: u(16), salt: u(24), first: Index(u(32)), prevTerm: u(40),
		prevSeq: u(48), prevEnd: int64(u(56)), oldestSeq: u(64), state: decodeState(b[72:]),
	}
	if reason := h.invalidReason(); reason != "" {
		return bad(16, reason)
	}
	return h, nil
}

func (h *header) invalidReason() string {
	switch {
	case h.seq == 0 || h.first == 0:
		return "sequence or first index is zero"
	case h.first > maxIndex || h.seq > maxIndex:
		return "sequence or first index is out of range"
	case h.prevSeq >= h.seq || h.oldestSeq > h.seq || h.oldestSeq == 0:
		return "header refers to a newer segment"
	case h.prevSeq != 0 && h.prevSeq < h.oldestSeq:
		return "header refers to a dropped segment"
	case h.prevSeq == 0 && h.oldestSeq != h.seq:
		return "header names no previous segment"
	case h.prevSeq != 0 && (h.prevEnd < headerLen || h.prevEnd%recordAlign != 0):
		return "end offset of the previous segment is invalid"
	case h.state.Commit >= h.first:
		return "commit index is not below the first entry"
	}
	return ""
}

func segmentName(seq uint64) string { return fmt.Sprintf("%016d%s", seq, segmentExt) }

func tempName(seq uint64) string { return fmt.Sprintf("%016d%s", seq, tempExt) }

// parseName returns the sequence number in the file name of a segment.
func parseName(name string) (seq uint64, ok bool) {
	digits, found := strings.CutSuffix(name, segmentExt)
	if !found || len(digits) < 16 {
		return 0, false
	}
	seq, err := strconv.ParseUint(digits, 10, 64)
	return seq, err == nil && seq > 0 && segmentName(seq) == name
}
