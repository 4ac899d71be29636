package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/replica"
)

// A recovery makes the new store beside the old one, in DIR.new, and lets them change places.
// The new one has the file replica.Unfinished until all is done, and no node opens it:
//
//	DIR.new, mark "copying"  is removed, and made anew
//	DIR.new, mark "ready"    DIR is still the old one, or away: likewise, or it takes the place
//	DIR, mark                the old one is in DIR.new, or has its last name already
//
// Where DIR is a mount point both are in it, as store.new and store.old, and change places
// one file after the other:
//
//	DIR, mark "ready"        the old files go to DIR/store.new/former
//	DIR, mark "entering"     they are there, and those of DIR/store.new go to DIR
const (
	freshSuffix = replica.Fresh
	asideSuffix = ".old"
	halfway     = "copying"
	ready       = replica.Ready
	entering    = "entering"
	former      = "former"
)

const (
	installing = "INSTALL" // a file of a store that its copy needs, too
	ballast    = "BALLAST" // the room that a node holds for the day when the disk is full
)

// beside returns what the names of the new and the old store begin with.
func beside(dir string) string {
	if isMount(dir) {
		return inside(dir)
	}
	return dir
}

func inside(dir string) string { return filepath.Join(dir, indexDirectory) }

// freshOf returns where the new store is made.
func freshOf(dir string) string { return beside(dir) + freshSuffix }

