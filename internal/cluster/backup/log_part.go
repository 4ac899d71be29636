package backup

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/storage/wal"
)

// The wire format of a Part is:
//
//	"QPRT" | 1 | length, cluster | 1 if stale, else 0 | last | time | previous term |
//	number of marks | position, time … |
//	number of entries | first index | term, kind, length, data … |
//	CRC-32C of the preceding bytes (4 bytes)
//
// Numbers are uvarints. Times are milliseconds since 1970.
const (
	partMagic = "QPRT\x01"
	// MaxPart is the maximum size of an encoded Part in bytes.
	MaxPart   = partBytes + wal.MaxData + 4<<20
	partBytes = 4 << 20 // maximum bytes of entries, unless the first entry alone is larger
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errPart    = errors.New("malformed log data")
)

// Append encodes a part.
func (p *Part) Append(b []byte) []byte {
	start, size := len(b), 64+len(p.Cluster)+20*len(p.Marks)
	for _, e := range p.Entries {
		size += 16 + len(e.Data)
	}
	b = slices.Grow(b, size)
	b = append(b, partMagic...)
	b = append(binary.AppendUvarint(b, uint64(len(p.Cluster))), p.Cluster...)
	b = append(b, 0)
	if p.Stale {
		b[len(b)-1] = 1
	}
	b = binary.AppendUvarint(b, uint64(p.Last))
	b = binary.AppendUvarint(b, uint64(p.Time.UnixMilli()))
	b = binary.AppendUvarint(b, p.Before)
	b = binary.AppendUvarint(b, uint64(len(p.Marks)))
	for _, m := range p.Marks {
		b = binary.AppendUvarint(b, uint64(m.Position))
		b = binary.AppendUvarint(b, uint64(m.Time.UnixMilli()))
	}
	b = binary.AppendUvarint(b, uint64(len(p.Entries)))
	for i, e := range p.Entries {
		if i == 0 {
			b = binary.AppendUvarint(b, uint64(e.Index))
		}
		b = append(binary.AppendUvarint(b, e.Term), e.Kind)
		b = append(binary.AppendUvarint(b, uint64(len(e.Data))), e.Data...)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

// DecodePart decodes a Part. The data of its entries points into b.
func DecodePart(b []byte) (p Part, err error) {
	end := len(b) - 4
	if end < len(partMagic) || string(b[:len(partMagic)]) != partMagic || crc32.Checksum(b[:end], castagnoli) != binary.LittleEndian.Uint32(b[end:]) {
		return p, errPart
	}
	d := &varint.Reader{B: b[len(partMagic):end]}
	p.Cluster, p.Stale = string(d.Bytes()), d.Byte() == 1
	p.Last, p.Time, p.Before = wal.Index(d.Uvarint()), readTime(d), d.Uvarint()
	for range d.Count(2) {
		p.Marks = append(p.Marks, Mark{wal.Index(d.Uvarint()), readTime(d)})
	}
	n := d.Count(3)
	var first wal.Index
	if n > 0 {
		first = wal.Index(d.Uvarint())
	}
	for i := range wal.Index(n) {
		p.Entries = append(p.Entries, wal.Entry{Index: first + i, Term: d.Uvarint(), Kind: d.Byte(), Data: d.Bytes()})
	}
	if d.Bad || len(d.B) > 0 {
		return Part{}, errPart
	}
	return p, nil
}

func readTime(d *varint.Reader) time.Time { return time.UnixMilli(int64(d.Uvarint() & (1<<62 - 1))) }
