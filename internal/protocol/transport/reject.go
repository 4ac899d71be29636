package transport

import (
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// Time that a rejected client gets to read the rejection. The short timeout applies while many
// clients are being rejected.
const (
	rejectTimeout      = time.Second
	shortRejectTimeout = 50 * time.Millisecond
)

// A ConnLimit is a connection limit shared by several servers, sized to the capacity of their process.
// Create it with NewConnLimit.
type ConnLimit struct {
	limit        int // maximum number of admitted connections
	maxRejecting int // maximum number of rejected connections that are still open
	fullMessage  string

	mu         sync.Mutex // guards the connections of all servers that share the limit
	rejectDone *sync.Cond // uses mu; signaled when rejecting decreases or a server stops
	servers    map[*Server]struct{}
	lingering  map[*Conn]struct{} // see Conn.Linger
	open       int
	rejecting  int
}

// NewConnLimit returns a ConnLimit that admits at most limit connections, where 0 means unlimited. A client
// over the limit is rejected, and full is the reason sent to it. The servers stop accepting while
// maxRejecting rejections are in progress. The process therefore needs maxRejecting file
// descriptors, plus one per server, in addition to limit.
func NewConnLimit(limit, maxRejecting int, full string) *ConnLimit {
	r := &ConnLimit{limit: limit, maxRejecting: max(maxRejecting, 1), fullMessage: full, servers: make(map[*Server]struct{}), lingering: make(map[*Conn]struct{})}
	r.rejectDone = sync.NewCond(&r.mu)
	return r
}

// oldestLocked returns the oldest half-open connection of all servers that share the limit, or nil
// if there is none.
func (r *ConnLimit) oldestLocked() *Conn {
	var oldest *Conn
	for s := range r.servers {
		if c := s.oldestLocked(); c != nil && (oldest == nil || c.acceptedAt.Before(oldest.acceptedAt)) {
			oldest = c
		}
	}
	return oldest
}

// rejectLocked unregisters c and marks it as rejected. Reads and writes on c then fail, so its
// handler returns if it is running. The goroutine of c sends the rejection.
func (r *ConnLimit) rejectLocked(c *Conn, reason string) {
	c.server.releaseLocked(c)
	c.rejectReason = reason
	c.rejected.Store(true)
	r.rejecting++
	_ = c.Conn.SetReadDeadline(time.Unix(1, 0))
	c.cancel()
}

// sendRejection sends the reason for the rejection to the client and closes the connection. It
// drains the client's input first, because closing a socket with unread data resets the connection
// and can discard the rejection.
func (c *Conn) sendRejection() {
	s := c.server
	s.mu.Lock()
	timeout := rejectTimeout
	if s.room.rejecting > s.room.maxRejecting/2 {
		timeout = shortRejectTimeout
	}
	s.mu.Unlock()
	defer context.AfterFunc(s.ctx, func() { _ = c.closeWithAlert() })()
	_ = c.Conn.SetDeadline(time.Now().Add(timeout))
	if s.cfg.Refusal != nil && c.readProxy() {
		if _, err := c.Conn.Write(s.cfg.Refusal(c.rejectReason)); err == nil && closeWrite(c.Conn) == nil {
			const maxDiscard = 64 << 10
			_, _ = io.CopyN(io.Discard, c.Conn, maxDiscard)
		}
	}
	_ = c.closeWithAlert()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room.rejecting--
	s.room.rejectDone.Broadcast()
}

// waitForRejections blocks the accept loop while too many rejections are in progress. It reports
// whether the server is still open.
func (s *Server) waitForRejections() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.room.rejecting >= s.room.maxRejecting && !s.mu.draining && !s.mu.closed {
		s.room.rejectDone.Wait()
	}
	return !s.mu.draining && !s.mu.closed
}

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}
