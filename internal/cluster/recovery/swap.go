package recovery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
)

// A recovery builds the new store in DIR.new, next to the old store in DIR, and then swaps the two.
// Until the swap is complete, the new store contains the marker file replica.Unfinished, and no node
// opens it. After a crash, the location and the content of the marker determine how resume continues:
//
//	DIR.new, "copying"  The copy is incomplete. Remove it.
//	DIR.new, "ready"    If DIR is still the old store, remove the copy. Otherwise rename the copy to DIR.
//	DIR, "ready"        The new store is in place. If the old store is in DIR.new, rename it to DIR.old.
//
// A mount point cannot be renamed. If DIR is a mount point, the two directories are DIR/store.new and
// DIR/store.old, and the entries of DIR are swapped one at a time:
//
//	DIR, "ready"        Move the old entries to DIR/store.new/former.
//	DIR, "entering"     All old entries have been moved. Move the entries of DIR/store.new to DIR.
const (
	newSuffix = replica.Fresh
	oldSuffix = ".old"
	formerDir = "former"

	phaseCopying  = "copying"
	phaseReady    = replica.Ready
	phaseEntering = "entering"
)

const (
	installFile = "INSTALL" // belongs to the store's data, so a copy needs it too
	reserveFile = "BALLAST" // disk space that a node reserves and releases when the disk is full
)

// mountBase returns the path to which newSuffix and oldSuffix are appended if dir is a mount point.
func mountBase(dir string) string { return filepath.Join(dir, disk.StateDir) }

// newDir returns the directory in which the replacement for the store in dir is built.
func newDir(disk FS, dir string) string {
	if disk.IsMountPoint(dir) {
		return mountBase(dir) + newSuffix
	}
	return dir + newSuffix
}

