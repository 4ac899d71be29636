package platform

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

func setOption(c syscall.RawConn, level, option, value int) error {
	return control(c, func(fd uintptr) error { return windows.SetsockoptInt(windows.Handle(fd), level, option, value) })
}

// SetUserTimeout sets TCP_MAXRT, in whole seconds.
func SetUserTimeout(c syscall.RawConn, d time.Duration) error {
	return tune(c, windows.IPPROTO_TCP, windows.TCP_MAXRT, int(max(d/time.Second, 1)))
}

// LimitUnsent does nothing, because Windows fits the send buffer to the connection by itself.
func LimitUnsent(syscall.RawConn, int) {}

// TryWrite writes nothing, because Go's sockets on Windows have no non-blocking write.
func TryWrite(syscall.RawConn, []byte) int { return 0 }

// TryBind binds without SO_REUSEADDR, which on Windows would allow a port that is in use.
func TryBind(addr *net.TCPAddr) error {
	family, at := windows.AF_INET, windows.Sockaddr(&windows.SockaddrInet4{Port: addr.Port})
	if v4 := addr.IP.To4(); v4 != nil {
		at = &windows.SockaddrInet4{Port: addr.Port, Addr: [4]byte(v4)}
	} else if addr.IP != nil {
		family, at = windows.AF_INET6, &windows.SockaddrInet6{Port: addr.Port, Addr: [16]byte(addr.IP)}
	}
	fd, err := windows.Socket(family, windows.SOCK_STREAM, 0)
	if err != nil {
		return nil // the error is not about the port
	}
	defer windows.Closesocket(fd)
	return windows.Bind(fd, at)
}
