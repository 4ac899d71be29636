package transport

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// A Conn is an accepted connection. The handler receives it as a net.Conn. Once the client has
// logged in, the handler calls Established through an interface that the handler's package
// declares.
type Conn struct {
	net.Conn
	server       *Server
	raw          *rawConn        // connection underneath TLS; nil without TLS
	plain        syscall.RawConn // the socket of a TCP connection without TLS; otherwise nil
	acceptedAt   time.Time
	halfOpenElem *list.Element // element in the list of half-open connections; guarded by server.mu
	loginTimer   *time.Timer   // closes the connection if it is not established in time
	ctx          context.Context
	cancel       context.CancelFunc // cancels ctx, because the handler may be blocked on something other than the socket
	rejectReason string             // written before rejected is set
	rejected     atomic.Bool
	lingers      atomic.Bool // see Linger

	dismisser atomic.Pointer[duplex.Dismisser] // nil before the login

	proxy  net.Conn                    // socket of a trusted proxy whose PROXY header is still unread; otherwise nil
	client atomic.Pointer[net.TCPAddr] // address from the PROXY header; nil if the peer is the client
}

// errRejected is returned by I/O on a connection that was evicted to make room for a new
// connection.
var errRejected = errors.New("connection rejected: the connection limit is reached")

// Read reads from the peer.
func (c *Conn) Read(b []byte) (int, error) {
	if c.rejected.Load() {
		return 0, errRejected
	}
	return c.Conn.Read(b)
}

// Write writes to the peer.
func (c *Conn) Write(b []byte) (int, error) {
	if c.rejected.Load() {
		return 0, errRejected
	}
	return c.Conn.Write(b)
}

// TryWrite writes as much of b as the socket accepts without blocking, and returns that number of bytes.
// It writes nothing on a connection with TLS.
func (c *Conn) TryWrite(b []byte) int {
	if c.plain == nil || c.rejected.Load() {
		return 0
	}
	return platform.TryWrite(c.plain, b)
}

// Close closes the connection. It does nothing on a rejected connection, which the server closes
// after sending the rejection.
func (c *Conn) Close() error {
	if c.rejected.Load() {
		return nil
	}
	if c.lingers.Load() {
		return c.SetDeadline(time.Unix(1, 0))
	}
	return c.closeWithAlert()
}

// CloseWrite shuts down the sending side. The peer receives the last frame and then end of file,
// and reading remains possible. If the underlying connection does not support half-close, it is
// closed completely.
func (c *Conn) CloseWrite() error {
	if c.rejected.Load() {
		return errRejected
	}
	return closeWrite(c.Conn)
}

// Established records that the client has logged in. It cancels the login deadline, and the
// connection stops counting as half-open.
func (c *Conn) Established() {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeHalfOpenLocked(c)
}

// Negotiated records that the client has completed a handshake after which its protocol allows it
// to delay the login. It cancels the login deadline. The connection stays half-open, so it can
// still be evicted when a limit is reached.
func (c *Conn) Negotiated() {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.halfOpenElem != nil {
		c.loginTimer.Stop()
	}
}

// Refused logs why the client was not served. The log output is rate-limited.
func (c *Conn) Refused(reason error) {
	c.server.refused.add("Could not accept connection: "+reason.Error(), "remote", c.RemoteAddr())
}

// Fault logs that the connection ended because of a client error. The log output is limited to two
// lines in the first minute and one line per minute after that.
func (c *Conn) Fault(err error) {
	if !c.rejected.Load() {
		c.server.faults.add("Connection closed: "+err.Error(), "remote", c.RemoteAddr())
	}
}

// removeHalfOpenLocked removes c from the half-open connections and stops its login timer.
func (s *Server) removeHalfOpenLocked(c *Conn) {
	if c.halfOpenElem != nil {
		s.mu.halfOpen.Remove(c.halfOpenElem)
		c.halfOpenElem = nil
		c.loginTimer.Stop()
	}
}

// oldestLocked returns the oldest half-open connection, or nil if there is none.
func (s *Server) oldestLocked() *Conn {
	if e := s.mu.halfOpen.Front(); e != nil {
		return e.Value.(*Conn)
	}
	return nil
}

