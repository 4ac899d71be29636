package link

import (
	"context"
	"net"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/base/timing"
)

// TCP is the Network that uses real sockets.
type TCP struct{}

// The kernel closes a link connection if the peer accepts no data for userTimeout. It holds at most
// maxUnsent bytes that it has not sent, so that little data can queue ahead of an urgent frame.
const (
	userTimeout = 3 * time.Second
	maxUnsent   = 256 << 10
)

// Listen listens on a TCP address.
func (TCP) Listen(addr string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAlive: time.Second, Control: control}
	return lc.Listen(context.Background(), "tcp", addr)
}

// peers is the shared dialer. It caches the resolved addresses of the other nodes.
var peers = tcp.Dialer{Timeout: time.Second, KeepAlive: time.Second, Control: control}

// Dial connects to a TCP address. It has its own timeout.
func (TCP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return peers.DialContext(ctx, "tcp", addr)
}

// control sets the socket options. Accepted sockets inherit them from the listener.
func control(_, _ string, c syscall.RawConn) error {
	platform.LimitUnsent(c, maxUnsent)
	return nil
}

// setUserTimeout sets the TCP user timeout on a link connection. Streams, such as snapshot
// transfers, have no user timeout, because the timeout would also disconnect a live peer that stops
// reading while it flushes a large file to a slow disk. Users of a stream set their own deadlines.
func setUserTimeout(c net.Conn) error {
	s, ok := c.(syscall.Conn)
	if !ok {
		return nil // in-memory network
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	return platform.SetUserTimeout(raw, timing.Timeout(userTimeout))
}
