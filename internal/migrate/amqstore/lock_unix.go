//go:build unix

package amqstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// locked reports whether another process holds a lock on a file. It checks for fcntl locks, which
// are the kind that Java uses.
func locked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
