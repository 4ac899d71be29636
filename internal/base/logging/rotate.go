package logging

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrorHandling defines what [Rotate] does when a rename fails.
type ErrorHandling int

const (
	// StopOnError returns the first error, so that no file other than the oldest is ever
	// overwritten.
	StopOnError ErrorHandling = iota
	// ContinueOnError tries the remaining renames and returns all errors. The
	// next rename may overwrite the file that could not be renamed.
	ContinueOnError
)

// Rotate renames path to path.1, path.1 to path.2, and so on up to path.keep,
// whose old contents are discarded. The caller must reopen path afterwards.
//
// The files after the first unused number stay in place. Repeated attempts therefore discard nothing
// more while path cannot be renamed, as on Windows while another program reads it.
func Rotate(path string, keep int, handling ErrorHandling) error {
	last := min(1, keep)
	for ; last < keep; last++ {
		if _, err := os.Lstat(fmt.Sprintf("%s.%d", path, last)); errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	var errs []error
	for i := last - 1; i >= 0; i-- {
		from := path
		if i > 0 {
			from = fmt.Sprintf("%s.%d", path, i)
		}
		if err := rename(from, fmt.Sprintf("%s.%d", path, i+1)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			if handling == StopOnError {
				return err
			}
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// rename prefers os.Root, which can replace an open file on Windows, but needs a readable directory.
func rename(from, to string) error {
	dir, err := os.OpenRoot(filepath.Dir(from))
	if err != nil {
		return os.Rename(from, to)
	}
	defer dir.Close()
	return dir.Rename(filepath.Base(from), filepath.Base(to))
}
