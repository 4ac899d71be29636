package store

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/testkit/faultfs"
)

// A store keeps working if the free space of its disk cannot be determined.
func TestDiskUsageIsUnknown(t *testing.T) {
	for _, disk := range []struct {
		err   error
		times int64
	}{{syscall.EINTR, 1}, {syscall.EIO, 1 << 60}, {syscall.EPERM, 1 << 60}, {syscall.EINTR, 1 << 60}} {
		mem, asked := vfs.NewMem(), new(atomic.Int64)
		mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 1 << 31})
		o := smallOptions(rand.New(rand.NewPCG(1, 1)))
		o.FS = faultfs.Before(mem, errorfs.OpGetDiskUsage, func(string) error {
			if asked.Add(1) <= disk.times {
				return disk.err
			}
			return nil
		})
		s, err := Open("store", o)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, _, err := s.Checkpoint("checkpoint"); err != nil {
			t.Errorf("%v: %v", disk.err, err)
		}
		if err := errors.Join(s.Failed(), s.Close()); err != nil || asked.Load() == 0 {
			t.Errorf("%v, asked %d times: %v", disk.err, asked.Load(), err)
		}
	}
}
