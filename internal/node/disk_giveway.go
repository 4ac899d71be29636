package node

import (
	"path/filepath"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
)

// A node keeps some files only to save work: log entries for slaves, backups and standby sites,
// checkpoints that are being sent or compared, and retained log segments. They give way while the disk
// is tight, which is shortly before flow control would block producers. The history gives way before them; see trimHistory.

// giveWayPolls is the number of disk polls between two searches for checkpoints that must give way.
const giveWayPolls = 3

// tightMargin returns the space for clients below which a disk of size total is tight. It covers what
// fast producers send until the files are removed.
func tightMargin(total int64) int64 { return min(total/8, 256<<20) }

// giveWay is called at each disk poll. left is the space for clients.
func (n *Node) giveWay(left, total int64) {
	tight := left < tightMargin(total)
	n.space.tight.Store(tight)
	n.replica.LimitLog(logCeiling(n.cfg.Store.LogLimit, n.space.log.Load(), left, total))
	if tight && n.space.polls%giveWayPolls == 0 {
		n.dropCheckpoints(disk.SnapshotDir, n.replica.DropCheckpoint)
		n.dropCheckpoints(checkpointDir, n.backups.DropCheckpoint)
	}
}

// logCeiling returns the size to which a log of size bytes may grow, or must shrink, so that the disk is not tight.
// The part of limit that logHeadroom reserves is of no use to clients, and so gives way only on a full disk.
func logCeiling(limit, size, left, total int64) int64 {
	return max(size+left-tightMargin(total), min(limit, total/8)+min(left, 0))
}

// dropCheckpoints calls drop for each checkpoint that must give way, in the given subdirectory of the store directory.
func (n *Node) dropCheckpoints(parent string, drop func(dir string)) {
	parent = filepath.Join(n.cfg.Store.Dir, parent)
	names, _ := n.env.FS.List(parent) // the first checkpoint creates the directory
	for _, name := range names {
		if dir := filepath.Join(parent, name); n.mustGiveWay(dir) {
			n.log.Warn("The disk is nearly full: removing a checkpoint that keeps the files of consumed messages", "directory", dir)
			drop(dir)
		}
	}
}

// mustGiveWay reports whether the disk is tight, and the removal of the checkpoint in dir would free space.
// A checkpoint links the files of the store, and so takes space only for those that the store has deleted since.
// Snapshots, backups and verifications thus succeed on a disk that is full of pending messages.
func (n *Node) mustGiveWay(dir string) bool {
	if !n.space.tight.Load() {
		return false
	}
	names, _ := n.env.FS.List(dir) // its owner may have removed it
	paths, err := n.store.Lasting()
	if err != nil {
		return false // a snapshot has just replaced the index
	}
	shared := make(map[string]bool, len(paths))
	for _, path := range paths {
		shared[filepath.Base(path)] = true
	}
	var pinned []string
	for _, name := range names {
		if store.IsImmutable(name) && !shared[name] {
			pinned = append(pinned, filepath.Join(dir, name))
		}
	}
	return n.sizeOf(pinned) > tightMargin(n.space.total.Load())/16
}

// sizeOf returns the total size of those files that exist.
func (n *Node) sizeOf(paths []string) (bytes int64) {
	for _, path := range paths {
		if info, err := n.env.FS.Stat(path); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}