// copyStore copies a store without its identity, and returns the directory of the copy. Only immutable
// tables are shared, so changes to the copy do not affect the old store. It deletes the old store's
// reserve file to make space.
func copyStore(disk FS, dir string) (string, error) {
	fresh := newDir(disk, dir)
	if err := disk.Remove(filepath.Join(dir, reserveFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	info, err := disk.Stat(dir)
	if err != nil {
		return "", err
	}
	if err := mkdir(disk, fresh, 0o700|info.Mode()&0o050); err != nil { // the group gains no access
		return "", err
	}
	if err := errors.Join(keepPrivate(disk, dir), setPhase(disk, fresh, phaseCopying)); err != nil {
		return "", err
	}
	if err := cloneData(disk, dir, fresh); err != nil {
		return "", fmt.Errorf("copy the store: %w", err)
	}
	err = disk.CopyFile(filepath.Join(dir, installFile), filepath.Join(fresh, installFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err := errors.Join(err, replica.TakeFounding(disk, dir, fresh)); err != nil {
		return "", fmt.Errorf("copy the store: %w", err)
	}
	return fresh, nil
}

// discardCopy removes the copy of the store in dir. It leaves a directory without a marker alone. The
// marker goes last, so that resume recognizes a partly removed copy as incomplete.
func discardCopy(disk FS, dir string) error {
	fresh := newDir(disk, dir)
	switch phaseOf(disk, fresh) {
	case "":
		return nil
	case phaseReady:
		if err := setPhase(disk, fresh, phaseCopying); err != nil {
			return err
		}
	}
	names, err := list(disk, fresh)
	for _, name := range names {
		if err == nil && name != replica.Unfinished {
			err = disk.RemoveAll(filepath.Join(fresh, name))
		}
	}
	if err == nil {
		err = disk.Sync(fresh)
	}
	if err != nil {
		return err
	}
	return disk.RemoveAll(fresh)
}

// swap replaces the store in dir with its copy, and returns the new path of the old store.
func swap(disk FS, dir string) (old string, err error) {
	fresh, mounted := newDir(disk, dir), disk.IsMountPoint(dir)
	if mounted {
		if err := mkdir(disk, filepath.Join(fresh, formerDir), 0o750); err != nil {
			return "", err
		}
	}
	if err := CopyOwner(disk, dir, fresh); err != nil {
		return "", err
	}
	if err := syncTree(disk, fresh); err != nil {
		return "", err
	}
	// The directory entry of the copy must be durable too. If dir is a mount point and resume finds
	// the marker but no copy, it assumes that the swap is complete.
	if err := disk.Sync(filepath.Dir(fresh)); err != nil {
		return "", err
	}
	if err := setPhase(disk, fresh, phaseReady); err != nil {
		return "", err
	}
	if mounted {
		if err := setPhase(disk, dir, phaseReady); err != nil {
			return "", err
		}
		return swapInMountPoint(disk, dir)
	}
	err = disk.Exchange(fresh, dir)
	switch {
	case errors.Is(err, syscall.EBUSY), errors.Is(err, syscall.EXDEV):
		return "", fmt.Errorf("%s is a mount point and cannot be renamed. The new store is in %s: %w", dir, fresh, err)
	case err != nil: // the file system has no atomic swap
		old = unusedOldName(disk, dir)
		if err = disk.Rename(dir, old); err == nil {
			err = disk.Rename(fresh, dir)
		}
	default:
		old, err = renameOld(disk, dir)
	}
	if err != nil {
		return "", err
	}
	return old, finish(disk, dir)
}

// swapInMountPoint swaps the stores inside a mount point, or continues an interrupted swap.
func swapInMountPoint(fsys FS, dir string) (old string, err error) {
	fresh := mountBase(dir) + newSuffix
	former := filepath.Join(fresh, formerDir)
	if phaseOf(fsys, dir) != phaseEntering {
		err := moveAll(fsys, dir, former, func(name string) bool {
			return name == filepath.Base(fresh) || name == "lost+found" || strings.HasPrefix(name, disk.StateDir+oldSuffix)
		})
		if err == nil {
			err = fsys.Sync(former)
		}
		if err == nil {
			err = setPhase(fsys, dir, phaseEntering)
		}
		if err != nil {
			return "", err
		}
	}
	if err := moveAll(fsys, fresh, dir, func(name string) bool { return name == formerDir }); err != nil {
		return "", err
	}
	old = unusedOldName(fsys, mountBase(dir))
	if err := fsys.Rename(former, old); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if err := fsys.Sync(dir); err != nil {
		return "", err
	}
	if err := fsys.RemoveAll(fresh); err != nil {
		return "", err
	}
	return old, finish(fsys, dir)
}

// moveAll moves the entries of a directory to another directory, except the marker and the entries
// for which skip returns true.
func moveAll(disk FS, from, to string, skip func(name string) bool) error {
	names, err := list(disk, from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, name := range names {
		if name == replica.Unfinished || skip(name) {
			continue
		}
		if err := disk.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return nil
}

// renameOld gives the old store its final name. The atomic swap has left the old store in DIR.new.
func renameOld(disk FS, dir string) (string, error) {
	old := unusedOldName(disk, dir)
	return old, disk.Rename(dir+newSuffix, old)
}

// finish makes the renames durable, and then removes the marker so that a node can open the new store.
func finish(disk FS, dir string) error {
	if err := disk.Sync(filepath.Dir(newDir(disk, dir))); err != nil {
		return err
	}
	if err := disk.Remove(filepath.Join(dir, replica.Unfinished)); err != nil {
		return err
	}
	return disk.Sync(dir)
}

// isLeftover reports whether dir is an incomplete copy, or the DIR.new of another directory. resume
// would mistake a copy for a new store that is in place.
func isLeftover(disk FS, dir string) bool {
	if disk.IsMountPoint(dir) || exists(disk, mountBase(dir)+newSuffix) {
		return false
	}
	phase := phaseOf(disk, dir)
	original, isNew := strings.CutSuffix(dir, newSuffix)
	swapped := exists(disk, dir+newSuffix) || exists(disk, dir+oldSuffix) // the name of a store may end in newSuffix
	return phase == phaseCopying || isNew && !swapped && (phase != "" || phaseOf(disk, original) != "")
}

// resume completes an interrupted swap and returns true. If the swap had not started, resume removes
// any leftover copy and returns false.
func resume(disk FS, dir string) (done bool, err error) {
	fresh := newDir(disk, dir)
	switch {
	case phaseOf(disk, dir) != "" && exists(disk, mountBase(dir)+newSuffix):
		_, err := swapInMountPoint(disk, dir)
		return err == nil, err
	case phaseOf(disk, dir) != "":
		if exists(disk, fresh) {
			if _, err := renameOld(disk, dir); err != nil {
				return false, err
			}
		}
		return true, finish(disk, dir)
	case phaseOf(disk, fresh) == phaseReady && vacated(disk, dir):
		if err := disk.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("move the existing directory away so that the new store in %s can replace it: %w", fresh, err)
		}
		if err := disk.Rename(fresh, dir); err != nil {
			return false, err
		}
		return true, finish(disk, dir)
	case phaseOf(disk, fresh) != "":
		return false, discardCopy(disk, dir)
	case exists(disk, fresh) && disk.Remove(fresh) != nil: // Remove succeeds for an empty directory, which is a copy whose marker was not written yet
		return false, fmt.Errorf("%s already exists and is not part of a recovery: move it away", fresh)
	}
	return false, nil
}

// vacated reports whether the old store has been moved out of dir. In that case dir does not exist, or
// a node that was started in the meantime has created it again.
func vacated(disk FS, dir string) bool { return !exists(disk, filepath.Join(dir, "IDENTITY")) }

// unusedOldName returns the first of base.old, base.old-2, base.old-3 and so on that does not exist.
func unusedOldName(disk FS, base string) string {
	name := base + oldSuffix
	for i := 2; exists(disk, name); i++ {
		name = fmt.Sprintf("%s%s-%d", base, oldSuffix, i)
	}
	return name
}

// setPhase writes the marker of dir and flushes it.
func setPhase(disk FS, dir, phase string) error {
	name := filepath.Join(dir, replica.Unfinished)
	if err := disk.WriteFile(name, []byte(phase)); err != nil {
		return err
	}
	if err := disk.Sync(name); err != nil {
		return err
	}
	return disk.Sync(dir)
}

// phaseOf returns the content of the marker of dir, or "" if there is no marker. A marker that is
// unreadable or partly written counts as phaseCopying.
func phaseOf(disk FS, dir string) string {
	f, err := disk.Open(filepath.Join(dir, replica.Unfinished))
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if err != nil {
		return phaseCopying
	}
	defer f.Close()
	if phase, err := io.ReadAll(f); err == nil && (string(phase) == phaseReady || string(phase) == phaseEntering) {
		return string(phase)
	}
	return phaseCopying
}
