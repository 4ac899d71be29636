package console

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/quorate/quorate/internal/platform"
)

// ErrInUse is returned when another running process owns the management socket.
var ErrInUse = errors.New("another node is running here")

// maxSocketPath is the longest path, in bytes, that fits into a socket address on every platform.
const maxSocketPath = 100

// Listen creates the management socket, accessible only to its owner. It replaces a stale socket
// left by a dead process. It returns ErrInUse if another process is listening on the socket.
// Closing the listener removes the socket file.
func Listen(path string) (net.Listener, error) {
	lock, err := lock(path + ".lock")
	if err != nil {
		return nil, err
	}
	ln, err := listen(path)
	if err != nil {
		lock.Close()
		return nil, fmt.Errorf("management socket %s: %w", path, err)
	}
	return &listener{Listener: ln, path: path, lock: lock}, nil
}

// lock takes an exclusive lock, so that only one of two starting processes continues. Without the
// lock, a process that found a stale socket could remove a socket that the other process has just
// created.
func lock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("management socket: %w", err)
	}
	if err := platform.Lock(f); err != nil {
		f.Close()
		if errors.Is(err, platform.ErrLocked) {
			return nil, fmt.Errorf("management socket: %s is locked: %w", path, ErrInUse)
		}
		return nil, fmt.Errorf("management socket: lock %s: %w", path, err)
	}
	return f, nil
}

func listen(path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil {
		if info.Mode()&fs.ModeSocket == 0 {
			return nil, errors.New("the path exists and is not a socket")
		}
		if conn, err := dial(context.Background(), path); err == nil {
			conn.Close()
			return nil, ErrInUse
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if runtime.GOOS == "windows" { // the socket inherits the access control list of its directory
		return listenAt(path)
	}
	return listenPrivately(path)
}

// listenAt creates a socket file, which remains when the listener is closed.
func listenAt(path string) (net.Listener, error) {
	var ln *net.UnixListener
	err := withShortPath(path, func(short string) (err error) {
		ln, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		return err
	})
	if err != nil {
		return nil, err
	}
	ln.SetUnlinkOnClose(false) // the listener would unlink its original name, which may no longer be the socket's path
	return ln, nil
}

// listenPrivately creates the socket in a private directory, restricts its permissions, and then
// renames it to path. Other users therefore never have access to the socket.
func listenPrivately(path string) (net.Listener, error) {
	private, err := os.MkdirTemp(filepath.Dir(path), ".socket-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(private)
	tempPath := filepath.Join(private, "s")
	ln, err := listenAt(tempPath)
	if err != nil {
		return nil, err
	}
	if err = os.Chmod(tempPath, 0o600); err == nil {
		err = os.Rename(tempPath, path)
	}
	if err != nil {
		ln.Close()
		return nil, err
	}
	return ln, nil
}

// dial connects to the socket at path. The path may be longer than a socket address.
func dial(ctx context.Context, path string) (net.Conn, error) {
	var conn net.Conn
	err := withShortPath(path, func(short string) (err error) {
		d := net.Dialer{Timeout: 10 * time.Second} // long enough for a low-priority command on a busy machine
		conn, err = d.DialContext(ctx, "unix", short)
		return err
	})
	return conn, err
}

// withShortPath calls do with a path that fits into a socket's address.
func withShortPath(path string, do func(string) error) error {
	if len(path) <= maxSocketPath {
		return do(path)
	}
	return platform.WithShortPath(path, do)
}

// A listener removes the socket file when it is closed, and then releases the lock.
type listener struct {
	net.Listener
	path string
	lock *os.File
}

// Close implements net.Listener. It may be called twice.
func (l *listener) Close() error {
	err := l.Listener.Close()
	if err == nil {
		os.Remove(l.path)
		l.lock.Close() // keep the lock file: removing it would let two processes lock different files
	}
	return err
}
