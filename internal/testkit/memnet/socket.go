package memnet

import (
	"errors"
	"net"
	"sync/atomic"
	"syscall"
)

// A socket is a connection that closes as a TCP connection does.
type socket struct {
	*conn
	reset atomic.Bool // a write has reached the closed peer
}

// LikeTCP adds the method CloseWrite to a connection of this package. After the peer has closed, the
// first write is discarded, and later writes fail with ECONNRESET. LikeTCP returns any other
// connection unchanged.
func LikeTCP(c net.Conn) net.Conn {
	if own, ok := c.(*conn); ok {
		return &socket{conn: own}
	}
	return c
}

func (s *socket) Write(b []byte) (int, error) {
	n, err := s.conn.Write(b)
	if !errors.Is(err, errReset) {
		return n, err
	}
	if !s.reset.Swap(true) && n == 0 {
		return len(b), nil
	}
	return n, syscall.ECONNRESET
}

// CloseWrite closes the sending side. The peer reads the data in transit and then EOF.
func (s *socket) CloseWrite() error {
	s.out.update(func() { s.out.mu.eof = true })
	return nil
}
