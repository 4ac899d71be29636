package zookeeper

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// errStranger means that a server of another kind answers, such as a web server
// or a port that expects TLS.
var errNotZooKeeper = errors.New("this is not a ZooKeeper server")

// maxAnswer bounds what the library allocates for one answer. ZooKeeper itself
// sends 1 MB at most, unless it is configured otherwise.
const maxResponseSize = 16 << 20

// A checked connection makes sure that the other end is a ZooKeeper server
// before the library reads anything, and notes when it was heard.
//
// The library trusts the first four bytes as the length of an answer: the text
// "HTTP" makes it allocate 1.2 GB. It would also wait for ever for the rest.
//
//	length  version  timeout  session  length  password  read-only
//	4       4, zero  4        8        4       16        1, newer servers
type checkedConn struct {
	net.Conn
	contact *lastContact
	limit   time.Duration // for the first answer
	failed  func(error)   // called if that does not come

	verified bool
	first    []byte // what the library has not read yet of the first answer
}

const (
	minConnectResponse = 4 + 4 + 8 + 4
	maxConnectResponse = 1024
)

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

// greet reads the whole first answer.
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

// silence says why there is no first answer.
func (c *checkedConn) explainReadError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("it accepts the connection and sends no answer within %v", c.limit)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("it closes the connection without an answer, as a port for TLS does to those without (zkSecure)")
	}
	return explainAlert(err)
}
