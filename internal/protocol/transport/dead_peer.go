package transport

import (
	"net"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

// TCP keepalive detects a dead peer, for example after a power failure, only while no data is in
// flight. With unacknowledged data, the kernel retransmits for about 15 minutes. During that time
// the dead client would hold its messages, and block any queue of which it is the exclusive
// consumer. TCP_USER_TIMEOUT would solve this, but it also disconnects live clients that stop
// reading for a while. The server therefore checks for dead peers itself.

// closeDeadPeers periodically closes the connections of dead peers until the server is closed.
func (s *Server) closeDeadPeers() {
	tick := time.NewTicker(max(s.cfg.KeepAlive/4, 100*time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
		s.mu.Lock()
		conns := make([]*Conn, 0, len(s.mu.conns))
		for c := range s.mu.conns {
			conns = append(conns, c)
		}
		s.mu.Unlock()
		for _, c := range conns {
			tcp := c.tcp()
			if tcp == nil || !peerIsDead(tcp, s.cfg.KeepAlive) {
				continue
			}
			s.log.Info("Connection closed: the peer does not respond", "remote", c.RemoteAddr(), "after", s.cfg.KeepAlive)
			_ = tcp.SetLinger(0) // discard the unsent data
			_ = tcp.Close()
		}
	}
}

// PeerClosed reports whether the peer has closed or reset the connection, even if input is still unread.
// It also reports a connection that the server has closed.
func (c *Conn) PeerClosed() bool {
	tcp := c.tcp()
	if tcp == nil {
		return false
	}
	raw, err := tcp.SyscallConn()
	return err == nil && platform.PeerClosed(raw)
}

// tcp returns the underlying TCP connection, or nil if there is none.
func (c *Conn) tcp() *net.TCPConn {
	inner := c.Conn
	for {
		layer, ok := inner.(interface{ NetConn() net.Conn })
		if !ok {
			tcp, _ := inner.(*net.TCPConn)
			return tcp
		}
		inner = layer.NetConn()
	}
}

// peerIsDead reports whether a peer has left retransmitted packets unacknowledged for timeout. A
// live peer acknowledges packets even while its application does not read.
func peerIsDead(c syscall.Conn, timeout time.Duration) bool {
	raw, err := c.SyscallConn()
	return err == nil && platform.Unresponsive(raw, timeout)
}