// copyStore copies a store for another identity. Tables are linked, everything else is a
// copy, so that the old store stays as it is.
func copyStore(dir string) (string, error) {
	fresh := freshOf(dir)
	if err := os.Remove(filepath.Join(dir, ballast)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if err := os.Mkdir(fresh, 0o750); err != nil {
		return "", err
	}
	if err := mark(fresh, halfway); err != nil {
		return "", err
	}
	for _, part := range []string{logDirectory, indexDirectory} {
		if err := cloneTree(filepath.Join(dir, part), filepath.Join(fresh, part)); err != nil {
			return "", fmt.Errorf("copy the store: %w", err)
		}
	}
	err := cloneFile(filepath.Join(dir, installing), filepath.Join(fresh, installing))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err := errors.Join(err, replica.TakeFounding(vfs.Default, dir, fresh)); err != nil {
		return "", fmt.Errorf("copy the store: %w", err)
	}
	return fresh, nil
}

// discard removes a copy that is not needed.
func discard(dir string) error {
	fresh := freshOf(dir)
	if marked(fresh) == "" {
		return nil
	}
	return os.RemoveAll(fresh)
}

// replace lets the copy take the place of the store, whose new name it returns.
func replace(dir string) (old string, err error) {
	fresh, mounted := freshOf(dir), isMount(dir)
	if mounted {
		if err := os.Mkdir(filepath.Join(fresh, former), 0o750); err != nil {
			return "", err
		}
	}
	if err := errors.Join(likeOwner(dir, fresh), syncTree(fresh), mark(fresh, ready)); err != nil {
		return "", err
	}
	if mounted {
		if err := mark(dir, ready); err != nil {
			return "", err
		}
		return changeInside(dir)
	}
	err = exchange(fresh, dir)
	switch {
	case errors.Is(err, syscall.EBUSY), errors.Is(err, syscall.EXDEV):
		return "", fmt.Errorf("%s is a mount point and cannot be renamed. The new store is in %s: %w", dir, fresh, err)
	case err != nil: // not every file system can exchange
		old = aside(dir)
		if err = os.Rename(dir, old); err == nil {
			err = os.Rename(fresh, dir)
		}
	default:
		old, err = setAside(dir)
	}
	if err != nil {
		return "", err
	}
	return old, finish(dir)
}

// changeInside lets the stores in a mount point change places, or goes on with it.
func changeInside(dir string) (old string, err error) {
	fresh := inside(dir) + freshSuffix
	away := filepath.Join(fresh, former)
	if marked(dir) != entering {
		err := moveAll(dir, away, func(name string) bool {
			return name == filepath.Base(fresh) || name == "lost+found" || strings.HasPrefix(name, indexDirectory+asideSuffix)
		})
		if err == nil {
			err = errors.Join(syncDir(away), mark(dir, entering))
		}
		if err != nil {
			return "", err
		}
	}
	if err := moveAll(fresh, dir, func(name string) bool { return name == former }); err != nil {
		return "", err
	}
	old = aside(inside(dir))
	if err := os.Rename(away, old); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return old, errors.Join(syncDir(dir), os.RemoveAll(fresh), finish(dir))
}

// moveAll moves what is in a directory to another one, but for marks and what stays.
func moveAll(from, to string, stays func(name string) bool) error {
	names, err := os.ReadDir(from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, n := range names {
		if n.Name() == replica.Unfinished || stays(n.Name()) {
			continue
		}
		if err := os.Rename(filepath.Join(from, n.Name()), filepath.Join(to, n.Name())); err != nil {
			return err
		}
	}
	return nil
}

// setAside gives the old store, which is where the copy was, its last name.
func setAside(dir string) (string, error) {
	old := aside(dir)
	return old, os.Rename(dir+freshSuffix, old)
}

func finish(dir string) error {
	return errors.Join(syncDir(filepath.Dir(dir)), os.Remove(filepath.Join(dir, replica.Unfinished)), syncDir(dir))
}

// resume goes on with a recovery that was interrupted, and reports whether it is complete
// with that. One that had not come to its decision is forgotten.
func resume(dir string) (done bool, err error) {
	fresh := freshOf(dir)
	switch {
	case marked(dir) != "" && exists(inside(dir)+freshSuffix):
		_, err := changeInside(dir)
		return err == nil, err
	case marked(dir) != "":
		if exists(fresh) {
			if _, err := setAside(dir); err != nil {
				return false, err
			}
		}
		return true, finish(dir)
	case marked(fresh) == ready && vacated(dir):
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("move what is there away, the new store is in %s: %w", fresh, err)
		}
		if err := os.Rename(fresh, dir); err != nil {
			return false, err
		}
		return true, finish(dir)
	case marked(fresh) != "":
		return false, os.RemoveAll(fresh)
	case exists(fresh) && os.Remove(fresh) != nil: // it had just been made, if it is empty
		return false, fmt.Errorf("%s is in the way: move it away", fresh)
	}
	return false, nil
}

// vacated reports whether the old store is away already: then there is nothing, or what a node
// has made that was started then.
func vacated(dir string) bool { return !exists(filepath.Join(dir, "IDENTITY")) }

// aside returns a name that is free for the old store.
func aside(dir string) string {
	name := dir + asideSuffix
	for i := 2; exists(name); i++ {
		name = fmt.Sprintf("%s%s-%d", dir, asideSuffix, i)
	}
	return name
}

// isAside reports whether a directory is a store that was put aside, or one in the making.
func isAside(dir string) bool {
	base := filepath.Base(dir)
	return strings.HasSuffix(base, freshSuffix) || strings.Contains(base, asideSuffix) || strings.Contains(base, ".away")
}

func mark(dir, phase string) error {
	name := filepath.Join(dir, replica.Unfinished)
	if err := os.WriteFile(name, []byte(phase), 0o640); err != nil {
		return err
	}
	return errors.Join(syncDir(name), syncDir(dir))
}

// marked returns how far a new store is, "" for one that is finished.
func marked(dir string) string {
	phase, err := os.ReadFile(filepath.Join(dir, replica.Unfinished))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ""
	case err == nil && (string(phase) == ready || string(phase) == entering):
		return string(phase)
	}
	return halfway
}

// likeOwner gives the new files the old directory's owner, where root runs the command.
func likeOwner(old, fresh string) error {
	info, err := os.Stat(old)
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	uid, gid, ok := platform.Owner(info)
	if !ok {
		return nil
	}
	return filepath.WalkDir(fresh, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, uid, gid)
	})
}

// syncTree flushes all files and directories.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return syncDir(path)
	})
}

// syncDir flushes a file or directory.
func syncDir(path string) error { return platform.Sync(path) }
