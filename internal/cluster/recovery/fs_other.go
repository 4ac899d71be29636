//go:build !linux

package recovery

import "errors"

// Exchange implements FS. The atomic swap is implemented only for Linux.
func (osFS) Exchange(string, string) error { return errors.ErrUnsupported }

// IsMountPoint implements FS. Mount points are detected only on Linux. Elsewhere, the attempt to
// rename a mount point returns an error.
func (osFS) IsMountPoint(string) bool { return false }
