//go:build unix

package platform

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
)

// IsSocket reports whether path is the kind of file that ListenPrivate creates.
func IsSocket(path string) bool { return isUnixSocket(path) }

// ListenPrivate creates a local socket that only this user can open. The path may be longer than
// a socket address. The file remains when the listener is closed.
func ListenPrivate(path string) (net.Listener, error) {
	// The socket stays in a private directory until its own permissions are restricted.
	private, err := os.MkdirTemp(filepath.Dir(path), ".socket-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(private)
	temp := filepath.Join(private, "s")
	var ln *net.UnixListener
	err = withShortPath(temp, func(short string) (err error) {
		ln, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		return err
	})
	if err != nil {
		return nil, err
	}
	ln.SetUnlinkOnClose(false) // the listener would unlink its original name
	if err = os.Chmod(temp, 0o600); err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		ln.Close()
		return nil, err
	}
	return ln, nil
}

// DialPrivate connects to a socket of ListenPrivate. If no process listens, the error is
// fs.ErrNotExist or ECONNREFUSED.
func DialPrivate(ctx context.Context, path string) (net.Conn, error) { return dialUnix(ctx, path) }

// PeerOf asks the kernel for the process at the other end of a private socket.
func PeerOf(conn net.Conn) (Peer, error) {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return Peer{}, errors.New("the connection is not a Unix socket")
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return Peer{}, err
	}
	var peer Peer
	err = control(raw, func(fd uintptr) (err error) {
		peer, err = peerOf(fd)
		return err
	})
	return peer, err
}
