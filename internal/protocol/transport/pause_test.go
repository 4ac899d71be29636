package transport

import (
	"context"
	"io"
	"net"
	"testing"
	"time"
)

// A paused server refuses new clients, keeps its connections, and accepts clients again at the same
// address.
func TestPause(t *testing.T) {
	s := New(Config{Bind: "127.0.0.1:0", Handler: func(_ context.Context, c net.Conn) { _, _ = io.Copy(c, c) }})
	addr, err := s.Listen()
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(t.Context()) }()
	echo := func(c net.Conn) net.Conn {
		t.Helper()
		if c == nil {
			if c, err = net.Dial("tcp", addr.String()); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { c.Close() })
		}
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		if _, err := c.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	first := echo(nil) // the connection also keeps other processes from being given the port
	for range 2 {
		s.Pause()
		if c, err := net.Dial("tcp", addr.String()); err == nil {
			c.Close()
			t.Error("a paused server accepted a connection")
		}
		echo(first)
		if err := s.Resume(); err != nil {
			t.Fatal(err)
		}
		echo(nil)
	}
	s.Pause()
	s.Close()
	if err := <-served; err != nil {
		t.Errorf("Serve returned %v", err)
	}
	if err := s.Resume(); err == nil {
		t.Error("a closed server was resumed")
	}
}
