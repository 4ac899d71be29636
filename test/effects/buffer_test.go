package effects

import (
	"fmt"
	"net"
	"syscall"
)

// buffer checks the size of the kernel's send buffer at the broker's end of a connection. The
// broker runs in this process, so the test can inspect its socket.
func (r *run) buffer(c *call) error {
	port := r.clients[c.arg(0)].socket.LocalAddr().(*net.TCPAddr).Port
	want := c.options.number("bytes", 0)
	for fd := range 1 << 14 {
		peer, _ := syscall.Getpeername(fd) // nil if fd is not a connected socket
		if v4, ok := peer.(*syscall.SockaddrInet4); !ok || v4.Port != port {
			continue
		}
		if got, _ := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_SNDBUF); got == want || got == 2*want { // Linux doubles the size
			return nil
		}
	}
	return fmt.Errorf("the broker's socket has no buffer of %d bytes", want)
}
