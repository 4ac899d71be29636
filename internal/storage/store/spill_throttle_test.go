package store

import (
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// The first flush is so slow that Append waits for it, and then it fails. Append must return, and
// the spill must still accept removals.
func TestSpillDiskFailsWhileAppendWaits(t *testing.T) {
	for cause, want := range map[error]error{syscall.ENOSPC: ErrSpillFull, syscall.EIO: syscall.EIO} {
		t.Run(cause.Error(), func(t *testing.T) {
			disk, throttled := &badDisk{}, make(chan struct{})
			slow := errorfs.Wrap(disk.fs(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
					<-throttled
				}
				return nil
			}))
			s := openTestSpill(t, SpillOptions{FS: slow, Memory: 80 << 20, throttled: sync.OnceFunc(func() {
				disk.fail(cause)
				close(throttled)
			})})
			defer disk.repair()
			n, err := spillUntil(t, s, 1)
			if !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
			if accepted := n * 64 << 10; accepted > uint64(spillMemTables*s.memTableSize())+spillCheckBytes {
				t.Errorf("%d bytes were accepted without a flush", accepted)
			}
			if err := s.Drop(1); err != nil || s.Usage() != 0 {
				t.Errorf("%d bytes are left: %v", s.Usage(), err)
			}
		})
	}
}
