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
	farewell      = time.Second
	shortFarewell = 50 * time.Millisecond
)

// A Room bounds the connections of several servers together, by what their
// process can hold. It is made by NewRoom.
type Room struct {
	limit    int // of connections that have a place
	mostAway int // of those that are turned away and not closed yet
	full     string

	mu      sync.Mutex // guards the connections of all servers in the room
	left    *sync.Cond // on mu: leaving became less, or a server ends
	servers map[*Server]struct{}
	open    int
	leaving int
}

// NewRoom returns a room for limit connections; 0 is unlimited. A client that does
// not fit is told full. While mostAway clients are being told such things no other is
// accepted; so their descriptors, and one for each server, come on top of the limit.
func NewRoom(limit, mostAway int, full string) *Room {
	r := &Room{limit: limit, mostAway: max(mostAway, 1), full: full, servers: make(map[*Server]struct{})}
	r.left = sync.NewCond(&r.mu)
	return r
}

// oldestLocked returns the connection that has been half-open for longest, in
// any server of the room; nil if there is none.
func (r *Room) oldestLocked() *Conn {
	var oldest *Conn
	for s := range r.servers {
		if c := s.oldestLocked(); c != nil && (oldest == nil || c.came.Before(oldest.came)) {
			oldest = c
		}
	}
	return oldest
}

// turnAwayLocked takes the place of c from it. Whoever runs c says farewell. Its
// handler, if there is one, cannot read or write any more, and so it returns.
func (r *Room) turnAwayLocked(c *Conn, why string) {
	c.server.forgetLocked(c)
	c.why = why
	c.away.Store(true)
	r.leaving++
	_ = c.Conn.SetReadDeadline(time.Unix(1, 0))
	c.lose()
}

// farewell tells a client why it is turned away, and closes the connection when
// the client has read it. What the client has sent is read first: a socket that is
// closed over unread bytes takes back what it said.
func (c *Conn) farewell() {
	s := c.server
	s.mu.Lock()
	patience := farewell
	if s.room.leaving > s.room.mostAway/2 {
		patience = shortFarewell
	}
	s.mu.Unlock()
	defer context.AfterFunc(s.ctx, func() { _ = c.hangUp() })()
	_ = c.Conn.SetDeadline(time.Now().Add(patience))
	if s.cfg.Refusal != nil && c.readProxy() {
		if _, err := c.Conn.Write(s.cfg.Refusal(c.why)); err == nil && closeWrite(c.Conn) == nil {
			const onItsWay = 64 << 10
			_, _ = io.CopyN(io.Discard, c.Conn, onItsWay)
		}
	}
	_ = c.hangUp()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room.leaving--
	s.room.left.Broadcast()
}

// waitForLeaving holds the accepting up while too many are on their way out. It
// reports whether the server is still open.
func (s *Server) waitForLeaving() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.room.leaving >= s.room.mostAway && !s.mu.draining && !s.mu.closed {
		s.room.left.Wait()
	}
	return !s.mu.draining && !s.mu.closed
}

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}
