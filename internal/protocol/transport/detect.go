package transport

import (
	"context"
	"fmt"
	"net"
	"time"
)

// A Dialect is one of the protocols that share a port.
type Dialect struct {
	// Begins reports whether first is the start of a connection in this protocol. sure is false if
	// more bytes are needed to decide.
	Begins  func(first []byte) (speaks, sure bool)
	Handler Handler
}

// maxDetectBytes is the maximum number of bytes read to detect a client's protocol.
const maxDetectBytes = 64

// Detect returns a handler that identifies the protocol from a client's first bytes. It passes the
// connection, including those bytes, to the handler of the matching Dialect. If no protocol
// matches, or the client sends too little within timeout, the connection is closed without a
// response.
func Detect(timeout time.Duration, dialects ...Dialect) Handler {
	return func(ctx context.Context, conn net.Conn) {
		c := conn.(*Conn)
		d, first, err := detect(c, timeout, dialects)
		switch {
		case err == nil:
			d.Handler(ctx, &detectedConn{Conn: c, first: first})
		case len(first) > 0: // a client that sends nothing is only probing the port
			c.Refused(err)
		}
	}
}

func detect(conn net.Conn, timeout time.Duration, dialects []Dialect) (d *Dialect, first []byte, err error) {
	if timeout > 0 { // otherwise only the login deadline applies
		if err := conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			return nil, nil, err
		}
	}
	first = make([]byte, 0, maxDetectBytes)
	for len(first) < cap(first) {
		n, err := conn.Read(first[len(first):cap(first)])
		first = first[:len(first)+n]
		open := false
		for i := range dialects {
			speaks, sure := dialects[i].Begins(first)
			if speaks && sure {
				return &dialects[i], first, conn.SetReadDeadline(time.Time{})
			}
			open = open || !sure
		}
		switch {
		case err != nil:
			return nil, first, fmt.Errorf("cannot detect the protocol after %d bytes: %w", len(first), err)
		case !open:
			return nil, first, fmt.Errorf("no protocol on this port starts with %q", first)
		}
	}
	return nil, first, fmt.Errorf("cannot detect the protocol after %d bytes: %q", len(first), first)
}

// detectedConn is a connection whose first bytes were consumed by protocol detection.
type detectedConn struct {
	*Conn
	first []byte
}

// Read returns the bytes consumed by protocol detection, and then reads from the connection.
func (c *detectedConn) Read(b []byte) (int, error) {
	if len(c.first) == 0 || c.rejected.Load() {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}
