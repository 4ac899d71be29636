package link

import (
	"crypto/tls"
	"fmt"
	"net"
)

// maxHandshakeBytes limits how much a peer may send during the TLS handshake. It fits a long
// certificate chain and bounds the memory used by many concurrent handshakes.
const maxHandshakeBytes = 32 << 10

var errHandshakeTooLong = fmt.Errorf("the peer sent more than %d bytes before authenticating", maxHandshakeBytes)

// A conn is a connection between two nodes.
type conn struct {
	net.Conn // TLS on top of socket, or socket itself before the TLS handshake
	socket   *socket
	mode     mode   // empty before the TLS handshake
	nonces   []byte // the result of exchange
}

// plainConn returns a connection on which TLS has not begun.
func plainConn(raw net.Conn) *conn {
	s := &socket{Conn: raw, left: -1}
	return &conn{Conn: s, socket: s}
}

// Close closes the connection without a TLS close alert, which would wait for a peer that does not read.
func (c *conn) Close() error { return c.socket.Close() }

// state returns the state of the TLS connection, which must exist.
func (c *conn) state() tls.ConnectionState { return c.Conn.(*tls.Conn).ConnectionState() }

// seal encrypts frames and appends the result to records, which the caller must write to the raw
// connection. The caller thus chooses whether to block, and needs one system call for many records.
// Nothing may read from c at the same time, because TLS also writes while it reads.
func (c *conn) seal(records, frames []byte) ([]byte, error) {
	c.socket.holding, c.socket.held = true, records
	_, err := c.Write(frames)
	records, c.socket.holding, c.socket.held = c.socket.held, false, nil
	return records, err
}

// A socket lies between TLS and the raw connection.
type socket struct {
	net.Conn
	first   []byte // bytes already read from the connection
	left    int    // bytes that the peer may still send before it is authenticated; -1 means unlimited
	holding bool   // Write appends to held; see conn.seal
	held    []byte
}

// Read implements net.Conn.
func (s *socket) Read(b []byte) (int, error) {
	if len(s.first) > 0 {
		n := copy(b, s.first)
		s.first = s.first[n:]
		return n, nil
	}
	if s.left < 0 {
		return s.Conn.Read(b)
	}
	if s.left == 0 {
		return 0, errHandshakeTooLong
	}
	n, err := s.Conn.Read(b[:min(len(b), s.left)])
	s.left -= n
	return n, err
}

// Write implements net.Conn.
func (s *socket) Write(b []byte) (int, error) {
	if s.holding {
		s.held = append(s.held, b...)
		return len(b), nil
	}
	return s.Conn.Write(b)
}
