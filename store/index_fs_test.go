package store

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// noUsageFS is a file system whose first calls to GetDiskUsage fail.
type noUsageFS struct {
	vfs.FS
	err   error
	times int64
	asked atomic.Int64
}

func (m *noUsageFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if m.asked.Add(1) <= m.times {
		return vfs.DiskUsage{}, m.err
	}
	return vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 1 << 31}, nil
}

// A store keeps working if the free space of its disk cannot be determined.
func TestDiskUsageIsUnknown(t *testing.T) {
	for _, disk := range []*noUsageFS{
		{err: syscall.EINTR, times: 1}, {err: syscall.EIO, times: 1 << 60}, {err: syscall.EPERM, times: 1 << 60}, {err: syscall.EINTR, times: 1 << 60},
	} {
		disk.FS = vfs.NewMem()
		o := smallOptions(rand.New(rand.NewPCG(1, 1)))
		o.FS = disk
		s, err := Open("store", o)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, _, err := s.Checkpoint("checkpoint"); err != nil {
			t.Errorf("%v: %v", disk.err, err)
		}
		if err := errors.Join(s.Failed(), s.Close()); err != nil || disk.asked.Load() == 0 {
			t.Errorf("%v, asked %d times: %v", disk.err, disk.asked.Load(), err)
		}
	}
}
