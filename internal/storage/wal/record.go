package wal

import (
	"encoding/binary"
	"hash/crc32"
)

// Record kinds.
const (
	kindEntry byte = 1
	kindState byte = 2
	kindMark  byte = 3
)

const (
	recordAlign = 8
	recordHead  = 9 // length, checksum, kind
	entryHead   = 17
	stateLen    = 24
	markLen     = 33

	markRecord = (recordHead + markLen + recordAlign - 1) &^ (recordAlign - 1)

	flagClean byte = 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// seed returns the checksum of a segment's salt. Every record checksum starts from this value, so
// that neither a stale disk block nor the data of an entry can pass as a record.
func seed(salt uint64) uint32 {
	return crc32.Checksum(binary.LittleEndian.AppendUint64(nil, salt), castagnoli)
}

// checksum covers the length, the kind and the payload of a whole record.
func checksum(seed uint32, rec []byte) uint32 {
	return crc32.Update(crc32.Update(seed, castagnoli, rec[:4]), castagnoli, rec[8:])
}

// aligned returns the size on disk of a record with a payload of n bytes.
func aligned(n int) int { return (recordHead + n + recordAlign - 1) &^ (recordAlign - 1) }

// beginRecord appends a record header to b. The caller appends the payload and then calls
// finishRecord.
func beginRecord(b []byte, kind byte, length int) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(length))
	return append(b, 0, 0, 0, 0, kind)
}

var padding [recordAlign]byte

// finishRecord fills in the checksum of the record at b[start:] and appends the padding.
func finishRecord(b []byte, start int, seed uint32) []byte {
	binary.LittleEndian.PutUint32(b[start+4:], checksum(seed, b[start:]))
	n := len(b) - start
	return append(b, padding[:-n&(recordAlign-1)]...)
}

func appendEntry(b []byte, seed uint32, e *Entry) []byte {
	start := len(b)
	b = beginRecord(b, kindEntry, entryHead+len(e.Data))
	b = append(b, e.Kind)
	b = binary.LittleEndian.AppendUint64(b, uint64(e.Index))
	b = binary.LittleEndian.AppendUint64(b, e.Term)
	b = append(b, e.Data...)
	return finishRecord(b, start, seed)
}

func appendState(b []byte, seed uint32, s State) []byte {
	start := len(b)
	b = beginRecord(b, kindState, stateLen)
	b = appendStateFields(b, s)
	return finishRecord(b, start, seed)
}

func appendStateFields(b []byte, s State) []byte {
	b = binary.LittleEndian.AppendUint64(b, s.Term)
	b = binary.LittleEndian.AppendUint64(b, s.Vote)
	return binary.LittleEndian.AppendUint64(b, uint64(s.Commit))
}

// A mark is a record that states how much of the segment was durable when the record was written.
// It contains the salt and its own offset, so that a mark cannot be forged inside the data of an
// entry.
type mark struct {
	salt       uint64
	offset     int64 // offset of the mark itself
	durableEnd int64 // all bytes below this offset are durable
	oldestSeq  uint64
	flags      byte
}

func appendMark(b []byte, seed uint32, m mark) []byte {
	start := len(b)
	b = beginRecord(b, kindMark, markLen)
	b = binary.LittleEndian.AppendUint64(b, m.salt)
	b = binary.LittleEndian.AppendUint64(b, uint64(m.offset))
	b = binary.LittleEndian.AppendUint64(b, uint64(m.durableEnd))
	b = binary.LittleEndian.AppendUint64(b, m.oldestSeq)
	b = append(b, m.flags)
	return finishRecord(b, start, seed)
}

// payloadLen returns the payload length of the record at the start of b, which must have at least
// recordHead bytes. If the length or kind is invalid, reason describes the problem.
func payloadLen(b []byte) (n int, reason string) {
	length, kind := binary.LittleEndian.Uint32(b), b[8]
	if length == 0 && kind == 0 {
		return 0, reasonZero
	}
	switch kind {
	case kindEntry:
		if length < entryHead || length > entryHead+MaxData {
			return 0, "entry record has an invalid length"
		}
	case kindState:
		if length != stateLen {
			return 0, "state record has an invalid length"
		}
	case kindMark:
		if length != markLen {
			return 0, "mark record has an invalid length"
		}
	default:
		return 0, "unknown record kind"
	}
	return int(length), ""
}

// reasonZero is the reason reported for an offset at which nothing was written.
const reasonZero = "no record"

// decodeRecord returns the payload and kind of the record at the start of b. The payload aliases b.
// If the record is invalid, reason describes the problem.
func decodeRecord(b []byte, seed uint32) (payload []byte, kind byte, reason string) {
	if len(b) < recordHead {
		return nil, 0, "record is truncated"
	}
	n, reason := payloadLen(b)
	if reason != "" {
		return nil, 0, reason
	}
	if len(b)-recordHead < n {
		return nil, 0, "record is truncated"
	}
	rec := b[:recordHead+n]
	if checksum(seed, rec) != binary.LittleEndian.Uint32(rec[4:]) {
		return nil, 0, "checksum does not match"
	}
	return rec[recordHead:], rec[8], ""
}

// decodeEntry parses the payload of an entry record. Data aliases p.
func decodeEntry(p []byte) Entry {
	return Entry{
		Kind:  p[0],
		Index: Index(binary.LittleEndian.Uint64(p[1:])),
		Term:  binary.LittleEndian.Uint64(p[9:]),
		Data:  p[entryHead:],
	}
}

func decodeState(p []byte) State {
	return State{
		Term:   binary.LittleEndian.Uint64(p),
		Vote:   binary.LittleEndian.Uint64(p[8:]),
		Commit: Index(binary.LittleEndian.Uint64(p[16:])),
	}
}

func decodeMark(p []byte) mark {
	return mark{
		salt:       binary.LittleEndian.Uint64(p),
		offset:     int64(binary.LittleEndian.Uint64(p[8:])),
		durableEnd: int64(binary.LittleEndian.Uint64(p[16:])),
		oldestSeq:  binary.LittleEndian.Uint64(p[24:]),
		flags:      p[32],
	}
}
