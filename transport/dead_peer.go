package transport

import (
	"net"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/platform"
)

// The kernel's probes find a peer that vanished, as in a power cut, only while
// nothing is under way to it. What was sent before keeps it trying for a quarter
// of an hour, and all that time the peer would hold its messages, and a queue of
// which it is the exclusive consumer. TCP_USER_TIMEOUT would mend that, but it
// also ends clients that live and do not read for a while.

// watch closes the connections of peers that vanished, until the server ends.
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
			s.log.Info("Connection closed: its peer has vanished", "remote", c.RemoteAddr(), "after", s.cfg.KeepAlive)
			_ = tcp.SetLinger(0) // nobody is there to take what is left
			_ = tcp.Close()
		}
	}
}

// tcp gives the connection below the layers, nil if it is not TCP.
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

// vanished reports whether a peer has left repeated packets without an answer
// for so long. One that lives answers even while it takes nothing in.
func peerIsDead(c syscall.Conn, timeout time.Duration) bool {
	raw, err := c.SyscallConn()
	return err == nil && platform.Unresponsive(raw, timeout)
}
