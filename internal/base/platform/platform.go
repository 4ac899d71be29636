// Package platform holds the system calls that differ between Linux, macOS and Windows.
//
// The files named unix serve Linux and macOS. A function has its documentation in the
// file for Unix or Linux; the other files describe only what differs.
//
// A flush of an open file needs no function here: os.File.Sync calls fsync on Linux,
// fcntl with F_FULLFSYNC on macOS, and FlushFileBuffers on Windows.
//
// Portable code follows these rules:
//
//   - Close a file before a rename replaces it, and close all files of a directory before renaming it.
//   - Compare an error with an error number by [Is].
//   - Use no file names that differ only in case, or that contain a colon.
package platform

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"syscall"
)

// ErrLocked reports that another open file holds a conflicting lock.
var ErrLocked = errors.New("the file is locked by another process")

// A Peer is the process at the other end of a private socket.
type Peer struct {
	UID int // -1 if the system has no numeric user ids
	PID int // 0 if the process is in another PID namespace
}

// maxSocketPath is the longest path, in bytes, that fits into a socket address on every platform.
const maxSocketPath = 100

// withShortPath calls do with a name for path that fits into a socket address.
func withShortPath(path string, do func(string) error) error {
	if len(path) <= maxSocketPath {
		return do(path)
	}
	return withAlias(path, do)
}

func isUnixSocket(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSocket != 0
}

func dialUnix(ctx context.Context, path string) (conn net.Conn, err error) {
	err = withShortPath(path, func(short string) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", short)
		return err
	})
	return conn, err
}

// tune sets a socket option that no guarantee depends on. It succeeds if the system lacks the
// option, as some emulators and sandboxes do.
func tune(c syscall.RawConn, level, option, value int) error {
	err := setOption(c, level, option, value)
	if Is(err, syscall.ENOPROTOOPT) || Is(err, syscall.EOPNOTSUPP) {
		return nil
	}
	return err
}

func control(c syscall.RawConn, do func(fd uintptr) error) error {
	var err error
	outer := c.Control(func(fd uintptr) { err = do(fd) })
	return errors.Join(outer, err)
}
