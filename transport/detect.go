package transport

import (
	"context"
	"fmt"
	"net"
	"time"
)

// A Dialect is one of several protocols that clients of a port may speak.
type Dialect struct {
	// Begins reports whether a client that sends these bytes first speaks the protocol.
	// sure is false while they are too few to tell.
	Begins  func(first []byte) (speaks, sure bool)
	Handler Handler
}

// mostUndetected is how many bytes are read of a client whose protocol is not known.
const maxDetectBytes = 64

// Detect returns a handler that finds out by a client's first bytes which dialect it
// speaks, and leaves the connection to that handler, with these bytes. The connection of a
// client that speaks none, or has not said enough within patience, is closed without a
// word.
func Detect(timeout time.Duration, dialects ...Dialect) Handler {
	return func(ctx context.Context, conn net.Conn) {
		c := conn.(*Conn)
		d, first, err := detect(c, timeout, dialects)
		switch {
		case err == nil:
			d.Handler(ctx, &detectedConn{Conn: c, first: first})
		case len(first) > 0: // others only look whether the port is open
			c.Refused(err)
		}
	}
}

func detect(conn net.Conn, timeout time.Duration, dialects []Dialect) (d *Dialect, first []byte, err error) {
	if timeout > 0 { // else until the login has to be over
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
			return nil, first, fmt.Errorf("its protocol is not known after %d bytes: %w", len(first), err)
		case !open:
			return nil, first, fmt.Errorf("no protocol of this port begins with %q", first)
		}
	}
	return nil, first, fmt.Errorf("its protocol is not known after %d bytes: %q", len(first), first)
}

// detected is a connection whose first bytes were read already.
type detectedConn struct {
	*Conn
	first []byte
}

// Read returns these bytes before what follows.
func (c *detectedConn) Read(b []byte) (int, error) {
	if len(c.first) == 0 || c.rejected.Load() {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}
