package store

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// failingManifest returns a disk on which one kind of operation on a manifest fails while broken is set.
func failingManifest(kind errorfs.OpKind, broken *atomic.Bool) vfs.FS {
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if broken.Load() && op.Kind == kind && strings.Contains(op.Path, catalogManifest) {
			return syscall.EIO
		}
		return nil
	}))
}

func TestManifestFailureBlocksNoReader(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpFileWrite, errorfs.OpFileSync} {
		var broken atomic.Bool
		x := newRetainRig(t, failingManifest(kind, &broken), func(o *Options) { o.Fatal = func(error) {} })
		x.send(3, x.a)
		reader, err := x.s.mu.ix.db.NewIter(nil)
		if err != nil {
			t.Fatal(err)
		}
		broken.Store(true)
		if _, _, _, err := x.s.Checkpoint("checkpoint"); !errors.Is(err, syscall.EIO) {
			t.Fatal(err)
		}
		if err := reader.Close(); err != nil { // takes Pebble's main lock
			t.Error(err)
		}
	}
}

func TestSpillSurvivesManifestFailure(t *testing.T) {
	var broken atomic.Bool
	s := openTestSpill(t, SpillOptions{FS: failingManifest(errorfs.OpFileSync, &broken)})
	accepted := uint64(0)
	for range 2 { // the second failure must not hide the first loss
		if err := s.Append(2, SpillPlace{Seq: 1}, nil, nil); err != nil {
			t.Fatal(err)
		}
		broken.Store(true)
		n, _ := spillUntil(t, s, 1)
		accepted += n
		broken.Store(false)
	}
	var lost *SpillLostError
	if _, err := s.count(1); !errors.As(err, &lost) || lost.Messages != accepted {
		t.Errorf("%d messages were accepted: %v", accepted, err)
	}
}

func TestSpillWithADamagedTable(t *testing.T) {
	for kind, damage := range damages {
		t.Run(kind, func(t *testing.T) {
			fs := vfs.NewMem()
			s := openTestSpill(t, SpillOptions{FS: errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind != errorfs.OpOpen || !strings.HasSuffix(op.Path, ".sst") {
					return nil
				}
				if data, err := readFile(fs, op.Path); err == nil && strings.Contains(string(data), "message") {
					return damage(fs, op.Path, data, []byte("message"))
				}
				return nil
			}))})
			if err := s.Append(1, SpillPlace{Seq: 1}, nil, []byte("message")); err != nil {
				t.Fatal(err)
			}
			if err := s.mu.ix.db.Flush(); err != nil {
				t.Fatal(err)
			}
			var lost *SpillLostError
			if _, err := s.count(1); !errors.As(err, &lost) || lost.Messages != 1 {
				t.Fatal(err)
			}
			if err := s.Append(1, SpillPlace{Seq: 2}, nil, nil); err != nil {
				t.Fatal(err)
			}
			if n, err := s.count(1); n != 1 || err != nil {
				t.Error(n, err)
			}
		})
	}
}

// Pebble's own check would search the whole message for a flipped bit, which takes minutes for a large one.
func TestSpillChecksBlocksBeforePebble(t *testing.T) {
	fs, body := vfs.NewMem(), make([]byte, 4096)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	s := openTestSpill(t, SpillOptions{FS: errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, ".sst") {
			if data, err := readFile(fs, op.Path); err == nil && bytes.Contains(data, body) {
				return damages["changed"](fs, op.Path, data, body)
			}
		}
		return nil
	}))})
	if err := s.Append(1, SpillPlace{Seq: 1}, nil, body); err != nil {
		t.Fatal(err)
	}
	if err := s.mu.ix.db.Flush(); err != nil {
		t.Fatal(err)
	}
	if _, err := s.count(1); !errors.As(err, new(*SpillLostError)) || !strings.Contains(err.Error(), "checksum mismatch at offset") {
		t.Fatal(err)
	}
}
