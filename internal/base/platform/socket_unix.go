//go:build unix

package platform

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

func setOption(c syscall.RawConn, level, option, value int) error {
	return control(c, func(fd uintptr) error { return unix.SetsockoptInt(int(fd), level, option, value) })
}

// LimitUnsent advises the kernel to accept a write only while a socket has fewer than size unsent
// bytes. Unlike a fixed send buffer, this lets the kernel fit the data in flight to the round trip.
func LimitUnsent(c syscall.RawConn, size int) {
	_ = setOption(c, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, size) // only advice
}

// TryWrite writes as much of b as a socket accepts without blocking, and returns the number of
// bytes written. It ignores deadlines. After an error it returns 0, and the next ordinary write fails.
func TryWrite(c syscall.RawConn, b []byte) (written int) {
	_ = c.Control(func(fd uintptr) { // a closed socket accepts nothing
		if n, err := unix.Write(int(fd), b); err == nil {
			written = n
		}
	})
	return written
}

// TryBind returns the error that listening on addr would produce. It binds the port without
// listening, so no client can connect during the check.
func TryBind(addr *net.TCPAddr) error {
	var at unix.Sockaddr
	family := unix.AF_INET6
	if v4 := addr.IP.To4(); v4 != nil && !v4.IsUnspecified() {
		family, at = unix.AF_INET, &unix.SockaddrInet4{Port: addr.Port, Addr: [4]byte(v4)}
	} else {
		v6 := &unix.SockaddrInet6{Port: addr.Port}
		if !addr.IP.IsUnspecified() {
			copy(v6.Addr[:], addr.IP.To16())
		}
		at = v6
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if errors.Is(err, unix.EAFNOSUPPORT) && addr.IP.IsUnspecified() { // a machine without IPv6
		at = &unix.SockaddrInet4{Port: addr.Port}
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	}
	if err != nil {
		return nil // the error is not about the port
	}
	defer unix.Close(fd)
	unix.CloseOnExec(fd)
	// Set the same option as the real listener, so that connections in TIME_WAIT do not block the
	// bind.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	if family == unix.AF_INET6 && addr.IP.IsUnspecified() {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0)
	}
	return unix.Bind(fd, at)
}
