package node

import (
	"net"
	"time"
)

// localPipe returns the two ends of the relay stream between a node's edge and its own master. The
// stream has no limit on silence, because neither end can be lost without the other. A pause of the
// process would otherwise close all client connections.
func localPipe() (near, far net.Conn) {
	near, far = net.Pipe()
	return untimedConn{near}, untimedConn{far}
}

// An untimedConn is a connection whose reads do not time out.
type untimedConn struct{ net.Conn }

// SetReadDeadline ignores a deadline in the future. A deadline in the past still interrupts a read.
func (c untimedConn) SetReadDeadline(t time.Time) error {
	if time.Until(t) > 0 {
		t = time.Time{}
	}
	return c.Conn.SetReadDeadline(t)
}
