package transport

import (
	"context"
	"io"
	"net"
	"testing"
	"time"
)

// A negotiated connection outlives the login deadline, but can still be evicted by new connections.
func TestNegotiatedConnectionStaysHalfOpen(t *testing.T) {
	s := serve(t, Config{LoginTimeout: 100 * time.Millisecond, Handler: func(_ context.Context, c net.Conn) {
		if _, err := c.Read(make([]byte, 1)); err == nil {
			c.(*Conn).Negotiated()
			_, _ = c.Write([]byte{0})
			_, _ = io.Copy(c, c)
		}
	}})
	echoes := func(c net.Conn) bool {
		one := make([]byte, 1)
		_, _ = c.Write(one)
		_, err := io.ReadFull(c, one)
		return err == nil
	}
	idle := dial(t, s)
	for answered := 0; answered < 2; { // a busy machine may miss the deadline
		if answered++; !echoes(idle) {
			idle, answered = dial(t, s), 0
		}
	}
	expectClosed(t, dial(t, s)) // this connection's deadline is later than idle's
	if !echoes(idle) {
		t.Error("the negotiated connection was closed at the login deadline")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.oldestLocked(); c == nil || c.RemoteAddr().String() != idle.LocalAddr().String() {
		t.Error("the negotiated connection is not a candidate for eviction")
	}
}
