package transport

import (
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// A client gets so long to read why it is turned away, less while many are.
const (
	rejectTimeout      = time.Second
	shortRejectTimeout = 50 * time.Millisecond
)

// A Room bounds the connections of several servers together, by what their
// process can hold. It is made by NewRoom.
type Room struct {
	limit        int // of connections that have a place
	maxRejecting int // of those that are turned away and not closed yet
	fullMessage  string

	mu         sync.Mutex // guards the connections of all servers in the room
	rejectDone *sync.Cond // on mu: leaving became less, or a server ends
	servers    map[*Server]struct{}
	open       int
	rejecting  int
}

// NewRoom returns a room for limit connections; 0 is unlimited. A client that does
// not fit is told full. While mostAway clients are being told such things no other is
// accepted; so their descriptors, and one for each server, come on top of the limit.
func NewRoom(limit, maxRejecting int, full string) *Room {
	r := &Room{limit: limit, maxRejecting: max(maxRejecting, 1), fullMessage: full, servers: make(map[*Server]struct{})}
	r.rejectDone = sync.NewCond(&r.mu)
	return r
}

// oldestLocked returns the connection that has been half-open for longest, in
// any server of the room; nil if there is none.
func (r *Room) oldestLocked() *Conn {
	var oldest *Conn
	for s := range r.servers {
		if c := s.oldestLocked(); c != nil && (oldest == nil || c.acceptedAt.Before(oldest.acceptedAt)) {
			oldest = c
		}
	}
	return oldest
}

// turnAwayLocked takes the place of c from it. Whoever runs c says farewell. Its
// handler, if there is one, cannot read or write any more, and so it returns.
func (r *Room) rejectLocked(c *Conn, reason string) {
	c.server.releaseLocked(c)
	c.rejectReason = reason
	c.rejected.Store(true)
	r.rejecting++
	_ = c.Conn.SetReadDeadline(time.Unix(1, 0))
	c.cancel()
}

// farewell tells a client why it is turned away, and closes the connection when
// the client has read it. What the client has sent is read first: a socket that is
// closed over unread bytes takes back what it said.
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

// waitForLeaving holds the accepting up while too many are on their way out. It
// reports whether the server is still open.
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
