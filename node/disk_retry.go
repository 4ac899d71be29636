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

	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/replica"
)

// ErrAgain is what Run returns when the node has to start anew, as a new
// process: its disk was full or stood still, and works again.
var ErrAgain = errors.New("the disk works again")

// mendEvery is how often a node whose disk failed tries it.
const diskRetryInterval = 2 * time.Second

// mend returns ErrAgain when the node has failed because of a disk that was full
// or stood still, and that disk works again; nil when ctx ends or the node is
// told to stop. A node that failed otherwise waits for a person: what its disk
// holds may be damaged.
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
				n.log.Warn("The disk works again: this node starts anew")
				return ErrAgain
			}
			n.log.Debug("The disk does not work yet", "error", err)
			trying = false
		case <-tick.C:
			if !trying && n.failedTransiently() {
				trying = true
				go func() { tried <- n.probeDisk() }() // nobody waits for it while the disk hangs
			}
		}
	}
}

// mendable reports whether the node has failed, and only in ways that end by
// themselves.
func (n *Node) failedTransiently() bool {
	log, store := n.replica.Status().Failed, n.failure()
	return (log != nil || store != nil) && isTransient(log) && isTransient(store)
}

func isTransient(err error) bool {
	return err == nil || platform.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) ||
		errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, replica.ErrStalled)
}

// tryDisk flushes a file, and looks whether there is room for what a node that
// starts will write soon.
func (n *Node) probeDisk() error {
	s, fs := n.cfg.Store, n.env.FS
	usage, known := durable.Room(fs, s.Dir)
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
