package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/tcp"
)

// serve starts a server on a free loopback port and closes it when the test ends.
func serve(t *testing.T, cfg Config) *Server {
	t.Helper()
	return listen(t, "127.0.0.1", cfg)
}

func listen(t *testing.T, host string, cfg Config) *Server {
	t.Helper()
	cfg.Name, cfg.Bind = "stomp", net.JoinHostPort(host, "0")
	s := New(cfg)
	if _, err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Serve(context.Background()) }()
	t.Cleanup(func() {
		s.Close()
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return s
}

func dial(t *testing.T, s *Server) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// A pipeEnd reports a read after Close with the error of a socket.
type pipeEnd struct{ net.Conn }

func (p pipeEnd) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}

// dialPipe connects without a socket, so that a test can run in virtual time.
func dialPipe(t *testing.T, s *Server) net.Conn {
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	s.start(pipeEnd{server})
	return client
}

// awaitConnections waits until the server has the given numbers of connections.
func awaitConnections(t *testing.T, s *Server, wantOpen, wantHalfOpen int) {
	t.Helper()
	for tick, end := time.Tick(time.Millisecond), time.Now().Add(time.Minute); ; <-tick {
		open, halfOpen := s.Connections()
		if open == wantOpen && halfOpen == wantHalfOpen {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%d connections are open and %d half-open, want %d and %d", open, halfOpen, wantOpen, wantHalfOpen)
		}
	}
}

// echo treats the first byte as the login and echoes all input.
func echo(_ context.Context, c net.Conn) {
	var b [1]byte
	if _, err := c.Read(b[:]); err != nil {
		return
	}
	c.(interface{ Established() }).Established()
	c.Write(b[:])
	io.Copy(c, c)
}

func roundTrip(t *testing.T, c net.Conn) {
	t.Helper()
	if _, err := c.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	if _, err := io.ReadFull(c, b[:]); err != nil {
		t.Fatal(err)
	}
}

// expectClosed waits until the server has closed c.
func expectClosed(t *testing.T, c net.Conn) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, syscall.ETIMEDOUT) || tcp.IsTimeout(err) {
		t.Fatalf("the connection is open: %v", err)
	}
}

func TestOldestHalfOpenIsEvicted(t *testing.T) {
	s := serve(t, Config{Handler: echo, MaxHalfOpen: 2})
	in := dial(t, s)
	roundTrip(t, in)
	first, second, third := dial(t, s), dial(t, s), dial(t, s)
	expectClosed(t, first)
	roundTrip(t, second)
	roundTrip(t, third)
	roundTrip(t, in)
	awaitConnections(t, s, 3, 0)
}

// TestLoginInProgressIsEvicted checks that eviction also ends a handler that is blocked on
// something other than the socket.
func TestLoginInProgressIsEvicted(t *testing.T) {
	s := serve(t, Config{Handler: func(ctx context.Context, _ net.Conn) { <-ctx.Done() }, MaxHalfOpen: 1})
	first := dial(t, s)
	dial(t, s)
	expectClosed(t, first)
}

func TestMaxConnections(t *testing.T) {
	s := serve(t, Config{Handler: echo, MaxConnections: 2})
	a, b := dial(t, s), dial(t, s)
	roundTrip(t, a)
	roundTrip(t, b)
	expectClosed(t, dial(t, s))
	roundTrip(t, a)
}

func TestLoginDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Handler: echo, LoginTimeout: time.Second})
		defer s.Close()
		in := dialPipe(t, s)
		roundTrip(t, in)
		expectClosed(t, dialPipe(t, s))
		synctest.Wait()
		roundTrip(t, in)
	})
}

func TestDrainWaitsThenCloses(t *testing.T) {
	s := serve(t, Config{Handler: echo})
	c := dial(t, s)
	roundTrip(t, c)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- s.Drain(ctx) }()
	for { // new connections are refused as soon as the listener is closed
		n, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			break
		}
		n.Close()
	}
	roundTrip(t, c)
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	expectClosed(t, c)
}

func TestDrainEndsWithTheLastConnection(t *testing.T) {
	s := serve(t, Config{Handler: echo})
	c := dial(t, s)
	roundTrip(t, c)
	c.Close()
	if err := s.Drain(context.Background()); err != nil {
		t.Fatal(err)
	}
}

// buffer is a log destination that is safe for concurrent use.
type buffer struct {
	sync.Mutex
	bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.Lock()
	defer b.Unlock()
	return b.Buffer.Write(p)
}

func TestPanicClosesOneConnection(t *testing.T) {
	var out buffer
	s := serve(t, Config{Logger: slog.New(slog.NewTextHandler(&out, nil)), Handler: func(ctx context.Context, c net.Conn) {
		var b [1]byte
		io.ReadFull(c, b[:])
		if b[0] == '!' {
			panic("on purpose")
		}
		c.Write(b[:])
		io.Copy(io.Discard, c)
	}})
	good, bad := dial(t, s), dial(t, s)
	bad.Write([]byte("!"))
	expectClosed(t, bad)
	roundTrip(t, good)
	out.Lock()
	defer out.Unlock()
	if log := out.String(); !strings.Contains(log, "on purpose") || !strings.Contains(log, "server_test.go") {
		t.Errorf("the log lacks the panic or its stack: %s", log)
	}
}

// TestFaults checks that the same error from many clients produces only two log lines.
func TestFaults(t *testing.T) {
	var out buffer
	s := serve(t, Config{Logger: slog.New(slog.NewTextHandler(&out, nil)), Handler: func(_ context.Context, c net.Conn) {
		c.(interface{ Fault(error) }).Fault(errors.New("malformed frame"))
	}})
	for range 50 {
		expectClosed(t, dial(t, s))
	}
	s.Close()
	out.Lock()
	defer out.Unlock()
	if log := out.String(); strings.Count(log, "malformed frame") != 2 || !strings.Contains(log, "times=49") {
		t.Errorf("unexpected log: %s", log)
	}
}

func TestErrorsSayWhatToDo(t *testing.T) {
	s := serve(t, Config{Handler: echo})
	for bind, want := range map[string]string{
		s.Addr().String(): "is in use by another process: stop it or give the connector another port",
		"203.0.113.1:0":   "is not an address of this machine",
		"nonsense":        "is not host:port",
	} {
		_, err := New(Config{Name: "stomp", Bind: bind}).Listen()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", bind, err, want)
		}
	}
	_, err := New(Config{Bind: s.Addr().String()}).Listen()
	if !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("the cause is lost: %v", err)
	}
}
