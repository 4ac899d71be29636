package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
)

// FindStore returns dir if it is a store directory. Otherwise dir must contain exactly one store
// directory, which FindStore returns. A store whose recovery was interrupted is found too.
func FindStore(fsys FS, dir string) (string, error) {
	if exists(fsys, filepath.Join(dir, disk.LogDir)) || exists(fsys, filepath.Join(newDir(fsys, dir), replica.Unfinished)) {
		return dir, nil
	}
	names, err := list(fsys, dir)
	if err != nil {
		return "", err
	}
	var found []string
	for _, name := range names {
		path := filepath.Join(dir, name)
		if target, isNew := strings.CutSuffix(path, newSuffix); isNew && phaseOf(fsys, path) == phaseReady && vacated(fsys, target) {
			found = append(found, target) // the swap was interrupted between its two renames
		} else if !isInactive(name) && exists(fsys, filepath.Join(path, disk.LogDir)) {
			found = append(found, path)
		}
	}
	if len(found) != 1 {
		return "", fmt.Errorf("%s is not a store directory and contains %d stores: specify the store directory", dir, len(found))
	}
	return found[0], nil
}

// isInactive reports whether a directory name is that of a replaced store or of an unfinished copy.
func isInactive(name string) bool {
	return strings.HasSuffix(name, newSuffix) || strings.Contains(name, oldSuffix) || strings.Contains(name, ".away")
}

// hasOnlyIndex reports whether dir is a store that has lost its log directory.
func hasOnlyIndex(fsys FS, dir string) bool {
	_, err := fsys.Lstat(filepath.Join(dir, disk.LogDir))
	return errors.Is(err, fs.ErrNotExist) && !store.LacksIndex(fsys, filepath.Join(dir, disk.StateDir))
}

// A LockError reports that a directory is not a store, or that another process is using the store.
type LockError struct {
	Dir string
	Err error
}

// Error implements error.
func (e *LockError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *LockError) Unwrap() error { return e.Err }

// Lock locks the store in dir, so that no node can open it until release is called. A failure is a *LockError.
func Lock(fsys FS, dir string) (release func() error, err error) {
	if _, err := fsys.Stat(filepath.Join(dir, disk.LogDir)); err != nil && !hasOnlyIndex(fsys, dir) {
		return nil, &LockError{dir, fmt.Errorf("%s is not a store directory: %w", dir, err)}
	}
	lock, err := disk.Lock(fsys, filepath.Join(dir, "LOCK"))
	if platform.Is(err, syscall.EROFS) { // no node can use a read-only store, so no lock is needed
		return func() error { return nil }, nil
	}
	if err != nil {
		return nil, &LockError{dir, fmt.Errorf("%s is in use by a node: stop it first (%w)", dir, err)}
	}
	return lock.Close, nil
}
