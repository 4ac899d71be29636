// Package logrotate renames a log file and its numbered predecessors.
package logrotate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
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
// whose old contents are discarded. Missing files are skipped. The caller must
// reopen path afterwards.
func Rotate(path string, keep int, handling ErrorHandling) error {
	var errs []error
	for i := keep - 1; i >= 0; i-- {
		from := path
		if i > 0 {
			from = fmt.Sprintf("%s.%d", path, i)
		}
		if err := os.Rename(from, fmt.Sprintf("%s.%d", path, i+1)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			if handling == StopOnError {
				return err
			}
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
