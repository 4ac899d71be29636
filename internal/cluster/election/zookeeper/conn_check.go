package zookeeper

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"
)

// errNotZooKeeper means that a different kind of server responded, such as a web server or a port
// that expects TLS.
var errNotZooKeeper = errors.New("this is not a ZooKeeper server")

// maxResponseSize limits the memory that the client library allocates for one response. By default,
// ZooKeeper sends at most 1 MB.
const maxResponseSize = 16 << 20

// A checkedConn verifies that the peer is a ZooKeeper server before the client library reads
// anything. It also records the time of the last contact.
//
// The library trusts the first four bytes as the length of a response, so the text "HTTP" makes it
// allocate 1.2 GB. It would also wait indefinitely for the rest. A connect response has this
// layout:
//
//	length  version  timeout  session  length  password  read-only
//	4       4, zero  4        8        4       16        1, newer servers
type checkedConn struct {
	net.Conn
	contact *lastContact
	limit   time.Duration // timeout for the connect response
	failed  func(error)   // called if no valid connect response arrives

	requested bool // the connect request has been written
	verified  bool
	first     []byte // part of the connect response that the library has not read yet
}

const (
	minConnectResponse = 4 + 4 + 8 + 4
	maxConnectResponse = 1024
)

// Write implements net.Conn. It clears the last seen transaction ID in the connect request, which
// the library writes in one call:
//
//	length  version  transaction  ...
//	4       4        8
//
// A server that has lost its data disconnects a client that has seen later transactions, which looks
// like an outage. Without the ID, the server reports that the session has expired.
func (c *checkedConn) Write(b []byte) (int, error) {
	if !c.requested && len(b) >= 16 {
		c.requested, b = true, slices.Clone(b)
		clear(b[8:16])
	}
	return c.Conn.Write(b)
}

// Read implements net.Conn.
func (c *checkedConn) Read(b []byte) (int, error) {
	if !c.verified {
		if err := c.readConnectResponse(); err != nil {
			c.failed(err)
			return 0, err
		}
		c.verified = true
		c.contact.touch()
	}
	if len(c.first) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.contact.touch()
	}
	return n, err
}

// readConnectResponse reads and validates the server's first response.
func (c *checkedConn) readConnectResponse() error {
	if err := c.SetReadDeadline(time.Now().Add(c.limit)); err != nil {
		return err
	}
	var size [4]byte
	if _, err := io.ReadFull(c.Conn, size[:]); err != nil {
		return c.explainReadError(err)
	}
	n := binary.BigEndian.Uint32(size[:])
	if n < minConnectResponse || n > maxConnectResponse {
		return errNotZooKeeper
	}
	answer := make([]byte, n)
	if _, err := io.ReadFull(c.Conn, answer); err != nil {
		return c.explainReadError(err)
	}
	version, password := binary.BigEndian.Uint32(answer), binary.BigEndian.Uint32(answer[minConnectResponse-4:])
	if version != 0 || password > n-minConnectResponse {
		return errNotZooKeeper
	}
	c.first = append(size[:], answer...)
	return nil
}

// explainReadError turns an error from reading the connect response into a message for the
// operator.
func (c *checkedConn) explainReadError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("the server accepted the connection but sent no response within %v", c.limit)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the server closed the connection without a response: it has no quorum, or too many clients; if the port requires TLS, set zkSecure")
	}
	return explainAlert(err)
}
