package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/storedir"
)

// A disk that somebody else fills to its last byte lets no node start, and none that
// runs write that a message was consumed. So a node holds a file of some megabytes, and
// removes it when the disk is nearly full: what it took is enough to start and to be
// drained.

// ballastFile is its name in the store's directory. It has no content, only room.
const reserveFile = "BALLAST"

// ballastPause is after how many looks at the disk it is tried again to hold room that was
// not to be had.
const reserveRetryPolls = 600

// ballastSize returns how long it is: what a start may write of the log, and a generation.
func reserveFileSize(s *config.Store, total int64) int64 {
	return min(2*s.SegmentSize+s.GenerationSize, total/16)
}

// MakeRoom removes what a node can do without that starts on a nearly full disk: the
// file that is held for it, and what earlier runs left behind. No node may run there.
func MakeRoom(world World, s *config.Store) error {
	disk := world.withDefaults().FS
	usage, err := disk.GetDiskUsage(s.Dir)
	if err != nil || usage.AvailBytes >= uint64(s.SegmentSize+s.GenerationSize) {
		return nil // it is not known, or there is no directory yet
	}
	errs := []error{remove(disk, filepath.Join(s.Dir, reserveFile))}
	for _, name := range []string{storedir.Spill, storedir.Snapshot} {
		errs = append(errs, disk.RemoveAll(filepath.Join(s.Dir, name)))
	}
	names, err := disk.List(filepath.Join(s.Dir, storedir.Log))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		errs = append(errs, err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, ".tmp") { // the next open would do it, and needs room before
			errs = append(errs, remove(disk, filepath.Join(s.Dir, storedir.Log, name)))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("make room on a full disk: %w", err)
	}
	return nil
}

func remove(disk vfs.FS, path string) error {
	if err := disk.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// balance makes or removes the file, as the disk has room, and returns what it holds.
func (n *Node) updateReserveFile(free, total int64) int64 {
	size, path := reserveFileSize(&n.cfg.Store, total), filepath.Join(n.cfg.Store.Dir, reserveFile)
	_, err := n.env.FS.Stat(path)
	switch held := err == nil; {
	case held && free >= size/2:
		return size
	case held:
		if err := n.env.FS.Remove(path); err != nil {
			n.log.Warn("The room that was held for a full disk cannot be given back", "error", err)
			return size
		}
		n.log.Warn("The disk is nearly full: the room that was held for that is used now", "free", free, "held", size)
		return 0
	case free < 2*size+n.reservedSpace(total), n.space.polls < n.space.reserveRetryAt:
		return 0
	}
	f, err := n.env.FS.Create(path, vfs.DiskWriteCategory("node"))
	if err == nil {
		err = errors.Join(f.Preallocate(0, size), f.Close())
	}
	if err != nil { // some file systems hold no room for a file
		n.log.Debug("No room is held for a full disk", "error", errors.Join(err, remove(n.env.FS, path)))
		n.space.reserveRetryAt = n.space.polls + reserveRetryPolls
		return 0
	}
	return size
}
