package platform

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/windows"
)

// OpenFile opens the file through os.Root, because os.Root passes FILE_SHARE_DELETE and os.OpenFile
// does not.
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	dir, err := os.OpenRoot(filepath.Dir(name))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.OpenFile(filepath.Base(name), flag, perm)
}

// Sync opens the path for writing, because FlushFileBuffers requires that.
func Sync(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	err = flush(path)
	// Ignore these errors for a directory. Some file systems cannot flush a directory. Also, a user
	// may be allowed to create a subdirectory in the root of a drive without being allowed to open
	// the root for writing.
	unsupported := errors.Is(err, windows.ERROR_ACCESS_DENIED) || errors.Is(err, windows.ERROR_INVALID_FUNCTION) || errors.Is(err, windows.ERROR_NOT_SUPPORTED)
	if err == nil || info.IsDir() && unsupported {
		return nil
	}
	return &fs.PathError{Op: "sync", Path: path, Err: err}
}

func flush(path string) error {
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return err
	}
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	h, err := windows.CreateFile(name, windows.GENERIC_WRITE, share, nil, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS, 0)
	if err != nil {
		return err
	}
	return errors.Join(windows.FlushFileBuffers(h), windows.CloseHandle(h))
}

// Lock takes an exclusive lock with LockFileEx.
func Lock(f *os.File) error { return lock(f, windows.LOCKFILE_EXCLUSIVE_LOCK) }

// LockShared takes a shared lock with LockFileEx.
func LockShared(f *os.File) error { return lock(f, 0) }

// lock locks one byte far beyond the end of the file, because Windows refuses to read a locked range.
func lock(f *os.File, flags uint32) error {
	at := windows.Overlapped{OffsetHigh: 1 << 30}
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &at)
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}

// Redirect is not supported: Windows cannot replace an open handle.
func Redirect(int, *os.File) error { return errors.ErrUnsupported }

// Owner reports false: Windows has no numeric ids.
func Owner(fs.FileInfo) (uid, gid int, ok bool) { return 0, 0, false }

// SameDisk compares the drives of the paths.
func SameDisk(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return errA == nil && errB == nil && strings.EqualFold(filepath.VolumeName(a), filepath.VolumeName(b))
}

// DiskSize returns the size of the volume, or the user's quota on it.
func DiskSize(dir string) (int64, error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0, err
	}
	var total uint64
	err = windows.GetDiskFreeSpaceEx(name, nil, &total, nil)
	return int64(total), err
}

// nativeCodes lists the errors that Windows returns in place of a POSIX error number.
var nativeCodes = map[syscall.Errno][]error{
	syscall.ENOSPC:        {windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL},
	syscall.EDQUOT:        {windows.ERROR_DISK_QUOTA_EXCEEDED},
	syscall.EROFS:         {windows.ERROR_WRITE_PROTECT},
	syscall.EIO:           {windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT, windows.ERROR_IO_DEVICE, windows.ERROR_DEVICE_HARDWARE_ERROR, windows.ERROR_FILE_CORRUPT},
	syscall.EMFILE:        {windows.ERROR_TOO_MANY_OPEN_FILES, windows.WSAEMFILE},
	syscall.ENOMEM:        {windows.ERROR_NOT_ENOUGH_MEMORY, windows.ERROR_OUTOFMEMORY, windows.ERROR_NO_SYSTEM_RESOURCES, windows.ERROR_WORKING_SET_QUOTA},
	syscall.EACCES:        {windows.WSAEACCES, windows.ERROR_ACCESS_DENIED, windows.ERROR_SHARING_VIOLATION, windows.ERROR_LOCK_VIOLATION}, // a virus scanner causes the last two
	syscall.ENOPROTOOPT:   {windows.WSAENOPROTOOPT},
	syscall.EOPNOTSUPP:    {windows.WSAEOPNOTSUPP},
	syscall.EADDRINUSE:    {windows.WSAEADDRINUSE},
	syscall.EADDRNOTAVAIL: {windows.WSAEADDRNOTAVAIL},
	syscall.ECONNRESET:    {windows.WSAECONNRESET, windows.WSAECONNABORTED},
	syscall.ECONNREFUSED:  {windows.WSAECONNREFUSED},
}

// Is matches the number itself and its native codes.
func Is(err error, number syscall.Errno) bool {
	return errors.Is(err, number) || slices.ContainsFunc(nativeCodes[number], func(code error) bool { return errors.Is(err, code) })
}
