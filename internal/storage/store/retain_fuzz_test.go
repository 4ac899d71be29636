package store

import (
	"bytes"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/quorate/quorate/internal/storage/wal"
)

// sampleRetained returns a generation with a span of unshared bodies and a span of chunks.
func sampleRetained() *retainedGeneration {
	return &retainedGeneration{
		index: 9, bytes: 300, files: []retainedFile{{"0000000000000001-00000000000000ab" + wal.LinkExt, 1000}},
		spans: []keySpan{
			{appendPosKey(nil, 1, inBodies, Pos{2, 3}), appendPosKey(nil, 1, inBodies, Pos{2, 8})},
			{appendChunkKey(nil, bodyID{3, 4}, 0), appendChunkKey(nil, bodyID{5, 6}, 1)},
		},
	}
}

// FuzzRetained decodes arbitrary records of retained generations. A record that decodes names only
// files in the directory of the index, and survives being encoded again.
func FuzzRetained(f *testing.F) {
	g := sampleRetained()
	key := appendRetainedKey(nil, keyRetained, g.index)
	f.Add(key, g.append(nil))
	f.Add(key[:5], g.append(nil))
	g.files[0].name = "../" + g.files[0].name
	f.Add(key, g.append(nil))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		g, err := decodeRetained(key, value)
		if err != nil {
			return
		}
		for _, file := range g.files {
			if filepath.Base(file.name) != file.name || filepath.Ext(file.name) != wal.LinkExt {
				t.Fatalf("the file name %q was accepted", file.name)
			}
		}
		for _, s := range g.spans {
			if bytes.Compare(appendOwnerKey(nil, s.lo), appendOwnerKey(nil, s.hi)) > 0 {
				t.Fatalf("the span %x was accepted", s)
			}
		}
		if again, err := decodeRetained(key, g.append(nil)); err != nil || !reflect.DeepEqual(again, g) {
			t.Fatalf("%+v became %+v, %v", g, again, err)
		}
	})
}

// FuzzLocationBlock decodes arbitrary location blocks. A block that decodes has only locations
// within its generation's files.
func FuzzLocationBlock(f *testing.F) {
	g := sampleRetained()
	for i, s := range g.spans {
		block := appendLocation([]byte{recordVersion}, s.lo, location{0, 10, 20, 30})
		f.Add(i == 1, appendLocation(bytes.Clone(block), s.hi, location{0, 900, 100, 30}))
		f.Add(i == 1, appendLocation(bytes.Clone(block), s.hi, location{0, 900, 101, 30}))
		f.Add(i == 1, appendLocation(bytes.Clone(block), s.hi, location{1, 0, 1, 30}))
	}
	f.Fuzz(func(t *testing.T, chunks bool, value []byte) {
		s := retainedSpan{g.spans[bit(chunks)], g}
		b, err := decodeBlock(s, value)
		if err != nil {
			return
		}
		for i := range b.len() {
			if l := b.location(i); l.file != 0 || int64(l.offset)+int64(l.size) > g.files[0].size {
				t.Fatalf("the location %+v was accepted", l)
			}
			key := append(bytes.Clone(b.group), b.key(i)...)
			if _, found := b.find(key); b.len() == 1 && !(found && b.covers(key)) {
				t.Fatalf("the block does not find its only key %x", key)
			}
		}
	})
}