// start runs the handler on an accepted connection, or rejects the connection if a limit is
// reached.
func (s *Server) start(nc net.Conn) {
	s.setSocketOptions(nc)
	c := &Conn{Conn: nc, server: s, acceptedAt: time.Now()}
	c.expectProxy()
	if c.proxy == nil && !c.checkAddress() { // before the limits, so that a refused client evicts no other
		nc.Close()
		return
	}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.wrapTLS()
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		c.plain, _ = tcp.SyscallConn() // after an error, Write reports the cause
	}
	full, ok := s.admit(c)
	if !ok {
		c.cancel()
		nc.Close()
		return
	}
	if full != "" {
		s.refused.add("Could not accept connection: "+full, "remote", c.RemoteAddr())
	}
	go func() {
		defer s.handlers.Done()
		if !c.rejected.Load() {
			s.handle(c)
		}
		if c.rejected.Load() {
			c.sendRejection()
		}
	}()
}

// handle runs the handler for c, and then closes and unregisters c.
func (s *Server) handle(c *Conn) {
	defer s.release(c)
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("Connection closed: its handler panicked", "remote", c.RemoteAddr(), "panic", p, "stack", string(debug.Stack()))
		}
	}()
	if c.readProxy() && c.handshake() {
		s.cfg.Handler(c.ctx, c)
	}
}

// admit registers c. If a limit is reached, admit returns a description of the limit and rejects
// the oldest half-open connection, or c itself if there is none. ok is false if the server is
// shutting down.
func (s *Server) admit(c *Conn) (full string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.draining || s.mu.closed {
		return "", false
	}
	s.handlers.Add(1)
	full, oldest := s.limitReachedLocked()
	if full != "" {
		if oldest == nil {
			s.room.rejectLocked(c, full)
			return full, true
		}
		s.room.rejectLocked(oldest, full)
	}
	s.mu.conns[c] = struct{}{}
	s.room.open++
	s.room.reclaimLocked()
	c.halfOpenElem = s.mu.halfOpen.PushBack(c)
	c.loginTimer = time.AfterFunc(s.cfg.LoginTimeout, func() { s.loginTimedOut(c) })
	return full, true
}

// limitReachedLocked describes the limit that prevents another connection, or returns "" if there
// is none. It also returns the connection to evict.
func (s *Server) limitReachedLocked() (limit string, oldest *Conn) {
	switch r := s.room; {
	case s.cfg.MaxConnections > 0 && len(s.mu.conns) >= s.cfg.MaxConnections:
		return fmt.Sprintf("connector %s allows at most %d connections at a time (maximumConnections)", s.cfg.Name, s.cfg.MaxConnections), s.oldestLocked()
	case r.limit > 0 && r.open >= r.limit:
		return r.fullMessage, r.oldestLocked()
	case s.mu.halfOpen.Len() >= s.cfg.MaxHalfOpen:
		return fmt.Sprintf("connector %s allows at most %d pending logins at a time", s.cfg.Name, s.cfg.MaxHalfOpen), s.oldestLocked()
	}
	return "", nil
}

// loginTimedOut closes a connection that is still half-open at its deadline.
func (s *Server) loginTimedOut(c *Conn) {
	s.mu.Lock()
	late := c.halfOpenElem != nil
	s.removeHalfOpenLocked(c)
	s.mu.Unlock()
	if late {
		s.log.Debug("Connection closed: login timed out", "remote", c.RemoteAddr(), "after", s.cfg.LoginTimeout)
		_ = c.closeWithAlert()
		c.cancel()
	}
}

// release closes c and unregisters it.
func (s *Server) release(c *Conn) {
	c.cancel()
	_ = c.Close()
	s.mu.Lock()
	s.releaseLocked(c)
	lingers := c.lingers.Load() && !c.rejected.Load()
	if lingers {
		s.room.lingering[c] = struct{}{}
		if s.mu.draining || s.mu.closed {
			c.closeSocket()
		}
	}
	s.mu.Unlock()
	if lingers {
		c.linger()
	}
}

func (s *Server) releaseLocked(c *Conn) {
	s.removeHalfOpenLocked(c)
	if _, ok := s.mu.conns[c]; ok {
		delete(s.mu.conns, c)
		s.room.open--
	}
}

// setSocketOptions applies the configured socket options. It ignores errors, because the connection
// works without the options.
func (s *Server) setSocketOptions(nc net.Conn) {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return
	}
	if s.cfg.Delay {
		_ = tcp.SetNoDelay(false)
	}
	if s.cfg.ReceiveBuffer > 0 {
		_ = tcp.SetReadBuffer(s.cfg.ReceiveBuffer)
	}
	if s.cfg.SendBuffer > 0 {
		_ = tcp.SetWriteBuffer(s.cfg.SendBuffer)
	}
}
