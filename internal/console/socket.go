package console

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

// ErrInUse is returned when another running process owns the management socket.
var ErrInUse = errors.New("another node is running here")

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
	if _, err := os.Lstat(path); err == nil {
		if !platform.IsSocket(path) {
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
	return platform.ListenPrivate(path)
}

// dial connects to the socket at path.
func dial(ctx context.Context, path string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // long enough for a low-priority command on a busy machine
	defer cancel()
	return platform.DialPrivate(ctx, path)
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
