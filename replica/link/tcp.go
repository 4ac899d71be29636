package link

import (
	"context"
	"net"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/tcp"
)

// TCP is the real Network.
type TCP struct{}

// The kernel gives a link up when the peer takes nothing for userTimeout. Sockets
// hold little that is not sent, so that an urgent frame waits for little.
const (
	userTimeout = 3 * time.Second
	sendBuffer  = 256 << 10
)

// Listen opens a port.
func (TCP) Listen(addr string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAlive: time.Second, Control: control}
	return lc.Listen(context.Background(), "tcp", addr)
}

// peers remembers where the names of other nodes led to.
var peers = tcp.Dialer{Timeout: time.Second, KeepAlive: time.Second, Control: control}

// Dial connects. It gives up by itself.
func (TCP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return peers.DialContext(ctx, "tcp", addr)
}

// control sets what an accepted socket inherits from its listener, too.
func control(_, _ string, c syscall.RawConn) error {
	return platform.SetSendBuffer(c, sendBuffer)
}

// bound sets the limit of a link. A stream has none: the kernel would also give up
// a peer that is there and does not read for a while, as one does that flushes a
// big file to a slow disk. Those who use a stream set its deadlines.
func setUserTimeout(c net.Conn) error {
	s, ok := c.(syscall.Conn)
	if !ok {
		return nil // a network in memory
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	return platform.SetUserTimeout(raw, userTimeout)
}
