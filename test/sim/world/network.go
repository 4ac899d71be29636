package world

import (
	"context"
	"net"

	"github.com/quorate/quorate/internal/testkit/memnet"
)

// A network is a host's network interface. Every write is added to the checksum of the trace.
type network struct {
	memnet.Host
	story *Story
	host  uint64
}

func (n network) Listen(address string) (net.Listener, error) {
	l, err := n.Host.Listen(address)
	if err != nil {
		return nil, err
	}
	return listener{l, n}, nil
}

func (n network) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Host.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return conn{c, n}, nil
}

type listener struct {
	net.Listener
	n network
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return conn{c, l.n}, nil
}

type conn struct {
	net.Conn
	n network
}

func (c conn) Write(b []byte) (int, error) {
	c.n.story.event('n', c.n.host, uint64(len(b)), checksum(b))
	return c.Conn.Write(b)
}
