package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// TestOtherVersions checks that a store or checkpoint with a different key format is rejected, and
// that the rejected checkpoint leaves the state unchanged.
func TestOtherVersions(t *testing.T) {
	for v, want := range map[uint32]error{1: ErrOutdated, 3: ErrVersion} {
		t.Run(fmt.Sprint(v), func(t *testing.T) {
			fs := vfs.NewMem()
			s, _, _ := newRig(t, fs, Options{})
			if _, _, _, err := s.Checkpoint("checkpoint"); err != nil {
				t.Fatal(err)
			}
			meta, err := readFile(fs, "checkpoint/"+metaFile)
			if err != nil {
				t.Fatal(err)
			}
			binary.LittleEndian.PutUint32(meta[4:], v)
			meta = binary.LittleEndian.AppendUint32(meta[:len(meta)-4], crc32.Checksum(meta[:len(meta)-4], castagnoli))
			if err := disk.ReplaceFile(fs, "checkpoint", metaFile, meta, vfs.WriteCategoryUnspecified); err != nil {
				t.Fatal(err)
			}
			at, _, _ := s.Applied()
			if err := s.Restore("checkpoint"); !errors.Is(err, want) || errors.Is(err, ErrCorrupt) {
				t.Errorf("a checkpoint: %v", err)
			}
			if now, _, _ := s.Applied(); now != at || s.Failed() != nil {
				t.Errorf("the store is at %d, it was at %d: %v", now, at, s.Failed())
			}

			body := fmt.Sprintf("%s%d\n%s\n", currentMagic, v, firstIndex)
			if err := fs.MkdirAll("other/"+firstIndex, 0o750); err != nil {
				t.Fatal(err)
			}
			if err := disk.ReplaceFile(fs, "other", currentFile, fmt.Appendf(nil, "%s%08x\n", body, crc32.Checksum([]byte(body), castagnoli)), vfs.WriteCategoryUnspecified); err != nil {
				t.Fatal(err)
			}
			if _, err := Open("other", Options{FS: fs}); !errors.Is(err, want) || errors.Is(err, ErrCorrupt) {
				t.Errorf("a store: %v", err)
			}
		})
	}
}

// TestWrongCurrent checks that a damaged or foreign CURRENT file is corruption, and that the index is kept.
func TestWrongCurrent(t *testing.T) {
	const index = "store/" + indexPrefix + "000002"
	for name, write := range map[string]func(vfs.FS) error{
		"of a store without a snapshot": func(fs vfs.FS) error { return writeCurrent(fs, "store", firstIndex) },
		"damaged in two lines": func(fs vfs.FS) error {
			return disk.ReplaceFile(fs, "store", currentFile, []byte(currentMagic+"3\nindex-000002\n00000000\n"), vfs.WriteCategoryUnspecified)
		},
	} {
		fs := vfs.NewMem()
		if err := errors.Join(fs.MkdirAll(index, 0o750), write(fs)); err != nil {
			t.Fatal(err)
		}
		_, err := Open("store", Options{FS: fs, Peers: func() []Peer { return nil }})
		if _, gone := fs.Stat(index); !errors.Is(err, ErrCorrupt) || gone != nil {
			t.Errorf("%s: Open: %v; the index: %v", name, err, gone)
		}
	}
}
