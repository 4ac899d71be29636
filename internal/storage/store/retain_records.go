package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"sort"

	"github.com/quorate/quorate/internal/storage/wal"
)

// append encodes the record of a retained generation:
//
//	version:1 bytes files {name size} spans {first key, last key}
func (g *retainedGeneration) append(b []byte) []byte {
	b = binary.AppendUvarint(append(b, recordVersion), uint64(g.bytes))
	b = binary.AppendUvarint(b, uint64(len(g.files)))
	for _, f := range g.files {
		b = append(binary.AppendUvarint(b, uint64(len(f.name))), f.name...)
		b = binary.AppendUvarint(b, uint64(f.size))
	}
	b = binary.AppendUvarint(b, uint64(len(g.spans)))
	for _, s := range g.spans {
		for _, key := range [][]byte{s.lo, s.hi} {
			b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
		}
	}
	return b
}

// segmentName matches the names that wal.Log.Link creates. A name from a snapshot or a backup
// therefore cannot refer to a file in another directory.
var segmentName = regexp.MustCompile(`^[0-9a-f]{16}-[0-9a-f]{16}` + regexp.QuoteMeta(wal.LinkExt) + `$`)

func decodeRetained(key, value []byte) (*retainedGeneration, error) {
	if len(key) != 9 {
		return nil, fmt.Errorf("%w: key of %d bytes", ErrCorrupt, len(key))
	}
	r := newReader(bytes.Clone(value))
	r.version()
	g := &retainedGeneration{index: wal.Index(binary.BigEndian.Uint64(key[1:])), bytes: int64(r.Uvarint())}
	for n := r.Uvarint(); n > 0 && !r.Bad; n-- {
		f := retainedFile{r.string(MaxName), int64(r.uint32())}
		if !segmentName.MatchString(f.name) {
			r.fail("segment name %q", f.name)
		}
		g.files = append(g.files, f)
	}
	for n := r.Uvarint(); n > 0 && !r.Bad; n-- {
		s := keySpan{r.bytes(posKeyLen), r.bytes(posKeyLen)}
		if !isBodyKey(s.lo) || !isBodyKey(s.hi) || !bytes.Equal(keyGroup(s.lo), keyGroup(s.hi)) || bytes.Compare(s.lo, s.hi) > 0 {
			r.fail("body keys %x to %x", s.lo, s.hi)
		}
		g.spans = append(g.spans, s)
	}
	return g, r.end()
}

const chunkKeyLen = 1 + 12 + 4

// isBodyKey reports whether key is the key of an unshared body or of a chunk.
func isBodyKey(key []byte) bool {
	return len(key) == posKeyLen && key[0] == inBodies || len(key) == chunkKeyLen && key[0] == keyChunk
}

// A location is the place of a body or a chunk in a retained segment.
type location struct {
	file     uint16 // index into retainedGeneration.files
	offset   uint32
	size     uint32
	checksum uint32 // CRC-32C of the body
}

const (
	locationLen    = 2 + 4 + 4 + 4
	blockLocations = 256 // the most locations in one block
)

// appendLocation appends one element of a block. A block is the version, followed by elements of
// fixed size in key order. All numbers are big-endian:
//
//	key without its group, file:2 offset:4 size:4 checksum:4
func appendLocation(b, key []byte, l location) []byte {
	b = binary.BigEndian.AppendUint16(append(b, key[len(keyGroup(key)):]...), l.file)
	b = binary.BigEndian.AppendUint32(b, l.offset)
	b = binary.BigEndian.AppendUint32(b, l.size)
	return binary.BigEndian.AppendUint32(b, l.checksum)
}

// A locationBlock holds the locations of consecutive bodies of one span.
type locationBlock struct {
	gen      *retainedGeneration
	group    []byte
	keyLen   int    // length of a key without its group
	elements []byte // at least one
}

// decodeBlock decodes a block of the span s, and checks its locations against the sizes of the
// files. The result points into value.
func decodeBlock(s retainedSpan, value []byte) (*locationBlock, error) {
	r := newReader(value)
	if r.version(); r.Bad {
		return nil, r.err()
	}
	b := &locationBlock{gen: s.gen, group: keyGroup(s.lo), elements: r.B}
	b.keyLen = len(s.lo) - len(b.group)
	if len(r.B) == 0 || len(r.B)%(b.keyLen+locationLen) != 0 {
		return nil, fmt.Errorf("%w: block of %d bytes", ErrMalformed, len(value))
	}
	for i := range b.len() {
		if l := b.location(i); int(l.file) >= len(s.gen.files) || int64(l.offset)+int64(l.size) > s.gen.files[l.file].size {
			return nil, fmt.Errorf("%w: body at %d+%d of file %d", ErrMalformed, l.offset, l.size, l.file)
		}
	}
	return b, nil
}

func (b *locationBlock) len() int { return len(b.elements) / (b.keyLen + locationLen) }

// key returns the key of element i without its group.
func (b *locationBlock) key(i int) []byte { return b.elements[i*(b.keyLen+locationLen):][:b.keyLen] }

func (b *locationBlock) location(i int) location {
	e := b.elements[i*(b.keyLen+locationLen)+b.keyLen:]
	return location{binary.BigEndian.Uint16(e), binary.BigEndian.Uint32(e[2:]), binary.BigEndian.Uint32(e[6:]), binary.BigEndian.Uint32(e[10:])}
}

// covers reports whether key lies between the first and the last key of the block.
func (b *locationBlock) covers(key []byte) bool {
	rest, ok := bytes.CutPrefix(key, b.group)
	return ok && keySpan{b.key(0), b.key(b.len() - 1)}.contains(rest)
}

// find returns the location of a key of the block's group.
func (b *locationBlock) find(key []byte) (location, bool) {
	i, found := sort.Find(b.len(), func(i int) int { return bytes.Compare(key[len(b.group):], b.key(i)) })
	if !found {
		return location{}, false
	}
	return b.location(i), true
}

// eachBlock calls f for the blocks of a span, starting with the block that would contain the key
// from. f must not retain the block. The key of a block ends with the last body key in it.
func (ix *index) eachBlock(s retainedSpan, from []byte, f func(*locationBlock) error) error {
	lo := append(appendRetainedKey(nil, keyLocations, s.gen.index), from...)
	hi := append(append(appendRetainedKey(nil, keyLocations, s.gen.index), s.hi...), 0)
	return scan(ix.db, lo, hi, func(k, v []byte) error {
		b, err := decodeBlock(s, v)
		if err != nil {
			return fmt.Errorf("%w: locations %x: %w", ErrCorrupt, k, err)
		}
		return f(b)
	})
}
