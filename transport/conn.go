package transport

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// A Conn is an accepted connection. The handler gets it as its net.Conn and
// calls Established, through an interface of its own, once it knows its peer.
type Conn struct {
	net.Conn
	server       *Server
	raw          *rawConn // TLS; nil if there is none
	acceptedAt   time.Time
	halfOpenElem *list.Element // its place among the half-open; guarded by server.mu
	loginTimer   *time.Timer   // closes it when it does not become established
	ctx          context.Context
	cancel       context.CancelFunc // ends ctx: the handler may wait for something else than the peer
	rejectReason string             // it is turned away; set before away
	rejected     atomic.Bool

	proxy  net.Conn                    // the socket, until the PROXY header of a trusted proxy is read from it
	client atomic.Pointer[net.TCPAddr] // from that header; nil: the peer is the client
}

// errAway ends the conversation of a connection whose place somebody else got.
var errRejected = errors.New("the connection is turned away: there is no room for it")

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

// Close closes the connection. One that is turned away is closed by its server,
// which has a last word for it.
func (c *Conn) Close() error {
	if c.rejected.Load() {
		return nil
	}
	return c.closeWithAlert()
}

// CloseWrite ends what is sent, so that the peer sees the last frame and then
// the end, and can still be listened to. Layers without it are closed whole.
func (c *Conn) CloseWrite() error {
	if c.rejected.Load() {
		return errRejected
	}
	return closeWrite(c.Conn)
}

// Established says that the peer has logged in: the deadline for it is off,
// and the connection is not counted as half-open any more.
func (c *Conn) Established() {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeHalfOpenLocked(c)
}

// Negotiated says that the peer has completed a handshake after which its protocol lets it delay the
// login. The deadline is off. The connection stays half-open, so it still yields its place to a new one
// when a limit is reached.
func (c *Conn) Negotiated() {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.halfOpenElem != nil {
		c.loginTimer.Stop()
	}
}

// Refused logs why the peer was not served. However many there are, the lines are few.
func (c *Conn) Refused(reason error) {
	c.server.refused.add("Could not accept connection: "+reason.Error(), "remote", c.RemoteAddr())
}

// Fault logs that the conversation ended because of what the peer did. Of many such lines in a
// minute there are two.
func (c *Conn) Fault(err error) {
	if !c.rejected.Load() {
		c.server.faults.add("Connection closed: "+err.Error(), "remote", c.RemoteAddr())
	}
}

// settleLocked takes c from the half-open ones.
func (s *Server) removeHalfOpenLocked(c *Conn) {
	if c.halfOpenElem != nil {
		s.mu.halfOpen.Remove(c.halfOpenElem)
		c.halfOpenElem = nil
		c.loginTimer.Stop()
	}
}

// oldestLocked returns the connection that has been half-open for longest, nil
// if there is none.
func (s *Server) oldestLocked() *Conn {
	if e := s.mu.halfOpen.Front(); e != nil {
		return e.Value.(*Conn)
	}
	return nil
}

// start runs the handler on an accepted connection, if there is room for it.
func (s *Server) start(nc net.Conn) {
	s.setSocketOptions(nc)
	c := &Conn{Conn: nc, server: s, acceptedAt: time.Now()}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.expectProxy()
	c.wrapTLS()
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

// handle holds the conversation of c, closes it and counts it out.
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

// admit gives c a place. Where a limit leaves none, which it returns, the
// connection that has been half-open for longest is turned away, or c if there is
// no such connection. ok is false when the server ends.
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
	c.halfOpenElem = s.mu.halfOpen.PushBack(c)
	c.loginTimer = time.AfterFunc(s.cfg.LoginTimeout, func() { s.loginTimedOut(c) })
	return full, true
}

// fullLocked returns which limit leaves no place for one more connection, ""
// if none does, and who would make room.
func (s *Server) limitReachedLocked() (limit string, oldest *Conn) {
	switch r := s.room; {
	case s.cfg.MaxConnections > 0 && len(s.mu.conns) >= s.cfg.MaxConnections:
		return fmt.Sprintf("connector %s serves at most %d connections at a time (maximumConnections)", s.cfg.Name, s.cfg.MaxConnections), s.oldestLocked()
	case r.limit > 0 && r.open >= r.limit:
		return r.fullMessage, r.oldestLocked()
	case s.mu.halfOpen.Len() >= s.cfg.MaxHalfOpen:
		return fmt.Sprintf("connector %s waits for at most %d logins at a time", s.cfg.Name, s.cfg.MaxHalfOpen), s.oldestLocked()
	}
	return "", nil
}

// tooSlow closes a connection that is still half-open at its deadline.
func (s *Server) loginTimedOut(c *Conn) {
	s.mu.Lock()
	late := c.halfOpenElem != nil
	s.removeHalfOpenLocked(c)
	s.mu.Unlock()
	if late {
		s.log.Debug("Connection closed: no login", "remote", c.RemoteAddr(), "after", s.cfg.LoginTimeout)
		_ = c.closeWithAlert()
		c.cancel()
	}
}

// forget closes c and counts it out.
func (s *Server) release(c *Conn) {
	c.cancel()
	_ = c.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseLocked(c)
}

func (s *Server) releaseLocked(c *Conn) {
	s.removeHalfOpenLocked(c)
	if _, ok := s.mu.conns[c]; ok {
		delete(s.mu.conns, c)
		s.room.open--
	}
}

// tune sets the socket options. One that the system refuses is not worth the
// connection.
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
