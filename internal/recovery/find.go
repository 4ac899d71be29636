package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
)

// FindStore returns dir if it is a store directory. Otherwise dir must contain exactly one store
// directory, which FindStore returns. A store whose recovery was interrupted is found too.
func FindStore(disk FS, dir string) (string, error) {
	if exists(disk, filepath.Join(dir, storedir.Log)) || exists(disk, filepath.Join(newDir(disk, dir), replica.Unfinished)) {
		return dir, nil
	}
	names, err := list(disk, dir)
	if err != nil {
		return "", err
	}
	var found []string
	for _, name := range names {
		path := filepath.Join(dir, name)
		if target, isNew := strings.CutSuffix(path, newSuffix); isNew && phaseOf(disk, path) == phaseReady && vacated(disk, target) {
			found = append(found, target) // the swap was interrupted between its two renames
		} else if !isInactive(name) && exists(disk, filepath.Join(path, storedir.Log)) {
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
func hasOnlyIndex(disk FS, dir string) bool {
	_, err := disk.Lstat(filepath.Join(dir, storedir.Log))
	return errors.Is(err, fs.ErrNotExist) && !store.LacksIndex(disk, filepath.Join(dir, storedir.State))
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
func Lock(disk FS, dir string) (release func() error, err error) {
	if _, err := disk.Stat(filepath.Join(dir, storedir.Log)); err != nil && !hasOnlyIndex(disk, dir) {
		return nil, &LockError{dir, fmt.Errorf("%s is not a store directory: %w", dir, err)}
	}
	lock, err := durable.Lock(disk, filepath.Join(dir, "LOCK"))
	if platform.Is(err, syscall.EROFS) { // no node can use a read-only store, so no lock is needed
		return func() error { return nil }, nil
	}
	if err != nil {
		return nil, &LockError{dir, fmt.Errorf("%s is in use by a node: stop it first (%w)", dir, err)}
	}
	return lock.Close, nil
}
