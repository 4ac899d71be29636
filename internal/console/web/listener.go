package web

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// A connQueue is a net.Listener that passes already accepted connections to an http.Server.
type connQueue struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Accept returns the next connection.
func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

// Close unblocks Accept.
func (q *connQueue) Close() error {
	q.once.Do(func() { close(q.closed) })
	return nil
}

// Addr implements net.Listener.
func (q *connQueue) Addr() net.Addr { return &net.TCPAddr{} }

// A servedConn is a connection that signals when the http.Server closes it.
type servedConn struct {
	net.Conn
	accepted net.Conn // the transport's connection, which Conn may wrap
	closed   chan struct{}
	once     sync.Once
	state    atomic.Int32

	serving atomic.Bool  // the header of a request has been read, and the response is incomplete
	ahead   bytes.Buffer // the bytes that followed a running request
}

// maxReadAhead limits servedConn.ahead.
const maxReadAhead = 64 << 10

// Read implements net.Conn. During a request, package net/http watches for a disconnect by reading one byte. It would stop
// watching if that byte arrived, so Read holds the data back until the connection ends or the server interrupts the read.
func (c *servedConn) Read(p []byte) (int, error) {
	if len(p) == 1 && c.serving.Load() {
		if _, err := io.CopyN(&c.ahead, c.Conn, int64(maxReadAhead-c.ahead.Len())); err != nil {
			return 0, err
		}
	}
	if c.ahead.Len() > 0 {
		return c.ahead.Read(p)
	}
	return c.Conn.Read(p)
}

func noteState(c net.Conn, state http.ConnState) {
	c.(*servedConn).serving.Store(state == http.StateActive)
}

// The states of a servedConn.
const (
	beforeLogin = iota
	counted     // included in Server.established
	ended
)

// Close closes the connection.
func (c *servedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() { close(c.closed) })
	return err
}

type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// announceKeys adds the cluster's keys to a response for another site.
func (s *Server) announceKeys(h http.Header, r *http.Request) {
	if c, ok := r.Context().Value(connKey{}).(*servedConn); ok && s.cfg.Sites != nil {
		s.cfg.Sites.Announce(h, c.Conn)
	}
}

// establish marks the request's connection as authenticated and notifies the transport. It returns
// false if the connection would use a slot that is reserved for health checks.
func (s *Server) establish(ctx context.Context) bool {
	c, _ := ctx.Value(connKey{}).(*servedConn)
	if c == nil || c.state.Load() != beforeLogin {
		return true
	}
	n := s.established.Add(1)
	if full := s.cfg.MaxConnections > 0 && n > int64(s.cfg.MaxConnections); full || !c.state.CompareAndSwap(beforeLogin, counted) {
		s.established.Add(-1)
		return false
	}
	if port, ok := c.accepted.(interface{ Established() }); ok {
		port.Established()
	}
	return true
}
