package transport

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A negotiated connection outlives the login deadline, but can still be evicted by new connections.
func TestNegotiatedConnectionStaysHalfOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{LoginTimeout: time.Second, MaxHalfOpen: 1, Handler: func(_ context.Context, c net.Conn) {
			c.(*Conn).Negotiated()
			_, _ = io.Copy(c, c)
		}})
		defer s.Close()
		idle := dialPipe(t, s)
		time.Sleep(time.Hour)
		roundTrip(t, idle)
		dialPipe(t, s)
		expectClosed(t, idle)
	})
}
