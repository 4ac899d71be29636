package transport

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A lingering socket accepts input, and delays neither another client nor a stop.
func TestLinger(t *testing.T) {
	handler := func(_ context.Context, conn net.Conn) {
		c := conn.(*Conn)
		c.Established()
		c.Linger()
		time.AfterFunc(time.Second, func() { c.Close() })
		_, _ = c.Write([]byte("blocks until Close"))
	}
	for name, c := range map[string]struct {
		shared int
		then   func(*testing.T, *Server)
		want   time.Duration
	}{
		"silent client":   {0, func(*testing.T, *Server) {}, lingerTimeout},
		"connector limit": {0, wantAdmitted, lingerTimeout},
		"shared limit":    {1, wantAdmitted, 0},
		"close":           {0, func(_ *testing.T, s *Server) { s.Close() }, 0},
		"drain": {0, func(t *testing.T, s *Server) {
			if err := s.Drain(t.Context()); err != nil {
				t.Error(err)
			}
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(Config{Handler: handler, MaxConnections: 1, Room: NewConnLimit(c.shared, 1, "full")})
				defer s.Close()
				client := dialPipe(t, s)
				if _, err := client.Write([]byte("late")); err != nil {
					t.Fatalf("write after the handler has closed the connection: %v", err)
				}
				if n := len(s.Conns()); n != 0 {
					t.Errorf("a transfer would dismiss %d connections", n)
				}
				began := time.Now()
				c.then(t, s)
				if _, err := client.Read(make([]byte, 1)); err != io.EOF || time.Since(began) != c.want {
					t.Errorf("the socket ended with %v after %v, want EOF after %v", err, time.Since(began), c.want)
				}
			})
		})
	}
}

func wantAdmitted(t *testing.T, s *Server) {
	if _, err := dialPipe(t, s).Read(make([]byte, 100)); err != nil {
		t.Errorf("the next client was not served: %v", err)
	}
}
