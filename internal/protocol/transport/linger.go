package transport

import (
	"io"
	"time"
)

// lingerTimeout limits the time for a client to close its socket; see Conn.Linger.
const lingerTimeout = 5 * time.Second

// Linger lets the client close the socket first. Close then only interrupts the handler's reads and writes. When the
// handler has returned, the server discards the input until the client closes, for at most lingerTimeout. In that time the
// socket counts as no connection. The server closes it as soon as it stops, or needs the file descriptor for another client.
func (c *Conn) Linger() { c.lingers.Store(true) }

// linger closes the socket of an unregistered connection after the client has closed it.
func (c *Conn) linger() {
	defer c.closeSocket()
	s, socket := c.server, c.Conn
	if c.raw != nil {
		socket = c.raw.Conn // an interrupted TLS connection cannot be used again
	}
	if socket.SetReadDeadline(time.Now().Add(lingerTimeout)) == nil {
		_, _ = io.Copy(io.Discard, socket) // every error ends the wait
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.room.lingering, c)
}

// closeLingeringLocked closes the lingering sockets of a server that stops.
func (s *Server) closeLingeringLocked() {
	for c := range s.room.lingering {
		if c.server == s {
			c.closeSocket()
		}
	}
}

// reclaimLocked closes lingering sockets until they fit into the limit beside the open connections.
func (r *ConnLimit) reclaimLocked() {
	for c := range r.lingering {
		if r.limit == 0 || r.open+len(r.lingering) <= r.limit {
			return
		}
		delete(r.lingering, c)
		c.closeSocket()
	}
}
