package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/disk"
)

// On a disk that another program has filled completely, a node can neither start nor record that a
// message was consumed. Each node therefore preallocates a reserve file of several megabytes and
// deletes it when the disk is nearly full. The released space is enough to start the node and drain
// its queues.

// reserveFile is the name of the reserve file in the store directory. The file is preallocated and
// has no content.
const reserveFile = "BALLAST"

// reserveRetryPolls is the number of disk polls between a failed preallocation and the next
// attempt.
const reserveRetryPolls = 600

// reserveFileSize returns the size of the reserve file: the two log segments that a node may write
// during startup, plus one generation of the store's in-memory changes. The size is at most a
// sixteenth of total, the size of the disk.
func reserveFileSize(s *config.Store, total int64) int64 {
	return min(2*s.SegmentSize+s.GenerationSize, total/16)
}

// FreeDiskSpace frees disk space before a node starts on a nearly full disk. It deletes the reserve file,
// the history and the temporary files of earlier runs. It deletes nothing if the directory is in use.
func FreeDiskSpace(world World, s *config.Store) error {
	fsys := world.withDefaults().FS
	usage, err := fsys.GetDiskUsage(s.Dir)
	if err != nil || usage.AvailBytes >= uint64(s.SegmentSize+s.GenerationSize) {
		return nil // enough space, unknown usage, or no directory yet
	}
	if lock, err := fsys.Lock(filepath.Join(s.Dir, "LOCK")); err == nil {
		defer lock.Close()
	} else if !isTransient(err) { // a full disk may have no space for a missing lock file
		return nil // opening the store reports the error
	}
	errs := []error{remove(fsys, filepath.Join(s.Dir, reserveFile))}
	for _, name := range []string{disk.HistoryDir, disk.SpillDir, disk.SnapshotDir, disk.StagingDir, checkpointDir} {
		errs = append(errs, fsys.RemoveAll(filepath.Join(s.Dir, name)))
	}
	names, err := fsys.List(filepath.Join(s.Dir, disk.LogDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		errs = append(errs, err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, ".tmp") { // opening the log also deletes these files, but needs free space first
			errs = append(errs, remove(fsys, filepath.Join(s.Dir, disk.LogDir, name)))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("free space on a full disk: %w", err)
	}
	return nil
}

// removeClones removes the copies of the store that interrupted commands have left. Their hard links would keep the
// space of consumed messages. The node must hold the lock of the store directory.
func (n *Node) removeClones() {
	names, err := n.env.FS.List(n.cfg.Store.Dir)
	for _, name := range names {
		if id, ok := strings.CutPrefix(name, disk.ClonePrefix); ok && len(id) == disk.CloneIDLength && id == strings.ToUpper(id) {
			err = errors.Join(err, n.env.FS.RemoveAll(filepath.Join(n.cfg.Store.Dir, name)))
		}
	}
	if err != nil {
		n.log.Warn("Cannot remove a temporary copy of the store", "error", err)
	}
}

func remove(disk vfs.FS, path string) error {
	if err := disk.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// updateReserveFile creates or deletes the reserve file, depending on the free space. It returns
// the number of bytes reserved. Each run allocates the file again, because a copy of it has no space.
func (n *Node) updateReserveFile(free, total int64) int64 {
	size, path := reserveFileSize(&n.cfg.Store, total), filepath.Join(n.cfg.Store.Dir, reserveFile)
	_, err := n.env.FS.Stat(path)
	switch held := err == nil; {
	case held && free >= size/2 && n.space.reserved:
		return size
	case held && free >= size/2: // an earlier run has left the file
	case held:
		if err := n.env.FS.Remove(path); err != nil {
			n.log.Warn("Cannot release the reserved disk space", "error", err)
			return size
		}
		n.log.Warn("The disk is nearly full: released the reserved disk space", "free", free, "held", size)
		return 0
	case free < 2*size+n.reservedSpace(total), n.space.polls < n.space.reserveRetryAt:
		return 0
	}
	f, err := n.env.FS.OpenReadWrite(path, vfs.DiskWriteCategory("node"))
	if err == nil {
		err = errors.Join(f.Preallocate(0, size), f.Close())
	}
	if n.space.reserved = err == nil; err != nil { // some file systems do not support preallocation
		n.log.Debug("Cannot reserve disk space", "error", errors.Join(err, remove(n.env.FS, path)))
		n.space.reserveRetryAt = n.space.polls + reserveRetryPolls
		return 0
	}
	return size
}
