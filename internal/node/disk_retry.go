package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// ErrAgain requests a restart. Run returns it when the node must continue in a new process: its
// disk was full or hung and has recovered, or an operator's command requires a restart.
var ErrAgain = errors.New("the disk has recovered")

// diskRetryInterval is the interval at which a node probes its failed disk.
const diskRetryInterval = 2 * time.Second

// retryDisk returns ErrAgain when a full or hanging disk that made the node fail has recovered, or
// when an operator's command requires a restart. It returns nil when ctx is done or the node is
// asked to stop. After any other failure the node waits for an operator, because its data may be
// corrupt.
func (n *Node) retryDisk(ctx context.Context) error {
	tick := time.NewTicker(diskRetryInterval)
	defer tick.Stop()
	tried := make(chan error, 1)
	trying := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.stop:
			return nil
		case <-n.restart:
			return ErrAgain
		case err := <-tried:
			if err == nil {
				n.log.Warn("The disk has recovered: restarting this node")
				return ErrAgain
			}
			n.log.Debug("The disk has not recovered yet", "error", err)
			trying = false
		case <-tick.C:
			if !trying && n.failedTransiently() {
				trying = true
				go func() { tried <- n.probeDisk() }() // in a goroutine, because the disk may hang
			}
		}
	}
}

// failedTransiently reports whether the node has failed and all its failures are transient. A damaged
// log counts as transient, because the next start rebuilds it.
func (n *Node) failedTransiently() bool {
	log, store := n.replica.Status().Failed, n.failure()
	return errors.Is(log, wal.ErrCorrupt) || (log != nil || store != nil) && isTransient(log) && isTransient(store)
}

func isTransient(err error) bool {
	return err == nil || platform.Is(err, syscall.ENOSPC) || platform.Is(err, syscall.EDQUOT) ||
		platform.Is(err, syscall.EMFILE) || platform.Is(err, syscall.ENFILE) || errors.Is(err, replica.ErrStalled)
}

// probeDisk checks that the disk has enough free space for a restart, and then writes and syncs a
// test file.
func (n *Node) probeDisk() error {
	s, fs := n.cfg.Store, n.env.FS
	usage, known := disk.DiskUsage(fs, s.Dir)
	if need := uint64(s.SegmentSize + s.GenerationSize); known && usage.AvailBytes < need {
		return fmt.Errorf("%d bytes are free, %d are needed", usage.AvailBytes, need)
	}
	if n.replica != nil && !n.canRejoin(int64(min(usage.AvailBytes, math.MaxInt64))) {
		return fmt.Errorf("%d bytes are free: %w", usage.AvailBytes, errDiskShortage)
	}
	name := filepath.Join(s.Dir, "TRY")
	f, err := fs.Create(name, vfs.DiskWriteCategory("node"))
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close(), fs.Remove(name))
}
