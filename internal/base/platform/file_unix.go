//go:build unix

package platform

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// OpenFile is os.OpenFile for a file that may be renamed or removed while it is open.
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

// Sync flushes a file or a directory.
func Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Lock takes an exclusive lock, or returns ErrLocked. Closing the file releases the lock.
// The lock does not keep other processes from reading the file.
func Lock(f *os.File) error { return lock(f, unix.LOCK_EX) }

// LockShared is Lock for a lock that conflicts only with an exclusive one.
func LockShared(f *os.File) error { return lock(f, unix.LOCK_SH) }

func lock(f *os.File, how int) error {
	err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

// Redirect makes the descriptor fd refer to the file f.
func Redirect(fd int, f *os.File) error { return unix.Dup2(int(f.Fd()), fd) }

// Owner returns the user and the group of a file, if the system has numeric ids.
func Owner(info fs.FileInfo) (uid, gid int, ok bool) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(st.Uid), int(st.Gid), true
}

// SameDisk reports whether two paths are known to be on one file system.
func SameDisk(a, b string) bool {
	var as, bs unix.Stat_t
	return unix.Stat(a, &as) == nil && unix.Stat(b, &bs) == nil && as.Dev == bs.Dev
}

// DiskSize returns the size in bytes of the file system that holds a directory.
func DiskSize(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, err
	}
	return int64(st.Blocks) * blockSize(&st), nil
}

// Is is errors.Is for a POSIX error number. On Windows it also matches the equivalent native codes.
func Is(err error, number syscall.Errno) bool { return errors.Is(err, number) }
